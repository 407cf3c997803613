//! Finds the followers that a commit has not needed. Pure.
//!
//! Such a *spare* follower gets its next entries a little later, in one message and with one sync.
//! It rests only while the others keep up, so a slow or dead follower delays a commit by two
//! [`REST`]s at most.

use std::collections::BTreeMap;
use std::time::Duration;

use super::types::LogId;

pub(crate) const REST: Duration = Duration::from_millis(5);
/// Rests in a row end well before the next heartbeat is due.
pub(crate) const RESTS_MAX: Duration = Duration::from_millis(40);

/// A longer message shares its cost well enough, and its receiver may be catching up.
const SHORT_MAX_ENTRIES: usize = 64;
const SHORT_MAX_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Spares {
    /// Followers that make a quorum with the leader.
    needed: usize,
    /// The last entry that each follower has acknowledged.
    matched: BTreeMap<u64, LogId>,
}

impl Spares {
    pub(crate) const fn new(members: usize) -> Self {
        Self {
            needed: members / 2,
            matched: BTreeMap::new(),
        }
    }

    /// Notes that a follower has stored so many entries and bytes, up to `last`. Returns whether it
    /// is spare.
    pub(crate) fn acknowledge(&mut self, follower: u64, last: LogId, (entries, bytes): (usize, usize)) -> bool {
        self.matched.insert(follower, last);
        self.has_quorum_without(follower, last) && entries <= SHORT_MAX_ENTRIES && bytes <= SHORT_MAX_BYTES
    }

    pub(crate) fn has_quorum_without(&self, follower: u64, entry: LogId) -> bool {
        let others = self
            .matched
            .iter()
            .filter(|&(&other, &matched)| other != follower && matched >= entry);
        others.count() >= self.needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64) -> LogId {
        LogId::new(openraft::CommittedLeaderId::new(1, 1), index)
    }

    #[test]
    fn only_followers_that_answer_after_the_quorum_are_spare() {
        for (members, needed) in [(2, 1), (3, 1), (4, 2), (5, 2)] {
            let mut spares = Spares::new(members);
            let mut followers: Vec<u64> = (2..=members as u64).collect();
            for index in 1..10 {
                for (place, &follower) in followers.iter().enumerate() {
                    assert_eq!(spares.acknowledge(follower, entry(index), (1, 100)), place >= needed);
                }
                followers.rotate_left(1);
            }
        }
    }

    #[test]
    fn a_follower_that_catches_up_does_not_rest() {
        let mut spares = Spares::new(3);
        spares.acknowledge(2, entry(10_000), (1, 100));
        assert!(!spares.acknowledge(3, entry(256), (256, 10_000)));
        assert!(!spares.acknowledge(3, entry(259), (3, 300_000)));
    }

    #[test]
    fn a_spare_is_needed_when_the_other_follower_falls_behind() {
        let mut spares = Spares::new(3);
        spares.acknowledge(2, entry(7), (1, 100));
        spares.acknowledge(3, entry(5), (1, 100));
        assert!(spares.has_quorum_without(3, entry(7)));
        assert!(!spares.has_quorum_without(3, entry(8)));
        assert!(!spares.has_quorum_without(2, entry(7)));
    }
}
