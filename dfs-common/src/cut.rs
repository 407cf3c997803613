//! The truncation epoch of a file orders its operations relative to its cuts. A cut is a
//! truncation, the removal of garbage beyond the end of the file, or the punching of a hole.
//!
//! The file's metadata row holds the epoch, every mutation of a chunk carries the epoch that its
//! sender knows, and every chunk remembers the newest one it has seen. A chunk refuses mutations
//! from before its newest cut. So a late truncation removes nothing that was written after it, and
//! a writer that has missed a truncation learns of it from the chunk. Blocks beyond the end of a
//! file are garbage until a commit extends the file over them. Such a commit is valid only in the
//! present epoch, so garbage never becomes data.
//!
//! An odd epoch means that a cut is in progress and the file cannot grow. An even one means that
//! the cut has ended.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// See the module documentation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CutEpoch(pub u64);

impl CutEpoch {
    /// The epoch of a file that was never cut.
    pub const NONE: Self = Self(0);

    /// The epoch of a removed inode: its chunks accept no more mutations, and reads of them fail
    /// instead of returning holes.
    pub const GONE: Self = Self(u64::MAX);

    #[must_use]
    pub const fn is_cutting(self) -> bool {
        self.0 % 2 == 1
    }

    /// The epoch that a new cut begins, whether or not the previous cut has ended.
    #[must_use]
    pub const fn begin(self) -> Self {
        Self(self.0.saturating_add(if self.is_cutting() { 2 } else { 1 }))
    }

    /// The epoch after the present cut has ended.
    #[must_use]
    pub const fn end(self) -> Self {
        Self(self.0.saturating_add(if self.is_cutting() { 1 } else { 0 }))
    }
}

/// What a cut removes from a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CutKind {
    /// A user truncates the file. `length_bytes` must not be greater than the file's length.
    Truncation { length_bytes: u64 },
    /// What the chunks have beyond the end of the file.
    Garbage,
    /// A hole is punched into these bytes.
    Hole { start: u64, end: u64 },
}

/// One cut of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cut {
    /// The epoch of the first cut that this entry stands for.
    from: CutEpoch,
    /// The epoch that this cut began.
    epoch: CutEpoch,
    kind: CutKind,
    /// Every byte before this offset outlived the cut, unless it is a hole.
    left_bytes: u64,
}

impl Cut {
    /// Whether everything that `earlier` removed would have been removed by this cut.
    const fn covers(&self, earlier: &Self) -> bool {
        match (self.kind, earlier.kind) {
            (CutKind::Truncation { length_bytes }, CutKind::Hole { start, .. }) => start >= length_bytes,
            (CutKind::Truncation { length_bytes }, _) => earlier.left_bytes >= length_bytes,
            (CutKind::Hole { start, end }, CutKind::Hole { start: from, end: to }) => start <= from && to <= end,
            _ => false,
        }
    }
}

/// The last cuts of a file, kept in its row. From them a writer whose data arrives late works out
/// which of its bytes were removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LastCuts(Vec<Cut>);

/// The effect of all cuts since some epoch, except for holes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CutsSince {
    /// Every byte before this offset survived all of them, unless a hole was punched there.
    pub left_bytes: u64,
    /// The smallest length to which one of them truncated the file.
    pub truncated_to: Option<u64>,
    /// The offset at which the last one cut the end. Bytes that exist from there on were written
    /// after all of these cuts.
    pub last_left_bytes: u64,
}

/// The bytes of a chunk that no cut since some epoch has touched. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Uncut {
    end: u64,
    holes: Vec<Range<u64>>,
}

impl Uncut {
    #[must_use]
    pub fn covers(&self, bytes: &Range<u64>) -> bool {
        bytes.end <= self.end
            && self
                .holes
                .iter()
                .all(|hole| hole.end <= bytes.start || bytes.end <= hole.start)
    }
}

impl LastCuts {
    /// Older cuts are forgotten. A mount that writes learns of a cut within a second or two, and a
    /// cut replaces the previous ones that removed no more than it did.
    const MOST: usize = 4;

    /// Records a cut of a file that was `length_bytes` long.
    pub fn note(&mut self, epoch: CutEpoch, kind: CutKind, length_bytes: u64) {
        let left_bytes = match kind {
            CutKind::Truncation { length_bytes } => length_bytes,
            CutKind::Garbage => length_bytes,
            CutKind::Hole { .. } => u64::MAX,
        };
        let mut cut = Cut {
            from: epoch,
            epoch,
            kind,
            left_bytes,
        };
        while let Some(last) = self.0.pop_if(|last| cut.covers(last)) {
            cut.from = last.from;
        }
        while self.0.len() >= Self::MOST {
            self.0.remove(0);
        }
        self.0.push(cut);
    }

    /// What happened to bytes written by a mount that knew the epoch `known`. `None`: the row no
    /// longer remembers.
    #[must_use]
    pub fn since(&self, known: CutEpoch) -> Option<CutsSince> {
        let later = || self.later(known);
        if later().next().is_some_and(|cut| cut.from > first_after(known)) {
            return None;
        }
        let truncations = later().filter(|cut| matches!(cut.kind, CutKind::Truncation { .. }) && cut.epoch > known);
        let mut ends = later().filter(|cut| !matches!(cut.kind, CutKind::Hole { .. }));
        Some(CutsSince {
            left_bytes: later().map(|cut| cut.left_bytes).min().unwrap_or(u64::MAX),
            truncated_to: truncations.map(|cut| cut.left_bytes).min(),
            last_left_bytes: ends.next_back().map_or(u64::MAX, |cut| cut.left_bytes),
        })
    }

    /// The holes that were punched since then, as far as the row remembers.
    pub fn holes_since(&self, known: CutEpoch) -> impl Iterator<Item = Range<u64>> + '_ {
        self.later(known).filter_map(move |cut| match cut.kind {
            CutKind::Hole { start, end } if cut.epoch > known => Some(start..end),
            _ => None,
        })
    }

    /// For a chunk that begins at this offset, and has seen the epoch `known`.
    #[must_use]
    pub fn uncut(&self, known: CutEpoch, chunk_start: u64) -> Uncut {
        // It may have seen only a part of a cut in progress.
        let known = CutEpoch(known.0 & !1);
        let within = |at: u64| at.saturating_sub(chunk_start);
        self.since(known).map_or_else(Uncut::default, |since| Uncut {
            end: within(since.left_bytes),
            holes: self
                .holes_since(known)
                .map(|hole| within(hole.start)..within(hole.end))
                .collect(),
        })
    }

    fn later(&self, known: CutEpoch) -> impl DoubleEndedIterator<Item = &Cut> {
        self.0.iter().filter(move |cut| cut.epoch >= first_after(known))
    }
}

/// The first cut that may concern bytes written in an epoch. A cut that was in progress may also
/// remove bytes written during it, but a truncation or a hole only concerns what existed before.
const fn first_after(known: CutEpoch) -> CutEpoch {
    if known.is_cutting() { known } else { known.begin() }
}

impl fmt::Display for CutEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_writer_learns_what_outlived_the_cuts_since() {
        let mut cuts = LastCuts::default();
        let truncate = |cuts: &mut LastCuts, epoch, length_bytes| {
            cuts.note(CutEpoch(epoch), CutKind::Truncation { length_bytes }, 1_000);
        };
        let since = |cuts: &LastCuts, known| {
            cuts.since(CutEpoch(known))
                .map(|cuts| (cuts.left_bytes, cuts.truncated_to))
        };
        assert_eq!(since(&cuts, 0), Some((u64::MAX, None)));
        truncate(&mut cuts, 1, 100);
        cuts.note(CutEpoch(3), CutKind::Garbage, 200);
        assert_eq!(since(&cuts, 0), Some((100, Some(100))));
        assert_eq!(since(&cuts, 1), Some((100, None)), "written within it, and so after it");
        assert_eq!(since(&cuts, 2), Some((200, None)), "garbage was never part of the file");
        assert_eq!(since(&cuts, 4), Some((u64::MAX, None)));
        // The second cut was abandoned, and the third began at once.
        truncate(&mut cuts, 5, 300);
        assert_eq!(since(&cuts, 3), Some((200, Some(300))));
        truncate(&mut cuts, 7, 400);
        truncate(&mut cuts, 9, 500);
        assert_eq!((since(&cuts, 0), since(&cuts, 1)), (None, None), "forgotten");
        assert_eq!(since(&cuts, 2), Some((200, Some(300))));
        // It replaces all earlier cuts that left at least as much.
        truncate(&mut cuts, 11, 250);
        truncate(&mut cuts, 13, 600);
        assert_eq!(since(&cuts, 2), Some((200, Some(250))));
        for epoch in 0..9 {
            truncate(&mut cuts, 15 + 2 * epoch, 0);
        }
        assert_eq!(since(&cuts, 2), Some((0, Some(0))), "truncated over and over");
        assert_eq!(since(&cuts, 20), Some((0, Some(0))));
    }

    #[test]
    fn a_late_writer_learns_which_holes_were_punched_since() {
        let mut cuts = LastCuts::default();
        let punch = |cuts: &mut LastCuts, epoch, start, end| {
            cuts.note(CutEpoch(epoch), CutKind::Hole { start, end }, 1_000);
        };
        let holes = |cuts: &LastCuts, known| {
            let holes = cuts.holes_since(CutEpoch(known));
            holes.map(|hole| (hole.start, hole.end)).collect::<Vec<_>>()
        };
        punch(&mut cuts, 1, 100, 200);
        punch(&mut cuts, 3, 300, 400);
        assert_eq!(holes(&cuts, 0), [(100, 200), (300, 400)]);
        assert_eq!(
            holes(&cuts, 1),
            [(300, 400)],
            "written within the first, and so after it"
        );
        assert_eq!(holes(&cuts, 4), []);
        let nothing_else = CutsSince {
            left_bytes: u64::MAX,
            truncated_to: None,
            last_left_bytes: u64::MAX,
        };
        assert_eq!(cuts.since(CutEpoch(0)), Some(nothing_else));
        // Longer holes and truncations replace those that removed less.
        punch(&mut cuts, 5, 250, 500);
        assert_eq!(holes(&cuts, 0), [(100, 200), (250, 500)]);
        cuts.note(CutEpoch(7), CutKind::Truncation { length_bytes: 150 }, 1_000);
        assert_eq!(holes(&cuts, 0), [(100, 200)]);
        assert_eq!(cuts.since(CutEpoch(2)).unwrap().truncated_to, Some(150));
        for epoch in [9, 11, 13] {
            punch(&mut cuts, epoch, epoch * 10, epoch * 10 + 1);
        }
        assert!(cuts.since(CutEpoch(0)).is_none(), "forgotten");
        assert!(cuts.since(CutEpoch(2)).is_some());
    }

    #[test]
    fn a_cut_begins_odd_and_ends_even_and_a_later_one_is_greater() {
        let begun = CutEpoch::NONE.begin();
        assert!(begun.is_cutting() && begun > CutEpoch::NONE);
        assert!(!begun.end().is_cutting() && begun.end() > begun);
        assert_eq!(begun.end().end(), begun.end());
        assert!(begun.begin().is_cutting() && begun.begin() > begun.end());
        assert!(begun.end().begin().is_cutting() && begun.end().begin() > begun.end());
    }
}
