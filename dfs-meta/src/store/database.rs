//! One sled database, with a checksum of its rows.
//!
//! sled's own batches are not used: each stops all readers of the process until it is written, also
//! while it waits for the disk. A batch is written row by row instead, after a *redo record* that
//! has all its rows. sled 0.34 keeps writes in order over a crash, so a start finds that record if
//! it finds a part of the batch, and completes the batch.
//!
//! sled's flush does not make the file's size durable, and its recovery may panic on damaged files.
//! Neither matters here, since missing and broken rows are rebuilt from the log. This module only
//! has to notice them. So every batch carries a [checksum](super::checksum) of all rows, and a
//! database whose rows do not match it does not open.

use std::fs::File;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use dfs_namespace::store::StoreError;
use dfs_tasks::tolerated;
use rustix::fs::{Advice, fadvise};

use super::checksum::{CHECKSUM_KEY, OpenError, Sum, checked_sum};
use super::writes::{self, Writes};

/// Memory for sled's page cache. A page that is not there costs a system call for each of its
/// fragments, on the thread that answers requests.
const CACHE_BYTES: u64 = 512 << 20;

/// How often sled writes its data out in the background. This is seldom, since sled shares the disk
/// with the log, and lost rows are replayed from there.
const FLUSH_EVERY_MS: u64 = 2_000;

/// How long to wait for the lock of a database that was closed a moment ago.
const LOCK_PATIENCE: Duration = Duration::from_secs(2);

/// When sled is closed, it writes its data out. After a failed write it waits for that forever, so
/// dropping a database waits at most this long.
const CLOSES_WITHIN: Duration = Duration::from_secs(10);

/// The kernel may ignore what one request to read ahead has beyond this.
const READ_AHEAD_BYTES: usize = 128 << 10;

/// No more is asked for at a time, since the syncs of other programs wait in the same queue.
const READ_WINDOW_BYTES: u64 = 2 << 20;

/// Key of the redo record, in sled's default tree. There it shares no page with rows.
const REDO_KEY: &[u8] = b"redo";

fn write_rows(tree: &sled::Tree, encoded: &[u8], step: &mut dyn FnMut()) -> sled::Result<()> {
    writes::decode(encoded)
        .inspect(|_| step())
        .try_for_each(|(key, value)| match value {
            Some(value) => tree.insert(key, value).map(drop),
            None => tree.remove(key).map(drop),
        })
}

/// Completes a batch that a crash has interrupted. The checksum notices a damaged record.
fn redo(database: &sled::Db, tree: &sled::Tree) -> sled::Result<()> {
    if let Some(record) = database.get(REDO_KEY)? {
        write_rows(tree, &record, &mut || ())?;
        database.remove(REDO_KEY)?;
    }
    Ok(())
}

/// sled keeps large values in files that are named by their place in its log. If a power cut takes
/// the whole log, it begins anew but leaves those files, and a write at the same place fails.
fn remove_blobs(database: &Path) -> std::io::Result<()> {
    std::fs::read_dir(database.join("blobs"))?.try_for_each(|blob| std::fs::remove_file(blob?.path()))
}

/// sled would take a page table that it had not finished writing for the newest one, and report
/// damage. It removes the one before only after it has renamed the new one.
fn remove_unfinished_page_tables(database: &Path) {
    let files = std::fs::read_dir(database).into_iter().flatten().flatten();
    for path in files.map(|file| file.path()) {
        if path.extension().is_some_and(|it| it == "generating") {
            // If it stays, the database is rebuilt.
            let _ = std::fs::remove_file(path);
        }
    }
}

/// Has the kernel read sled's file in order, until the result is dropped. A start reads most of it,
/// but out of order and with few requests at a time, which leaves an SSD mostly idle.
fn read_ahead(database: &Path) -> Option<mpsc::SyncSender<()>> {
    let file = File::open(database.join("db")).ok()?;
    let length = file.metadata().ok()?.len();
    // Nothing is ever sent.
    let (wanted, on_end) = mpsc::sync_channel(0);
    let read = move || {
        let offsets = (0..length).step_by(READ_AHEAD_BYTES);
        for at in offsets.take_while(|_| on_end.try_recv() == Err(mpsc::TryRecvError::Empty)) {
            fadvise(&file, at, NonZeroU64::new(READ_AHEAD_BYTES as u64), Advice::WillNeed)?;
            // This waits for the disk.
            file.read_at(&mut [0], at.saturating_sub(READ_WINDOW_BYTES))?;
        }
        std::io::Result::Ok(())
    };
    thread::Builder::new().name("meta-store-read".into()).spawn(read).ok()?;
    Some(wanted)
}

fn open_sled(path: &Path) -> sled::Result<sled::Db> {
    let config = sled::Config::new()
        .path(path)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(Some(FLUSH_EVERY_MS));
    let start = Instant::now();
    loop {
        match config.open() {
            // sled closes a database in the background, and a process that was just forked has a
            // copy of the lock until it runs its program.
            Err(error) if is_locked(&error) && start.elapsed() < LOCK_PATIENCE => {
                thread::sleep(Duration::from_millis(10));
            }
            opened => return opened,
        }
    }
}

pub(super) fn backend(doing: &'static str) -> impl Fn(sled::Error) -> StoreError {
    move |source| StoreError::Backend {
        doing,
        source: Box::new(source),
    }
}

/// One sled database and its directory.
pub(super) struct Database {
    pub(super) path: PathBuf,
    /// `None` after it was closed.
    handles: Option<(sled::Tree, sled::Db)>,
}

impl Database {
    /// Opens or creates the database, and computes the sum of its rows.
    pub(super) fn open(path: PathBuf) -> Result<(Self, Sum), OpenError> {
        remove_unfinished_page_tables(&path);
        let _reading = read_ahead(&path);
        // Recovery may panic on damaged files, which only means that the database does not open.
        let start = Instant::now();
        let opened = tolerated(|| {
            let database = open_sled(&path)?;
            if !database.was_recovered() {
                remove_blobs(&path)?;
            }
            let tree = database.open_tree("rows")?;
            redo(&database, &tree)?;
            let (recovery_ms, sum) = (start.elapsed().as_millis(), checked_sum(&tree));
            if database.was_recovered() {
                let check_ms = start.elapsed().as_millis() - recovery_ms;
                tracing::info!(recovery_ms, check_ms, "the applied state was read");
            }
            Ok::<_, sled::Error>((database, tree, sum))
        });
        match opened {
            Ok(Ok((database, tree, sum))) => {
                let handles = Some((tree, database));
                Ok((Self { path, handles }, sum?))
            }
            Ok(Err(source)) => Err(Box::new(source)),
            Err(_) => Err("its recovery panicked on damaged files".into()),
        }
    }

    /// Commits rows together with the resulting checksum: a crash leaves all of them or none.
    /// Readers may see a part of them meanwhile.
    pub(super) fn commit(&self, mut rows: Writes, sum: Sum, step: &mut dyn FnMut()) -> Result<(), StoreError> {
        let (tree, database) = self.handles()?;
        rows.push(&CHECKSUM_KEY, Some(&sum.recorded()));
        database
            .insert(REDO_KEY, rows.as_bytes())
            .and_then(|_| write_rows(tree, rows.as_bytes(), step))
            .and_then(|()| database.remove(REDO_KEY).map(drop))
            .map_err(backend("committing a batch"))
    }

    /// Like [`Database::commit`], for a database that no start uses before it is complete.
    pub(super) fn fill(&self, mut rows: Writes, sum: Sum) -> Result<(), StoreError> {
        rows.push(&CHECKSUM_KEY, Some(&sum.recorded()));
        write_rows(self.tree()?, rows.as_bytes(), &mut || ()).map_err(backend("copying rows"))
    }

    pub(super) fn flush(&self) -> Result<(), StoreError> {
        self.handles()?.1.flush().map(|_| ()).map_err(backend("flushing"))
    }

    pub(super) fn bytes_on_disk(&self) -> Result<u64, StoreError> {
        self.handles()?.1.size_on_disk().map_err(backend("measuring its files"))
    }

    pub(super) fn tree(&self) -> Result<&sled::Tree, StoreError> {
        self.handles().map(|(tree, _)| tree)
    }

    fn handles(&self) -> Result<&(sled::Tree, sled::Db), StoreError> {
        self.handles
            .as_ref()
            .ok_or_else(|| StoreError::Broken("it is used after it was closed".into()))
    }

    /// Closes the database, and has sled write its page table. sled does that only when it opens a
    /// database, after it has read all that was written since the last time, garbage included.
    pub(super) fn close_with_checkpoint(&mut self) -> Result<(), StoreError> {
        let _ = self.begin_close().recv_timeout(CLOSES_WITHIN);
        let _reading = read_ahead(&self.path);
        let reopened = tolerated(|| open_sled(&self.path).map(drop));
        let reopened = reopened.map_err(|_| StoreError::Broken("its recovery panicked on damaged files".into()))?;
        reopened.map_err(backend("making a checkpoint"))
    }

    pub(super) const fn is_closed(&self) -> bool {
        self.handles.is_none()
    }

    /// Closes the database in a thread of its own. The returned channel closes when that is done.
    pub(super) fn close(mut self) -> mpsc::Receiver<()> {
        self.begin_close()
    }

    fn begin_close(&mut self) -> mpsc::Receiver<()> {
        // Nothing is ever sent.
        let (closed, on_close) = mpsc::sync_channel(0);
        if let Some((tree, database)) = self.handles.take() {
            let close = move || {
                // The database owns the files, so it is dropped last.
                drop(tree);
                drop(database);
                drop(closed);
            };
            if let Err(error) = thread::Builder::new().name("meta-store-close".into()).spawn(close) {
                tracing::warn!(%error, "no thread to close the applied state in");
            }
        }
        on_close
    }
}

impl Drop for Database {
    /// When this returns, the files are closed, unless sled takes too long.
    fn drop(&mut self) {
        let ended = self.begin_close().recv_timeout(CLOSES_WITHIN);
        if ended == Err(mpsc::RecvTimeoutError::Timeout) {
            tracing::warn!(path = %self.path.display(), "the applied state is not closed in time; it is left as it is");
        }
    }
}

fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_that_has_lost_its_log_takes_large_batches_again() {
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| directory.path().join(name));
        let write = |path: &Path| {
            let (database, mut sum) = Database::open(path.to_owned()).unwrap();
            let (mut rows, value) = (Writes::with_capacity(0), vec![7; 1 << 20]);
            rows.push(b"key", Some(&value));
            sum.add(b"key", &value);
            database.commit(rows, sum, &mut || ()).unwrap();
        };
        write(&first);
        std::fs::create_dir(&second).unwrap();
        std::fs::rename(first.join("blobs"), second.join("blobs")).unwrap();
        assert!(std::fs::read_dir(second.join("blobs")).unwrap().count() > 0);
        write(&second);
    }
}
