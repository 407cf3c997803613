//! The snapshots of a server: each has the whole state in one [file](mod@file).
//!
//! A file gets its final name only after it was synced, read back and found sound, and the log is
//! purged only up to such a file. A server that is too far behind receives the same bytes and
//! checks them in the same way.

mod file;

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::{ClusterId, DiskCall};
use parking_lot::Mutex;
use rustix::fs::OFlags;
use rustix::io::Errno;
use tokio::sync::watch;

#[cfg(test)]
pub(super) use self::file::MAX_FRAME_BYTES;
use self::file::{FrameReader, FrameWriter, Head};
use super::directory::sync_directory;
use super::error::LogError;
use super::state_machine::{MachineError, RowSink, Seal, StateMachine};
use super::types::{LogId, Position, SnapshotMeta};
use crate::room::{Room, RoomLeft, lacks_space};

/// The newest snapshot, and the one before it for an operator to inspect if the newest has rotted.
const KEPT: usize = 2;

/// Why a snapshot could not be made or used.
#[derive(Debug, thiserror::Error)]
pub(super) enum SnapshotError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("the state machine: {0}")]
    Machine(#[source] MachineError),
}

impl SnapshotError {
    /// Whether the disk had no room for the snapshot.
    fn lacks_space(&self) -> bool {
        io_cause(self).is_some_and(|error| lacks_space(DiskCall::Write, error))
    }
}

fn io_cause<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a std::io::Error> {
    std::iter::successors(Some(error), |error| error.source()).find_map(|error| error.downcast_ref())
}

impl From<SnapshotError> for crate::error::ConsensusError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Log(error) => Self::Log(error),
            SnapshotError::Machine(error) => Self::Machine(error),
        }
    }
}

/// What a snapshot is made of. See [`StateMachine::export`].
pub(super) trait Export {
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError>;
}

impl<M: StateMachine + ?Sized> Export for M {
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        StateMachine::export(self, sink)
    }
}

/// Pause between checks for room.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// After this many checks, the snapshot is tried anyway.
const LOOKS: u32 = 10;

/// The snapshots of one server.
pub(super) struct Snapshots {
    directory: PathBuf,
    cluster: ClusterId,
    sealer: Arc<dyn Seal>,
    pub(crate) room: Arc<Room>,
    unread: Option<Unread>,
    current: Mutex<Option<(SnapshotMeta, PathBuf)>>,
    /// Locked while there is no snapshot, because a damaged one is replaced.
    replacing: Mutex<()>,
    /// Entries below this index are in a verified snapshot. Shared with the log.
    covered: watch::Sender<u64>,
    temporary: AtomicU64,
}

/// Creates the file for a snapshot from another server.
///
/// Each write waits for the disk. Otherwise gigabytes would be written out at once, and the syncs
/// of every log on that disk would wait behind them.
pub(super) fn create_received(path: &Path) -> Result<File, LogError> {
    File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .custom_flags(OFlags::DSYNC.bits().cast_signed())
        .open(path)
        .map_err(LogError::io("creating", path))
}

/// Files with this extension, oldest first (names sort by index).
fn list(directory: &Path, extension: &str) -> Result<Vec<PathBuf>, LogError> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(LogError::io("listing", directory))? {
        let path = entry.map_err(LogError::io("listing", directory))?.path();
        if path.extension().is_some_and(|ext| ext == extension) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Removes the files that a crash left incomplete.
pub(super) fn remove_incomplete(directory: &Path) -> Result<(), LogError> {
    if directory.exists() {
        for path in list(directory, "tmp")? {
            std::fs::remove_file(&path).map_err(LogError::io("removing", &path))?;
        }
    }
    Ok(())
}

/// The newest snapshot of a directory. Only its metadata has been read.
pub(super) struct Unread {
    path: PathBuf,
    pub(super) meta: SnapshotMeta,
}

impl Unread {
    /// Changes nothing, and leaves every fault to [`Snapshots::open`].
    pub(super) fn newest(directory: &Path, cluster: ClusterId, sealer: Arc<dyn Seal>) -> Option<Self> {
        let path = list(directory, "snap").ok()?.pop()?;
        let meta = FrameReader::open(&path, cluster, sealer).ok()?.skip_to_meta().ok()?;
        Some(Self { path, meta })
    }
}

/// Renames a damaged snapshot and keeps it for inspection. Returns any other error to the caller.
fn put_aside(path: &Path, error: LogError) -> Result<(), LogError> {
    let is_bad_sector = io_cause(&error).is_some_and(|it| Errno::from_io_error(it) == Some(Errno::IO));
    if !is_bad_sector && !matches!(error, LogError::Rot { .. } | LogError::Seal { .. }) {
        return Err(error);
    }
    tracing::error!(%error, "a snapshot is damaged and is put aside");
    let aside = path.with_extension("damaged");
    std::fs::rename(path, &aside).map_err(LogError::io("renaming", path))
}

impl Snapshots {
    /// Finds the newest sound snapshot, and removes files that a crash left incomplete. `unread`
    /// passes for sound, as it was when it got its name.
    pub(super) fn open(
        directory: PathBuf,
        cluster: ClusterId,
        sealer: Arc<dyn Seal>,
        room: Arc<Room>,
        unread: Option<Unread>,
    ) -> Result<Self, LogError> {
        std::fs::create_dir_all(&directory).map_err(LogError::io("creating", &directory))?;
        let this = Self {
            directory,
            cluster,
            sealer,
            room,
            unread,
            current: Mutex::new(None),
            replacing: Mutex::new(()),
            covered: watch::Sender::new(0),
            temporary: AtomicU64::new(0),
        };
        remove_incomplete(&this.directory)?;
        for path in list(&this.directory, "snap")?.into_iter().rev() {
            let known = this.unread.as_ref().filter(|it| it.path == path);
            match known.map_or_else(|| this.verify(&path), |it| Ok(it.meta.clone())) {
                Ok(meta) => {
                    this.set_current(meta, path);
                    break;
                }
                Err(error) => put_aside(&path, error)?,
            }
        }
        Ok(this)
    }

    fn set_current(&self, meta: SnapshotMeta, path: PathBuf) {
        let next = meta.last_log_id.map_or(0, |id| id.index + 1);
        self.room
            .note_snapshot(std::fs::metadata(&path).map_or(0, |found| found.len()));
        let mut current = self.current.lock();
        if current
            .as_ref()
            .is_none_or(|(old, _)| old.last_log_id <= meta.last_log_id)
        {
            *current = Some((meta, path));
        }
        drop(current);
        self.covered.send_if_modified(|covered| {
            let more = next > *covered;
            *covered = next.max(*covered);
            more
        });
    }

    /// The snapshot that was opened without being verified.
    pub(super) fn unread(&self) -> Option<&SnapshotMeta> {
        self.unread.as_ref().map(|it| &it.meta)
    }

    pub(super) fn covered(&self) -> watch::Receiver<u64> {
        self.covered.subscribe()
    }

    pub(super) fn current(&self) -> Option<(SnapshotMeta, PathBuf)> {
        self.current.lock().clone()
    }

    /// Ignores a snapshot that ends before the log begins, since no follower could go on from it.
    /// That is left when a newer one was damaged. Raft makes a new one if it finds none.
    pub(super) fn forget_before(&self, purged: Option<LogId>) {
        self.current.lock().take_if(|(meta, _)| meta.last_log_id < purged);
    }

    /// Waits while a damaged one is replaced.
    pub(super) fn open_current(&self) -> Result<Option<(SnapshotMeta, File)>, LogError> {
        let _replacing = self.replacing.lock();
        let Some((meta, path)) = self.current() else {
            return Ok(None);
        };
        Ok(Some((meta, File::open(&path).map_err(LogError::io("opening", &path))?)))
    }

    /// The newest snapshot, verified; if it is damaged, a new one. None once the server is closing.
    pub(super) fn sound(&self, machine: &dyn StateMachine) -> Result<Option<(SnapshotMeta, PathBuf)>, SnapshotError> {
        let Some((meta, path)) = self.current() else {
            return Ok(None);
        };
        let is_closing = || self.room.is_closing();
        let verified = file::verify(&path, self.cluster, Arc::clone(&self.sealer), &is_closing);
        if is_closing() {
            return Ok(None);
        }
        let Err(error) = verified else {
            return Ok(Some((meta, path)));
        };
        let _replacing = self.replacing.lock();
        // Another caller has replaced it, or a newer one has.
        if let Some(newer) = self.current().filter(|it| it.0 != meta) {
            return Ok(Some(newer));
        }
        put_aside(&path, error)?;
        self.current.lock().take_if(|(_, at)| *at == path);
        self.build(machine).map(Some)
    }

    pub(super) fn temporary_path(&self, what: &str) -> PathBuf {
        let number = self.temporary.fetch_add(1, Ordering::Relaxed);
        self.directory.join(format!("{what}-{number}.tmp"))
    }

    /// Reads and checks the whole file: hash, frames, metadata.
    pub(super) fn verify(&self, path: &Path) -> Result<SnapshotMeta, LogError> {
        file::verify(path, self.cluster, Arc::clone(&self.sealer), &|| false)
    }

    /// Exports the state into a new snapshot. Blocks until it is finished; the state machine
    /// decides how far commands are applied meanwhile. If the disk has no room, removes the
    /// incomplete file and starts again when there is some.
    pub(super) fn build(&self, machine: &(impl Export + ?Sized)) -> Result<(SnapshotMeta, PathBuf), SnapshotError> {
        loop {
            let path = self.temporary_path("build");
            let built = self.build_in(&path, machine);
            if built.is_err() {
                let _ = std::fs::remove_file(&path);
            }
            match &built {
                Err(error) if error.lacks_space() && !self.room.is_closing() => {}
                _ => return built,
            }
            tracing::warn!("no room for a snapshot: it is tried again later");
            // Room may look ample and not suffice, since it also has to take the rows that change.
            let was_short = self.room.look() != RoomLeft::Ample;
            for _ in 0..LOOKS {
                if (was_short && self.room.look() == RoomLeft::Ample) || self.room.is_closing() {
                    break;
                }
                std::thread::sleep(LOOK_EVERY);
            }
        }
    }

    fn build_in(
        &self,
        path: &Path,
        machine: &(impl Export + ?Sized),
    ) -> Result<(SnapshotMeta, PathBuf), SnapshotError> {
        let started = std::time::Instant::now();
        let head = Head::new(self.cluster, path);
        let id = head.snapshot_id();
        let mut writer = FrameWriter::new(path, &self.room, head, &*self.sealer)?;
        let mut sink = |key: &[u8], value: &[u8]| writer.row(key, value).map_err(MachineError::from);
        let position = machine.export(&mut sink).map_err(SnapshotError::Machine)?;
        let position: Position =
            dfs_common::codec::decode(&position).map_err(|error| SnapshotError::Machine(error.into()))?;
        let meta = SnapshotMeta {
            last_log_id: position.applied,
            last_membership: position.membership,
            snapshot_id: id,
        };
        writer.finish(&meta)?;
        let made = self.adopt(path, &meta)?;
        tracing::info!(path = %made.display(), ms = started.elapsed().as_millis() as u64, "snapshot made");
        Ok((meta, made))
    }

    /// Verifies a synced temporary file and gives it its final name. Then removes snapshots that
    /// are no longer kept.
    pub(super) fn adopt(&self, temporary: &Path, meta: &SnapshotMeta) -> Result<PathBuf, LogError> {
        let found = self.verify(temporary)?;
        if found != *meta {
            return Err(LogError::rot(temporary, 0, format!("it holds {found}, not {meta}")));
        }
        let (index, term) = meta.last_log_id.map_or((0, 0), |id| (id.index, id.leader_id.term));
        let path = self.directory.join(format!("snapshot-{index:016x}-{term:016x}.snap"));
        std::fs::rename(temporary, &path).map_err(LogError::io("renaming", temporary))?;
        sync_directory(&self.directory)?;
        self.set_current(meta.clone(), path.clone());
        let all = list(&self.directory, "snap")?;
        let kept = match self.room.left() {
            RoomLeft::Ample => KEPT,
            RoomLeft::Short | RoomLeft::Out => 1,
        };
        for old in all.iter().rev().skip(kept) {
            std::fs::remove_file(old).map_err(LogError::io("removing", old))?;
        }
        Ok(path)
    }

    /// A hash of the plain rows, which is the same on all servers.
    pub(super) fn digest(&self, path: &Path) -> Result<[u8; 32], LogError> {
        let mut reader = FrameReader::open(path, self.cluster, self.sealer.clone())?;
        let mut hasher = blake3::Hasher::new();
        while let Some((key, value)) = reader.row()? {
            for part in [key, value] {
                hasher.update(&(part.len() as u64).to_le_bytes()).update(&part);
            }
        }
        Ok(hasher.finalize().into())
    }

    /// Replaces the state with the snapshot in `path`.
    pub(super) fn import(
        &self,
        path: &Path,
        meta: &SnapshotMeta,
        machine: &dyn StateMachine,
    ) -> Result<(), SnapshotError> {
        let mut reader = FrameReader::open(path, self.cluster, self.sealer.clone())?;
        let position = Position {
            applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        let position = dfs_common::codec::encode(&position).map_err(|error| SnapshotError::Machine(error.into()))?;
        machine.import(&mut reader, &position).map_err(SnapshotError::Machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_the_disk_cannot_read_counts_as_damaged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("one.snap");
        std::fs::write(&path, "").unwrap();
        let after = |errno: Errno| put_aside(&path, LogError::io("reading", &path)(errno.into()));
        assert!(after(Errno::MFILE).is_err() && path.exists());
        after(Errno::IO).unwrap();
        assert!(path.with_extension("damaged").exists());
    }
}
