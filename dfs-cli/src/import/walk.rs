//! Walks the source with several threads.
//!
//! One thread lists the directories, and workers take everything else from a bounded queue. So
//! memory and descriptors depend on the depth of the tree, and not on its size.

use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use parking_lot::Mutex;
use rustix::fs::FileType;

use super::directory::{Directory, Listing};
use super::tally::{Problem, Tally};

/// Names that wait for a worker. Each may keep two directories open.
const QUEUE_LENGTH: usize = 128;

/// Something in the source.
#[derive(Debug)]
pub(super) struct Entry {
    /// From the root of the tree, which is the empty path.
    pub(super) path: PathBuf,
    /// In its directory; `.` for the root.
    pub(super) name: OsString,
    /// For system calls.
    pub(super) source: PathBuf,
    pub(super) metadata: Metadata,
}

impl Entry {
    fn read(directory: &Directory, name: OsString, path: PathBuf) -> Result<Self, Problem> {
        let source = directory.at(&name);
        let metadata = fs::symlink_metadata(&source).map_err(Problem::reading)?;
        Ok(Self {
            path,
            name,
            source,
            metadata,
        })
    }

    /// The bytes of a regular file; 0 for everything else.
    pub(super) fn length(&self) -> u64 {
        if self.metadata.is_file() {
            self.metadata.len()
        } else {
            0
        }
    }

    pub(super) fn has_other_names(&self) -> bool {
        !self.metadata.is_dir() && self.metadata.nlink() > 1
    }
}

pub(super) trait Visitor: Sync {
    /// What corresponds to a directory of the source.
    type Twin: Send + Sync;

    /// Before anything in the directory. After an error, the directory is left out.
    fn enter(&self, directory: &Entry, parent: &Self::Twin) -> Result<Self::Twin, Problem>;
    /// For everything but directories.
    fn visit(&self, entry: &Entry, parent: &Self::Twin) -> Result<(), Problem>;
    /// After everything in the directory.
    fn leave(&self, directory: &Entry, twin: &Self::Twin) -> Result<(), Problem>;
}

/// A directory that was entered. Whoever drops the last reference leaves it.
struct Entered<T> {
    entry: Entry,
    source: Directory,
    twin: T,
    parent: Option<Arc<Self>>,
}

type Job<T> = (Arc<Entered<T>>, OsString);

struct Walk<'a, V> {
    visitor: &'a V,
    tally: &'a Tally,
}

/// Shows the visitor everything below `root`, and reports its problems to the tally.
pub(super) fn walk<V: Visitor>(root: &Directory, twin: &V::Twin, visitor: &V, jobs: usize, tally: &Tally) {
    let walk = Walk { visitor, tally };
    let (queue, waiting) = sync_channel(QUEUE_LENGTH);
    let waiting = Mutex::new(waiting);
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| walk.work(&waiting));
        }
        walk.list(root, twin, &queue);
        drop(queue);
    });
}

impl<V: Visitor> Walk<'_, V> {
    fn list(&self, root: &Directory, twin: &V::Twin, queue: &SyncSender<Job<V::Twin>>) {
        let mut stack = Vec::from_iter(self.enter(root, twin, None, ".".into()));
        while let Some((directory, listing)) = stack.last_mut() {
            let directory = Arc::clone(directory);
            match listing.next().filter(|_| !self.tally.is_stopped()) {
                Some(Ok((name, kind))) if is_directory(&directory.source, &name, kind) => {
                    stack.extend(self.enter(&directory.source, &directory.twin, Some(&directory), name));
                }
                // The workers end only after this thread has dropped the queue.
                Some(Ok((name, _))) => drop(queue.send((directory, name))),
                end => {
                    if let Some(Err(error)) = end {
                        self.tally.report(&directory.entry.path, Problem::reading(error));
                    }
                    stack.pop();
                    self.release(directory);
                }
            }
        }
    }

    fn enter(
        &self,
        above: &Directory,
        twin: &V::Twin,
        parent: Option<&Arc<Entered<V::Twin>>>,
        name: OsString,
    ) -> Option<(Arc<Entered<V::Twin>>, Listing)> {
        let path = parent.map_or_else(PathBuf::new, |parent| parent.entry.path.join(&name));
        self.tally.attempt(&path, || {
            let entry = Entry::read(above, name, path.clone())?;
            let source = Directory::open(&entry.source).map_err(Problem::reading)?;
            let listing = source.listing().map_err(Problem::reading)?;
            let entered = Entered {
                twin: self.visitor.enter(&entry, twin)?,
                entry,
                source,
                parent: parent.cloned(),
            };
            Ok((Arc::new(entered), listing))
        })
    }

    fn work(&self, waiting: &Mutex<Receiver<Job<V::Twin>>>) {
        let next = || waiting.lock().recv().ok();
        while let Some((directory, name)) = next() {
            let path = directory.entry.path.join(&name);
            self.tally.attempt(&path, || {
                let entry = Entry::read(&directory.source, name, path.clone())?;
                self.visitor.visit(&entry, &directory.twin)
            });
            self.tally.count_entry();
            self.release(directory);
        }
    }

    fn release(&self, directory: Arc<Entered<V::Twin>>) {
        let mut next = Some(directory);
        while let Some(done) = next.and_then(Arc::into_inner) {
            self.tally
                .attempt(&done.entry.path, || self.visitor.leave(&done.entry, &done.twin));
            self.tally.count_entry();
            next = done.parent;
        }
    }
}

fn is_directory(above: &Directory, name: &OsString, kind: FileType) -> bool {
    let asked = || fs::symlink_metadata(above.at(name)).is_ok_and(|found| found.is_dir());
    kind == FileType::Directory || (kind == FileType::Unknown && asked())
}
