//! Keeps the kernel from answering a rename by itself when another mount has just made it.
//!
//! The kernel looks up the old name and then the new one. If both lead to one inode, it takes them
//! for hard links and returns success without a request. So if another mount renames the file
//! between the two lookups, both callers believe that they have moved it, and two workers take the
//! same job from a queue.
//!
//! A lookup does not say what it is for. But the mount knows which names it has shown lately. If a
//! thread is in a rename and finds a known inode under a new name, the lookup fails with `ESTALE`.
//! The kernel then starts the call again without its cached names. It does so only once, so the
//! second attempt is never refused.
//!
//! Any lookup by an unseen thread may be for a rename. So the first one that finds a known file
//! under an unknown name fails, and other calls than renames start again too.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use dfs_common::wire::namespace::RenameMode;
use dfs_common::{InodeId, ValidName};

/// A name is remembered for at least this long: longer than the kernel keeps it, and than a lookup
/// waits for a silent mount.
const GENERATION: Duration = Duration::from_secs(5);

/// A generation ends early with this many names.
const NAMES_MAX: usize = 32_768;

/// How often, and at which interval, procfs is asked about a thread that has yet to fall asleep.
const LOOKS: u32 = 20;
const LOOK_PAUSE: Duration = Duration::from_micros(100);

const RENAME_CALLS: &[libc::c_long] = &[
    #[cfg(target_arch = "x86_64")]
    libc::SYS_rename,
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    libc::SYS_renameat,
    libc::SYS_renameat2,
];

/// A directory and a name in it.
pub(crate) type Place<'a> = (InodeId, &'a ValidName);

/// The answer to a lookup that has found an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Show,
    /// `ESTALE`.
    Restart,
}

#[derive(Debug, Default)]
struct Generation {
    /// By the hash of the place.
    names: HashMap<u64, InodeId>,
    inodes: HashSet<InodeId>,
    /// Threads whose rename has been started again, and may still be looking up its names.
    restarted: HashSet<u32>,
}

/// The names that the kernel has got lately.
#[derive(Debug)]
pub(crate) struct ShownNames {
    hasher: RandomState,
    since: Instant,
    new: Generation,
    old: Generation,
}

impl ShownNames {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            hasher: RandomState::new(),
            since: now,
            new: Generation::default(),
            old: Generation::default(),
        }
    }

    /// The kernel gets this name.
    pub(crate) fn show(&mut self, now: Instant, place: Place<'_>, inode: InodeId) {
        self.age(now);
        self.new.names.insert(self.hasher.hash_one(place), inode);
        self.new.inodes.insert(inode);
    }

    /// Whether the kernel may still have this inode under another name, and the thread's call could
    /// be started again. If so, and the thread is in a rename, [`ShownNames::moved`] must follow in
    /// place of [`ShownNames::show`].
    pub(crate) fn has_moved(&mut self, now: Instant, thread: u32, place: Place<'_>, inode: InodeId) -> bool {
        self.age(now);
        let (key, both) = (self.hasher.hash_one(place), [&self.new, &self.old]);
        both.iter().any(|generation| generation.inodes.contains(&inode))
            && both.iter().find_map(|generation| generation.names.get(&key)) != Some(&inode)
            && !both.iter().any(|generation| generation.restarted.contains(&thread))
    }

    /// For an unseen thread: whether the kernel may have this inode under another name, and has
    /// nothing under this one. The name then counts as shown, so the next lookup passes.
    pub(crate) fn show_if_renamed(&mut self, now: Instant, place: Place<'_>, inode: InodeId) -> bool {
        self.age(now);
        let (key, both) = (self.hasher.hash_one(place), [&self.new, &self.old]);
        let is_renamed = both.iter().any(|generation| generation.inodes.contains(&inode))
            && !both.iter().any(|generation| generation.names.contains_key(&key));
        if is_renamed {
            self.show(now, place, inode);
        }
        is_renamed
    }

    /// A thread that is in a rename has found an inode under a new name.
    pub(crate) fn moved(&mut self, thread: u32, place: Place<'_>) -> Verdict {
        if self.forget(place).is_some() {
            // The kernel is checking a name that led elsewhere. It takes any error for a change,
            // and looks the name up once more.
            return Verdict::Show;
        }
        self.new.restarted.insert(thread);
        Verdict::Restart
    }

    /// A thread has learned that a name does not exist. A rename looks up nothing after that.
    pub(crate) fn missing(&mut self, thread: u32, place: Place<'_>) {
        self.forget(place);
        self.looked_up(thread);
    }

    /// A thread's rename has looked up its names.
    pub(crate) fn looked_up(&mut self, thread: u32) {
        self.new.restarted.remove(&thread);
        self.old.restarted.remove(&thread);
    }

    /// This mount has renamed something, and the kernel moves its own entries.
    pub(crate) fn renamed(&mut self, now: Instant, from: Place<'_>, to: Place<'_>, mode: RenameMode) {
        let (moved, replaced) = (self.forget(from), self.forget(to));
        if let Some(inode) = moved {
            self.show(now, to, inode);
        }
        if let Some(inode) = replaced.filter(|_| mode == RenameMode::Exchange) {
            self.show(now, from, inode);
        }
    }

    /// The kernel no longer has this name. Returns where it led.
    pub(crate) fn forget(&mut self, place: Place<'_>) -> Option<InodeId> {
        let key = self.hasher.hash_one(place);
        let old = self.old.names.remove(&key);
        self.new.names.remove(&key).or(old)
    }

    fn age(&mut self, now: Instant) {
        let size = self.new.names.len().max(self.new.inodes.len());
        if size >= NAMES_MAX || now.saturating_duration_since(self.since) >= GENERATION {
            self.old = std::mem::take(&mut self.new);
            self.since = now;
        }
    }
}

/// Whether a thread that waits for this mount is in a rename. `false` if this process may not know:
/// it needs the right to trace the thread.
pub(crate) fn is_renaming(thread: u32) -> bool {
    for _ in 0..LOOKS {
        let Ok(call) = std::fs::read_to_string(format!("/proc/{thread}/syscall")) else {
            return false;
        };
        match call.split_whitespace().next().map(str::parse) {
            Some(Ok(number)) => return RENAME_CALLS.contains(&number),
            // "running"
            _ => std::thread::sleep(LOOK_PAUSE),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: InodeId = InodeId(7);
    const OTHER: InodeId = InodeId(8);
    const THREAD: u32 = 100;

    fn names() -> [ValidName; 2] {
        ["old", "new"].map(|name| crate::convert::name(name.as_ref()).unwrap())
    }

    fn place(name: &ValidName) -> Place<'_> {
        (InodeId::ROOT, name)
    }

    #[test]
    fn a_call_is_started_again_only_once() {
        let (now, [old, new]) = (Instant::now(), names());
        let mut shown = ShownNames::new(now);
        shown.show(now, place(&old), FILE);
        assert!(!shown.has_moved(now, THREAD, place(&old), FILE));
        assert!(shown.has_moved(now, THREAD, place(&new), FILE));
        assert_eq!(shown.moved(THREAD, place(&new)), Verdict::Restart);
        assert!(!shown.has_moved(now, THREAD, place(&new), FILE));
        assert!(shown.has_moved(now, THREAD + 1, place(&new), FILE));
        shown.missing(THREAD, place(&old));
        assert!(shown.has_moved(now, THREAD, place(&new), FILE));
    }

    #[test]
    fn a_name_that_led_elsewhere_is_refused_at_its_second_lookup() {
        let (now, [old, new]) = (Instant::now(), names());
        let mut shown = ShownNames::new(now);
        shown.show(now, place(&old), FILE);
        shown.show(now, place(&new), OTHER);
        for verdict in [Verdict::Show, Verdict::Restart] {
            assert!(shown.has_moved(now, THREAD, place(&new), FILE));
            assert_eq!(shown.moved(THREAD, place(&new)), verdict);
        }
    }

    #[test]
    fn an_unseen_thread_is_refused_once_for_each_new_name_of_a_known_file() {
        let (now, [old, new]) = (Instant::now(), names());
        let mut shown = ShownNames::new(now);
        shown.show(now, place(&old), FILE);
        assert!(!shown.show_if_renamed(now, place(&old), FILE));
        assert!(!shown.show_if_renamed(now, place(&new), OTHER));
        assert!(shown.show_if_renamed(now, place(&new), FILE));
        assert!(!shown.show_if_renamed(now, place(&new), FILE));
    }

    #[test]
    fn the_mounts_own_renames_move_nothing() {
        let (now, [old, new]) = (Instant::now(), names());
        let mut shown = ShownNames::new(now);
        shown.show(now, place(&old), FILE);
        shown.show(now, place(&new), OTHER);
        shown.renamed(now, place(&old), place(&new), RenameMode::Exchange);
        assert!(!shown.has_moved(now, THREAD, place(&new), FILE));
        assert!(!shown.has_moved(now, THREAD, place(&old), OTHER));
    }

    #[test]
    fn names_are_remembered_for_two_generations() {
        let (now, [old, new]) = (Instant::now(), names());
        let mut shown = ShownNames::new(now);
        shown.show(now, place(&old), FILE);
        assert!(shown.has_moved(now + GENERATION, THREAD, place(&new), FILE));
        assert!(!shown.has_moved(now + 2 * GENERATION, THREAD, place(&new), FILE));
    }
}
