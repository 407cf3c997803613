//! Bounds the number of open files of a directory: a store has a file for every 64 MiB, and a
//! process has few descriptors.
//!
//! A file is opened when it is used. When too many are open, the least recently used ones are
//! closed. Invariant: a file stays open from its first write until a sync of it has succeeded. The
//! kernel reports a failed writeback through the open file, and might forget it once the file is
//! closed.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// The most files that are kept open. Reopening a segment takes a few milliseconds.
const MOST_OPEN: usize = 256;

/// Segments may use the process's limit of descriptors divided by this.
const PART_OF_LIMIT: u64 = 4;

/// Files that may be open whatever the limit is: enough for the active segment, the one before it,
/// and readers.
const LEAST_OPEN: usize = 4;

/// The open files of one directory.
#[derive(Debug, Default)]
pub(super) struct OpenFiles {
    /// In the order in which they were opened or last got a second chance.
    open: Mutex<VecDeque<Weak<Segment>>>,
}

/// A file that is opened on demand.
#[derive(Debug)]
pub(super) struct Segment {
    path: PathBuf,
    files: Arc<OpenFiles>,
    file: Mutex<Option<Arc<File>>>,
    /// Whether it was used since it was opened or last got a second chance.
    used: AtomicBool,
    /// Writes that have begun, and those that have ended.
    begun: AtomicU64,
    ended: AtomicU64,
    kept: AtomicBool,
    /// Value of `ended` when the last successful sync began. If it equals `begun`, the file has no
    /// unsynced writes.
    synced: AtomicU64,
    /// A sync has succeeded, so nothing that an earlier process wrote is unsynced either.
    ever_synced: AtomicBool,
}

/// The most files that may be open now. The limit may change while the process runs.
fn most_open() -> usize {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    let part = limit.map_or(u64::MAX, |limit| limit / PART_OF_LIMIT);
    usize::try_from(part).unwrap_or(usize::MAX).clamp(LEAST_OPEN, MOST_OPEN)
}

fn is_out_of_descriptors(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let errno = error.raw_os_error();
    errno == Some(Errno::MFILE.raw_os_error()) || errno == Some(Errno::NFILE.raw_os_error())
}

impl OpenFiles {
    /// Calls `open`. If no descriptor is left, closes all files that can be closed and tries again.
    pub(super) fn with_room<T>(&self, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match open() {
            Err(error) if is_out_of_descriptors(&error) => {
                self.close_down_to(0);
                open()
            }
            opened => opened,
        }
    }

    pub(super) fn segment(self: &Arc<Self>, path: PathBuf, file: Option<File>) -> Arc<Segment> {
        let is_open = file.is_some();
        let segment = Arc::new(Segment {
            path,
            files: Arc::clone(self),
            file: Mutex::new(file.map(Arc::new)),
            used: AtomicBool::new(true),
            begun: AtomicU64::new(0),
            ended: AtomicU64::new(0),
            synced: AtomicU64::new(0),
            ever_synced: AtomicBool::new(false),
            kept: AtomicBool::new(false),
        });
        if is_open {
            self.opened(&segment);
        }
        segment
    }

    fn opened(&self, segment: &Arc<Segment>) {
        self.open.lock().push_back(Arc::downgrade(segment));
        self.close_down_to(most_open());
    }

    /// Closes synced files, the least recently used first, until no more than `most` are open
    /// besides those that are kept open, or no other can be closed.
    fn close_down_to(&self, most: usize) {
        let mut open = self.open.lock();
        let is_kept = |weak: &&Weak<Segment>| weak.upgrade().is_some_and(|it| it.kept.load(Ordering::Acquire));
        let kept = if most > 0 && open.len() > most {
            open.iter().filter(is_kept).count()
        } else {
            0
        };
        // Each file gets up to two more chances: one because it was used, one because it is not
        // synced.
        let mut looks = 2 * open.len();
        while open.len() > most + kept && looks > 0 {
            looks -= 1;
            let Some(weak) = open.pop_front() else {
                return;
            };
            let Some(segment) = weak.upgrade() else {
                continue;
            };
            if segment.used.swap(false, Ordering::Relaxed) && most > 0 || !segment.close() {
                open.push_back(weak);
            }
        }
    }

    /// How many are open.
    #[cfg(test)]
    fn count(&self) -> usize {
        self.open.lock().iter().filter(|weak| weak.strong_count() > 0).count()
    }
}

impl Segment {
    fn open(self: &Arc<Self>) -> io::Result<Arc<File>> {
        self.used.store(true, Ordering::Relaxed);
        if let Some(file) = &*self.file.lock() {
            return Ok(Arc::clone(file));
        }
        // Two threads may open the file at the same time. One of the two handles is closed again,
        // and nothing was written through it.
        let opened = self
            .files
            .with_room(|| OpenOptions::new().read(true).write(true).open(&self.path))?;
        let file = {
            let mut file = self.file.lock();
            if let Some(file) = &*file {
                return Ok(Arc::clone(file));
            }
            let opened = Arc::new(opened);
            *file = Some(Arc::clone(&opened));
            opened
        };
        self.files.opened(self);
        Ok(file)
    }

    /// See [`super::DiskFile::keep_open`].
    pub(super) fn keep_open(self: &Arc<Self>) -> io::Result<()> {
        self.kept.store(true, Ordering::Release);
        self.open().map(drop)
    }

    pub(super) fn let_close(&self) {
        self.kept.store(false, Ordering::Release);
    }

    /// Closes the file, unless it has to stay open or has unsynced writes. Returns whether it is
    /// closed.
    fn close(&self) -> bool {
        let mut file = self.file.lock();
        if self.kept.load(Ordering::Acquire)
            || self.begun.load(Ordering::Acquire) != self.synced.load(Ordering::Acquire)
        {
            return false;
        }
        *file = None;
        true
    }

    pub(super) fn read<T>(self: &Arc<Self>, read: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        read(&*self.open()?)
    }

    pub(super) fn write(self: &Arc<Self>, write: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let file = loop {
            let file = self.open()?;
            let open = self.file.lock();
            // The file may have been closed meanwhile. From here on it stays open, because a write
            // has begun.
            if open.as_ref().is_some_and(|open| Arc::ptr_eq(open, &file)) {
                self.begun.fetch_add(1, Ordering::AcqRel);
                break file;
            }
        };
        let written = write(&file);
        self.ended.fetch_add(1, Ordering::AcqRel);
        written
    }

    /// Syncs the file. If there is nothing to sync, this needs no descriptor: any error of a sync
    /// condemns the store, and a missing descriptor must not.
    pub(super) fn sync(self: &Arc<Self>) -> io::Result<()> {
        let ended = self.ended.load(Ordering::Acquire);
        if self.file.lock().is_none() && self.ever_synced.load(Ordering::Acquire) {
            // The file was closed, so everything that was ever written to it has been synced.
            return Ok(());
        }
        self.open()?.sync_data()?;
        self.synced.fetch_max(ended, Ordering::AcqRel);
        self.ever_synced.store(true, Ordering::Release);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make(directory: &std::path::Path, files: &Arc<OpenFiles>, number: usize) -> Arc<Segment> {
        let path = directory.join(number.to_string());
        std::fs::write(&path, b"....").unwrap();
        files.segment(path, None)
    }

    fn write(segment: &Arc<Segment>, bytes: &[u8]) {
        use std::os::unix::fs::FileExt;
        segment.write(|file| file.write_all_at(bytes, 0)).unwrap();
    }

    fn read(segment: &Arc<Segment>) -> Vec<u8> {
        use std::os::unix::fs::FileExt;
        let mut bytes = vec![0; 4];
        segment.read(|file| file.read_exact_at(&mut bytes, 0)).unwrap();
        bytes
    }

    #[test]
    fn no_more_are_open_than_may_be_and_all_can_be_used() {
        let directory = tempfile::tempdir().unwrap();
        let files = Arc::new(OpenFiles::default());
        let most = most_open();
        let segments: Vec<_> = (0..most + 50)
            .map(|number| make(directory.path(), &files, number))
            .collect();
        for _ in 0..2 {
            for segment in &segments {
                write(segment, b"once");
                segment.sync().unwrap();
                assert!(files.count() <= most);
            }
        }
        assert!(segments.iter().all(|segment| read(segment) == b"once"));
        assert!(files.count() <= most);
        drop(segments);
        assert_eq!(files.count(), 0);
    }

    #[test]
    fn files_that_are_kept_open_leave_the_others_their_room() {
        let directory = tempfile::tempdir().unwrap();
        let (files, most) = (Arc::new(OpenFiles::default()), most_open());
        let all: Vec<_> = (0..most + 3)
            .map(|number| make(directory.path(), &files, number))
            .collect();
        all[..most].iter().for_each(|it| it.keep_open().unwrap());
        assert!(all[most..].iter().all(|it| read(it) == b"...."));
        assert_eq!(files.count(), all.len());
    }

    #[test]
    fn what_is_not_synced_stays_open() {
        let directory = tempfile::tempdir().unwrap();
        let files = Arc::new(OpenFiles::default());
        let dirty = make(directory.path(), &files, 0);
        write(&dirty, b"news");
        let clean = make(directory.path(), &files, 1);
        assert_eq!(read(&clean), b"....");
        files.close_down_to(0);
        assert!(
            dirty.file.lock().is_some(),
            "only the open file reports a failed writeback"
        );
        assert!(clean.file.lock().is_none());
        dirty.sync().unwrap();
        dirty.keep_open().unwrap();
        files.close_down_to(0);
        assert!(dirty.file.lock().is_some(), "it must stay open");
        dirty.let_close();
        files.close_down_to(0);
        assert!(dirty.file.lock().is_none());
        // A sync that began before a write ended does not cover it.
        dirty
            .write(|file| {
                dirty.sync().unwrap();
                std::os::unix::fs::FileExt::write_all_at(file, b"late", 0)
            })
            .unwrap();
        files.close_down_to(0);
        assert!(dirty.file.lock().is_some());
        assert_eq!(read(&dirty), b"late");
    }

    #[test]
    fn a_sync_of_what_is_synced_needs_no_descriptor() {
        let directory = tempfile::tempdir().unwrap();
        let files = Arc::new(OpenFiles::default());
        let segment = make(directory.path(), &files, 0);
        // Stands for any reason why a file cannot be opened.
        let make_unopenable = || std::fs::rename(directory.path().join("0"), directory.path().join("away")).unwrap();
        write(&segment, b"news");
        segment.sync().unwrap();
        files.close_down_to(0);
        make_unopenable();
        segment.sync().unwrap();
        // A file that an earlier process may have written has to be opened.
        assert!(make(directory.path(), &files, 1).sync().is_ok());
        assert!(files.segment(directory.path().join("0"), None).sync().is_err());
    }

    #[test]
    fn a_missing_descriptor_is_got_by_closing_others() {
        let directory = tempfile::tempdir().unwrap();
        let files = Arc::new(OpenFiles::default());
        let segment = make(directory.path(), &files, 0);
        assert_eq!(read(&segment), b"....");
        let tried = std::cell::Cell::new(0);
        let opened = files.with_room(|| {
            tried.set(tried.get() + 1);
            match tried.get() {
                1 => Err(io::Error::from(rustix::io::Errno::MFILE)),
                _ => Ok("open"),
            }
        });
        assert_eq!((opened.unwrap(), tried.get()), ("open", 2));
        assert!(segment.file.lock().is_none());
        assert_eq!(read(&segment), b"....");
    }
}
