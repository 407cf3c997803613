//! Whether this machine's kernel has pages of a file, and how old they may be.
//!
//! Invariant: a page counts from before the request that brings it into the kernel's cache is
//! served, until a drop that began after that has ended.

/// Attributes are current enough for a read if they came within this time. If the read is part of
/// read(2), they came just before it.
const CURRENT_MS: u64 = 2;

#[derive(Debug, Default)]
pub struct Watch {
    /// Reads and writes of pages so far, and how many of them preceded a finished drop.
    given: u64,
    dropped: u64,
    /// The oldest page has this many changes by other mounts.
    oldest: Option<u64>,
    drops_begun: u64,
    drops_running: u32,
    /// When the group last sent the file's attributes, unless a callback has come since.
    looked_ms: Option<u64>,
    callbacks: u64,
    /// The kernel has the length that this many changes by other mounts left.
    pub length_as_of: u64,
    /// The length that the kernel was last told outside an answer.
    pub told_bytes: Option<u64>,
    /// How often the mount had lost its leases when it last checked this file.
    pub checked_as_of: u64,
    /// The file was opened for reading and writing, so programs may store to its pages.
    pub is_mappable: bool,
}

/// A drop of the kernel's pages that has begun.
#[derive(Clone, Copy, Debug)]
pub struct PageDrop {
    given: u64,
    others: u64,
}

/// A request for the file's attributes that has begun.
#[derive(Clone, Copy, Debug)]
pub struct Look {
    callbacks: u64,
}

impl Watch {
    /// The kernel is about to get pages.
    pub const fn give(&mut self) {
        self.given += 1;
    }

    /// Those pages have this many changes by other mounts.
    pub fn note_age(&mut self, others: u64) {
        self.oldest = Some(self.oldest.map_or(others, |oldest| oldest.min(others)));
    }

    pub const fn has_pages(&self) -> bool {
        self.given > self.dropped
    }

    /// Whether programs may have changed pages that the kernel has not written back.
    pub const fn may_have_stores(&self) -> bool {
        self.is_mappable && self.has_pages()
    }

    /// Whether pages may lack one of this many changes by other mounts.
    pub fn is_outdated(&self, others: u64) -> bool {
        self.has_pages() && self.oldest.is_some_and(|oldest| oldest < others)
    }

    pub const fn begin_drop(&mut self, others: u64) -> PageDrop {
        self.drops_begun += 1;
        self.drops_running += 1;
        let given = self.given;
        PageDrop { given, others }
    }

    pub fn end_drop(&mut self, drop: PageDrop) {
        self.drops_running -= 1;
        self.dropped = self.dropped.max(drop.given);
        let left = self.oldest.filter(|_| self.has_pages());
        self.oldest = left.map(|oldest| oldest.max(drop.others));
    }

    /// Changes whenever the kernel drops pages. `None`: it is dropping them.
    pub fn last_drop(&self) -> Option<u64> {
        (self.drops_running == 0).then_some(self.drops_begun)
    }

    /// Another mount has changed the file, or is about to. It relies on this one to ask the group
    /// before the kernel gets another page.
    pub const fn called_back(&mut self) {
        self.callbacks += 1;
        self.looked_ms = None;
    }

    pub const fn begin_look(&self) -> Look {
        let callbacks = self.callbacks;
        Look { callbacks }
    }

    pub const fn end_look(&mut self, look: Look, now_ms: u64) {
        if look.callbacks == self.callbacks {
            self.looked_ms = Some(now_ms);
        }
    }

    pub fn has_just_looked(&self, now_ms: u64) -> bool {
        self.looked_ms.is_some_and(|looked_ms| now_ms <= looked_ms + CURRENT_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_count_until_a_later_drop_has_ended() {
        let mut watch = Watch::default();
        watch.give();
        watch.note_age(1);
        assert!(!watch.is_outdated(1) && watch.is_outdated(2));
        let first = watch.begin_drop(2);
        assert!(watch.has_pages() && watch.last_drop().is_none());
        watch.give();
        watch.note_age(2);
        watch.end_drop(first);
        assert!(watch.has_pages() && !watch.is_outdated(2) && watch.is_outdated(3));
        let second = watch.begin_drop(2);
        watch.end_drop(second);
        assert!(!watch.has_pages() && !watch.is_outdated(3));
    }

    #[test]
    fn attributes_that_crossed_a_callback_are_not_current() {
        let mut watch = Watch::default();
        watch.end_look(watch.begin_look(), 10);
        assert!(watch.has_just_looked(10 + CURRENT_MS) && !watch.has_just_looked(11 + CURRENT_MS));
        let crossing = watch.begin_look();
        watch.called_back();
        watch.end_look(crossing, 11);
        assert!(!watch.has_just_looked(11));
    }
}
