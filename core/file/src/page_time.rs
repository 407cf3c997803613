//! The mtime by which the kernel decides whether its pages of a file are still valid.
//!
//! Before a program reads a file, the kernel asks for its attributes, and drops all its pages if
//! the mtime is not the one that it has. No program sees that answer. After this mount's own writes
//! the pages are valid, so the answer is the mtime that the kernel has already. After a change by
//! others, it is one that no file ever had.
//!
//! That is not enough for two readers at once: the kernel ignores an answer if it has taken in
//! another one since it asked, and its reader goes on. So the mount also has the pages dropped
//! before it answers. That makes the kernel ignore the answer too, and is therefore not done while
//! the answer may bring a new length.

use dfs_common::Timestamp;

#[derive(Debug, Default)]
pub struct PageTime {
    /// The mtime that the kernel has.
    kernel_mtime: Option<Timestamp>,
    /// How many changes by others the kernel's pages contain.
    foreign: u64,
    /// The pages may be wrong for another reason.
    is_doubtful: bool,
    /// A program has seen the mtime of the last write.
    is_seen: bool,
    answers: i64,
    /// Until then, other readers may still be dropping the pages.
    dropping_until_ms: u64,
    /// How many changes by others there were when the pages were dropped last.
    dropped: u64,
    /// The length in the last answer, and until when the kernel may not have it.
    length: Option<(u64, u64)>,
}

/// When this mount last wrote to the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writes {
    Recent,
    /// A while ago.
    Over,
}

/// Time for a kernel to drop the pages of a file after an answer.
const DROPPING_MS: u64 = 50;

/// Time in which a process usually takes in a new length, and drops the page with the old end.
const TAKING_IN_MS: u64 = 2;

impl PageTime {
    /// A program is shown this mtime, and the kernel remembers it. `foreign` is the number of
    /// changes by others.
    pub fn show(&mut self, mtime: Timestamp, foreign: u64) {
        if self.kernel_mtime.replace(mtime).is_none() {
            self.foreign = foreign;
        }
        self.is_seen = true;
    }

    /// This mount has changed the file in a way that the kernel may not know.
    pub const fn doubt(&mut self) {
        self.is_doubtful = true;
    }

    /// A write gets a new mtime. Returns whether a program has seen the last one.
    pub const fn write(&mut self) -> bool {
        std::mem::replace(&mut self.is_seen, false)
    }

    /// Whether the mount has to drop the pages before the kernel may rely on an answer with this
    /// length.
    pub fn needs_drop(&mut self, now_ms: u64, length_bytes: u64, foreign: u64) -> bool {
        self.length = self.length.filter(|(known, _)| *known == length_bytes);
        let (_, new_until_ms) = self.length.get_or_insert((length_bytes, now_ms + DROPPING_MS));
        if now_ms < *new_until_ms {
            self.dropped(foreign);
        }
        !self.has_dropped(foreign)
    }

    /// How long another reader's answer has to wait. The kernel sets a new length before it drops
    /// its pages, and a reader in between gets the zeros that follow the old end.
    pub fn pause_ms(&self, now_ms: u64) -> u64 {
        let taken_in = |(_, new_until_ms)| new_until_ms - DROPPING_MS + TAKING_IN_MS;
        self.length.map_or(0, taken_in).saturating_sub(now_ms)
    }

    /// The kernel has no pages from before this many changes by others.
    pub fn dropped(&mut self, foreign: u64) {
        self.dropped = self.dropped.max(foreign);
    }

    pub const fn has_dropped(&self, foreign: u64) -> bool {
        self.dropped >= foreign
    }

    /// The answer to the kernel. `None`: the true mtime, which it may also show to programs.
    pub fn answer(&mut self, now_ms: u64, mtime: Timestamp, foreign: u64, writes: Writes) -> Option<Timestamp> {
        let kernel_mtime = self.kernel_mtime?;
        let is_outdated = self.foreign != foreign || self.is_doubtful;
        if is_outdated {
            self.dropping_until_ms = now_ms + DROPPING_MS;
        }
        if is_outdated || now_ms < self.dropping_until_ms {
            self.answers = self.answers % 999 + 1;
            let mut other = Timestamp::from_nanos(mtime.nanos.saturating_add(self.answers));
            if other == kernel_mtime {
                other.nanos ^= 1 << 10;
            }
            (self.foreign, self.is_doubtful) = (foreign, false);
            self.kernel_mtime = Some(other);
            return self.kernel_mtime;
        }
        (kernel_mtime != mtime && writes == Writes::Recent).then_some(kernel_mtime)
    }
}

#[cfg(test)]
mod tests {
    use super::Writes::{Over, Recent};
    use super::*;

    const fn at(nanos: i64) -> Timestamp {
        Timestamp::from_nanos(nanos)
    }

    #[test]
    fn the_mount_drops_the_pages_unless_the_length_is_new() {
        let mut pages = PageTime::default();
        assert!(!pages.needs_drop(0, 10, 1), "the kernel may not have this length");
        assert!(!pages.needs_drop(DROPPING_MS, 10, 1));
        assert!(pages.needs_drop(DROPPING_MS, 10, 2) && pages.needs_drop(DROPPING_MS, 10, 2));
        pages.dropped(2);
        assert!(!pages.needs_drop(DROPPING_MS, 10, 2));
        assert!(!pages.needs_drop(DROPPING_MS, 11, 3));
        assert!(pages.needs_drop(2 * DROPPING_MS, 11, 4));
    }

    #[test]
    fn a_second_reader_waits_while_the_first_takes_in_a_new_length() {
        let mut pages = PageTime::default();
        assert_eq!(pages.pause_ms(100), 0);
        pages.needs_drop(100, 10, 1);
        assert_eq!(pages.pause_ms(100), TAKING_IN_MS);
        pages.needs_drop(110, 10, 1);
        assert_eq!(pages.pause_ms(110), 0, "the length is the same");
    }

    #[test]
    fn the_kernel_keeps_its_pages_until_others_write() {
        let mut pages = PageTime::default();
        let mut now_ms = 0;
        let mut answer = |pages: &mut PageTime, mtime, foreign, writes| {
            now_ms += DROPPING_MS;
            pages.answer(now_ms, at(mtime), foreign, writes)
        };
        assert_eq!(answer(&mut pages, 5, 3, Recent), None, "it has none yet");
        pages.show(at(5), 3);
        assert_eq!(answer(&mut pages, 5, 3, Recent), None);
        assert_eq!(answer(&mut pages, 9, 3, Recent), Some(at(5)), "this mount has written");
        assert_eq!(answer(&mut pages, 9, 3, Over), None, "for programs too");
        let other = answer(&mut pages, 9, 4, Over).unwrap();
        assert!(other != at(5) && other != at(9));
        assert_eq!(answer(&mut pages, 9, 4, Recent), Some(other), "once is enough");
        // The new mtime is the old one by chance or on purpose.
        pages.show(at(9), 5);
        assert!(answer(&mut pages, 9, 5, Over).is_some_and(|answer| answer != at(9)));
        pages.doubt();
        pages.show(at(9), 5);
        assert!(answer(&mut pages, 9, 5, Recent).is_some_and(|answer| answer != at(9)));
    }

    #[test]
    fn each_reader_drops_the_pages_that_another_is_still_dropping() {
        let mut pages = PageTime::default();
        pages.show(at(0), 0);
        let mut last = at(0);
        for round in 0..5_000 {
            let answer = pages
                .answer(round / 1_000, at((round % 3).cast_signed()), 1, Recent)
                .unwrap();
            assert_ne!(answer, last);
            last = answer;
        }
        assert_eq!(pages.answer(DROPPING_MS, at(7), 1, Recent), Some(last));
    }
}
