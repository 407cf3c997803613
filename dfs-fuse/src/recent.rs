//! Attributes that a thread has just received, kept for the kernel's next request.
//!
//! While other mounts use a file too, the kernel may not cache its attributes. So within one
//! open(2) or stat(2) it requests them again, right after the lookup or create that returned them.
//! This second request is answered from the first answer, without asking the cluster.
//!
//! Invariant: an answer is used once, for the very next request of the same thread, within
//! [`KEEP`], and only if no change or callback has come through this mount since the first request
//! arrived.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dfs_common::InodeId;
use dfs_common::wire::namespace::{Attributes, FileKind};
use parking_lot::Mutex;

/// The kernel's two requests are some ten microseconds apart. This bounds how long an answer stays
/// valid for a thread that sends no second one.
const KEEP: Duration = Duration::from_millis(1);

/// Threads remembered. When there are more, expired answers are dropped.
const MAX_THREADS: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Recent {
    /// [`KEEP`], except in tests, which may be preempted for longer.
    keep: Duration,
    threads: Mutex<HashMap<u32, LastAnswer>>,
    changes: AtomicU64,
}

#[derive(Debug)]
struct LastAnswer {
    attributes: Attributes,
    /// The count of changes through this mount when the request arrived.
    changes: u64,
    at: Instant,
}

impl Default for Recent {
    fn default() -> Self {
        Self::new(KEEP)
    }
}

impl Recent {
    fn new(keep: Duration) -> Self {
        Self {
            keep,
            threads: Mutex::default(),
            changes: AtomicU64::new(0),
        }
    }

    /// Counts a change that begins or has ended: answers from before it become invalid. Returns the
    /// new count.
    pub(crate) fn changed(&self) -> u64 {
        self.changes.fetch_add(1, Ordering::AcqRel) + 1
    }

    /// The current count of changes, to be read when a request arrives.
    pub(crate) fn now(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// Remembers an answer to `thread`, whose request arrived at `asked` (see [`Recent::now`]).
    pub(crate) fn remember(&self, thread: u32, attributes: &Attributes, asked: u64) {
        // Thread 0 is the kernel itself, or any of the many threads of other PID namespaces.
        // Attributes of directories are cached by the kernel.
        if thread == 0 || attributes.kind == FileKind::Directory {
            return;
        }
        let remembered = LastAnswer {
            attributes: attributes.clone(),
            changes: asked,
            at: Instant::now(),
        };
        let mut threads = self.threads.lock();
        if threads.len() >= MAX_THREADS {
            threads.retain(|_, remembered| remembered.at.elapsed() < self.keep);
        }
        if threads.len() < MAX_THREADS {
            threads.insert(thread, remembered);
        }
    }

    /// Takes the last answer to `thread`, and returns it if it is about `inode` and still valid.
    /// Must be called for every request of a thread, so that an answer serves only the next one.
    pub(crate) fn take(&self, thread: u32, inode: Option<InodeId>) -> Option<Attributes> {
        let remembered = self.threads.lock().remove(&thread)?;
        let good = Some(remembered.attributes.inode) == inode
            && remembered.changes == self.now()
            && remembered.at.elapsed() < self.keep;
        good.then_some(remembered.attributes)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{Policy, Timestamp};

    use super::*;

    const FILE: InodeId = InodeId(7);

    fn attributes() -> Attributes {
        Attributes {
            inode: FILE,
            kind: FileKind::Regular,
            mode: 0o644,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            length_bytes: 3,
            atime: Timestamp::default(),
            mtime: Timestamp::default(),
            ctime: Timestamp::default(),
            crtime: Timestamp::default(),
            change: 1,
            file: None,
            policy: Policy::default(),
            has_xattrs: false,
            volume: dfs_common::VolumeId::DEFAULT,
            rights: None,
        }
    }

    #[test]
    fn serves_the_same_thread_once() {
        let recent = Recent::new(Duration::MAX);
        recent.remember(10, &attributes(), recent.now());
        assert!(recent.take(11, Some(FILE)).is_none());
        assert!(recent.take(10, Some(FILE)).is_some());
        assert!(recent.take(10, Some(FILE)).is_none());
    }

    #[test]
    fn any_other_request_of_the_thread_ends_it() {
        let recent = Recent::new(Duration::MAX);
        recent.remember(10, &attributes(), recent.now());
        assert!(recent.take(10, None).is_none());
        assert!(recent.take(10, Some(FILE)).is_none());
        recent.remember(10, &attributes(), recent.now());
        assert!(recent.take(10, Some(InodeId(8))).is_none());
    }

    #[test]
    fn a_change_in_between_or_time_ends_it() {
        let recent = Recent::new(Duration::MAX);
        let asked = recent.now();
        assert_eq!(recent.changed(), asked + 1);
        recent.remember(10, &attributes(), asked);
        assert!(recent.take(10, Some(FILE)).is_none());
        let recent = Recent::default();
        recent.remember(10, &attributes(), recent.now());
        std::thread::sleep(KEEP);
        assert!(recent.take(10, Some(FILE)).is_none());
    }

    #[test]
    fn unknown_threads_and_crowds_are_not_remembered() {
        let recent = Recent::new(Duration::MAX);
        recent.remember(0, &attributes(), recent.now());
        assert!(recent.take(0, Some(FILE)).is_none());
        for thread in 1..=3 * MAX_THREADS as u32 {
            recent.remember(thread, &attributes(), recent.now());
        }
        assert!(recent.threads.lock().len() <= MAX_THREADS);
    }
}
