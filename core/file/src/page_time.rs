//! The mtime by which the kernel decides whether its pages of a file are still valid.
//!
//! Before a program reads a file, the kernel asks for its attributes, and drops all its pages if
//! the mtime is not the one that it has. No program sees that answer. After this mount's own writes
//! the pages are valid, so the answer is the mtime that the kernel has already. After a change by
//! others, it is one that no file ever had.
//!
//! So read(2) sees a change even if this mount has missed its callback.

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
