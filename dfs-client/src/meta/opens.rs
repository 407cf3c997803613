//! Which inodes this mount has open, and what to report about them to the leader. Pure.
//!
//! Invariant: after a confirmed report, the leader knows what was open when the report was made. If
//! the answer to a report is lost, the next report has the whole list.

#![deny(clippy::disallowed_types)]

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::InodeId;

/// Inodes that one mount may have open: the whole list must fit into one message.
pub(crate) const MAX_OPEN_INODES: usize = 100_000;

#[derive(Debug, Default)]
pub(crate) struct OpenSet {
    counts: BTreeMap<InodeId, u32>,
    changed: BTreeSet<InodeId>,
    reported: BTreeSet<InodeId>,
    /// What the report that is under way adds.
    unconfirmed: BTreeSet<InodeId>,
    /// Open inodes on which this mount may have no lease.
    unleased: BTreeSet<InodeId>,
    report: u64,
    whole: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenReport {
    pub(crate) all: bool,
    pub(crate) opened: Vec<InodeId>,
    pub(crate) closed: Vec<InodeId>,
    pub(crate) report: u64,
}

impl OpenSet {
    pub(crate) fn new() -> Self {
        Self {
            whole: true,
            ..Self::default()
        }
    }

    /// Returns `false` if too many inodes are open.
    pub(crate) fn open(&mut self, inode: InodeId) -> bool {
        if self.counts.len() >= MAX_OPEN_INODES && !self.counts.contains_key(&inode) {
            return false;
        }
        *self.counts.entry(inode).or_default() += 1;
        self.changed.insert(inode);
        true
    }

    pub(crate) fn close(&mut self, inode: InodeId) {
        if let Some(count) = self.counts.get_mut(&inode) {
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&inode);
                self.changed.insert(inode);
            }
        }
    }

    pub(crate) fn is_open(&self, inode: InodeId) -> bool {
        self.counts.contains_key(&inode)
    }

    pub(crate) fn count(&self, inode: InodeId) -> usize {
        self.counts.get(&inode).map_or(0, |&count| count as usize)
    }

    pub(crate) fn next_report(&mut self) -> OpenReport {
        self.report += 1;
        let changed = std::mem::take(&mut self.changed);
        if self.whole {
            self.reported = self.counts.keys().copied().collect();
            return OpenReport {
                all: true,
                opened: self.reported.iter().copied().collect(),
                closed: Vec::new(),
                report: self.report,
            };
        }
        let (mut opened, mut closed) = (Vec::new(), Vec::new());
        for inode in changed {
            if self.counts.contains_key(&inode) {
                if self.reported.insert(inode) {
                    opened.push(inode);
                }
            } else if self.reported.remove(&inode) {
                closed.push(inode);
            }
        }
        self.unconfirmed = opened.iter().copied().collect();
        OpenReport {
            all: false,
            opened,
            closed,
            report: self.report,
        }
    }

    /// The leader has accepted the last report.
    pub(crate) fn reported(&mut self) {
        self.whole = false;
        self.unconfirmed.clear();
    }

    /// Whether the inode is open, and the leader may not know that.
    pub(crate) fn is_unreported(&self, inode: InodeId) -> bool {
        self.is_open(inode) && (self.whole || !self.reported.contains(&inode) || self.unconfirmed.contains(&inode))
    }

    pub(crate) fn all(&self) -> Vec<InodeId> {
        self.counts.keys().copied().collect()
    }

    pub(crate) fn note_unleased(&mut self, inodes: &[InodeId]) {
        let open = inodes.iter().filter(|inode| self.counts.contains_key(inode));
        self.unleased.extend(open);
    }

    pub(crate) fn take_unleased(&mut self) -> BTreeSet<InodeId> {
        std::mem::take(&mut self.unleased)
    }

    /// The next report has to be the whole list: the leader asked for it, or did not answer the
    /// last report.
    pub(crate) const fn start_over(&mut self) {
        self.whole = true;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_leader_knows_what_is_open(steps in proptest::collection::vec((0_u8..4, 1_u64..6), 0..80)) {
            let mut set = OpenSet::new();
            let mut oracle: BTreeMap<u64, u32> = BTreeMap::new();
            let mut leader: Option<(BTreeSet<InodeId>, u64)> = None;
            for (kind, inode) in steps {
                let is_known = leader.as_ref().is_some_and(|(known, _)| known.contains(&InodeId(inode)));
                prop_assert!(is_known || set.is_unreported(InodeId(inode)) == oracle.contains_key(&inode));
                match kind {
                    0 => {
                        set.open(InodeId(inode));
                        *oracle.entry(inode).or_default() += 1;
                    }
                    1 => {
                        if let Some(count) = oracle.get_mut(&inode) {
                            set.close(InodeId(inode));
                            *count -= 1;
                            if *count == 0 {
                                oracle.remove(&inode);
                            }
                        }
                    }
                    2 => {
                        // The report was lost, or there is a new leader.
                        if inode % 2 == 0 {
                            leader = None;
                        }
                        set.next_report();
                        set.start_over();
                    }
                    _ => {
                        let report = set.next_report();
                        if report.all {
                            leader = Some((report.opened.into_iter().collect(), report.report));
                        } else if let Some((known, last)) = leader.as_mut().filter(|(_, last)| *last + 1 == report.report) {
                            known.extend(report.opened);
                            for inode in report.closed {
                                known.remove(&inode);
                            }
                            *last = report.report;
                        } else {
                            set.start_over();
                            continue;
                        }
                        set.reported();
                        let expected: BTreeSet<_> = oracle.keys().map(|&inode| InodeId(inode)).collect();
                        prop_assert_eq!(&leader.as_ref().unwrap().0, &expected);
                    }
                }
            }
        }
    }
}
