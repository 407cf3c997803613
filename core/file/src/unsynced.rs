//! Chains with writes of one file that no sync covers yet.
//!
//! Numbers come from one counter of the mount and rise with every write that is sent and every
//! acknowledgement.
//!
//! Invariant: a chain is recorded here from before a write without the sync flag is sent until a
//! sync that began after its acknowledgement has finished. The record has the first epoch and the
//! lowest level of the acknowledgements. If all members that had the writes were lost since, the
//! chain refuses the sync instead of making durable what it has left.

use std::collections::BTreeMap;

use dfs_common::{ChainId, Epoch, Level};

/// The unsynced writes of this file on one chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnsyncedWrites {
    /// Number of the last write sent or acknowledged.
    number: u64,
    /// First and last epoch of the acknowledgements. `None` if there were none.
    acknowledged: Option<(Epoch, Epoch)>,
    lowest: Level,
    /// Number of the newest write that cannot be sent again.
    gap: Option<u64>,
}

impl UnsyncedWrites {
    /// A sync that begins now covers everything up to this number.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Whether a sync has nothing to guarantee, because every loss has been reported.
    pub const fn is_loss_reported(&self) -> bool {
        self.acknowledged.is_none()
    }

    /// What a sync guarantees: the first epoch and the lowest level of the acknowledgements that it
    /// covers.
    pub fn since(&self) -> (Epoch, Level) {
        let first = self.acknowledged.map_or(Epoch(u64::MAX), |(first, _)| first);
        (first, self.lowest)
    }
}

/// The last syncs of the whole mount that succeeded on one chain. Each makes everything durable up
/// to a number, if it was acknowledged in some epoch or later. A loss is reported once, and later
/// syncs guarantee less.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable(Vec<UnsyncedWrites>);

/// Most syncs that are remembered. What only a forgotten one covers is synced once more.
const MAX_DURABLE: usize = 8;

impl Durable {
    /// A sync that began when there was no more than `writes` has succeeded.
    pub fn add(&mut self, writes: &UnsyncedWrites) {
        let covers_more = |other: &UnsyncedWrites| other.number > writes.number || other.since().0 < writes.since().0;
        self.0.retain(covers_more);
        self.0.push(*writes);
        if self.0.len() > MAX_DURABLE {
            self.0.remove(0);
        }
    }

    /// Whether all of `needed` is durable. If only part of it is, its first epoch rises.
    fn covers(&self, needed: &mut UnsyncedWrites) -> bool {
        for synced in &self.0 {
            if needed.since().0 < synced.since().0 {
                continue;
            }
            if needed.number <= synced.number {
                return true;
            }
            if let (Some((first, last)), Some((_, covered))) = (&mut needed.acknowledged, synced.acknowledged) {
                // Later writes were acknowledged by a chain that had already reached this epoch.
                *first = covered.min(*last).max(*first);
            }
        }
        false
    }
}

#[derive(Debug, Default)]
pub struct Unsynced {
    chains: BTreeMap<ChainId, UnsyncedWrites>,
}

impl Unsynced {
    fn touch(&mut self, chain: ChainId, number: u64) -> &mut UnsyncedWrites {
        let writes = self.chains.entry(chain).or_insert(UnsyncedWrites {
            number: 0,
            acknowledged: None,
            lowest: Level::All,
            gap: None,
        });
        writes.number = writes.number.max(number);
        writes
    }

    /// An emptied map keeps a node of 700 bytes, and a mount remembers many closed files.
    fn remove(&mut self, chain: ChainId) {
        self.chains.remove(&chain);
        if self.chains.is_empty() {
            self.chains = BTreeMap::new();
        }
    }

    /// A write is about to be sent.
    pub fn starts(&mut self, chain: ChainId, number: u64) {
        self.touch(chain, number);
    }

    /// The write was acknowledged in this epoch or a later one.
    pub fn acknowledged(&mut self, chain: ChainId, number: u64, (epoch, level): (Epoch, Level)) {
        let writes = self.touch(chain, number);
        let (first, last) = writes.acknowledged.unwrap_or((epoch, epoch));
        writes.acknowledged = Some((first.min(epoch), last.max(epoch)));
        writes.lowest = writes.lowest.min(level);
    }

    /// The write of this number was acknowledged and cannot be sent again.
    pub fn gap(&mut self, chain: ChainId, number: u64) {
        if let Some(writes) = self.chains.get_mut(&chain) {
            writes.gap = writes.gap.max(Some(number));
        }
    }

    /// Whether some writes on the chain cannot be sent again.
    pub fn has_gaps(&self, chain: ChainId) -> bool {
        self.chains.get(&chain).is_some_and(|writes| writes.gap.is_some())
    }

    pub fn contains(&self, chain: ChainId) -> bool {
        self.chains.contains_key(&chain)
    }

    /// The chain has lost some of the writes, which is being reported now. A later sync guarantees
    /// only what is acknowledged from here on.
    pub fn loss_reported(&mut self, chain: ChainId) {
        if let Some(writes) = self.chains.get_mut(&chain) {
            writes.acknowledged = None;
            writes.lowest = Level::All;
            writes.gap = None;
        }
    }

    pub fn on(&self, chain: ChainId) -> Option<UnsyncedWrites> {
        self.chains.get(&chain).copied()
    }

    /// Everything that is unsynced now. After syncing it, call [`Unsynced::synced`].
    pub fn all(&self) -> Vec<(ChainId, UnsyncedWrites)> {
        self.chains.iter().map(|(&chain, &writes)| (chain, writes)).collect()
    }

    /// A sync that began when there was no more than `writes` has succeeded, or has found a loss,
    /// which is reported once.
    pub fn synced(&mut self, chain: ChainId, writes: &UnsyncedWrites) {
        let Some(now) = self.chains.get_mut(&chain) else {
            return;
        };
        if now.number == writes.number {
            self.remove(chain);
            return;
        }
        now.gap = now.gap.filter(|&gap| gap > writes.number);
        if let (Some((first, last)), Some((_, covered))) = (&mut now.acknowledged, writes.acknowledged) {
            // Later writes were acknowledged by a chain that had already reached this epoch.
            *first = covered.min(*last);
        }
    }

    /// Drops chains on which syncs of the whole mount have made everything durable. Returns those
    /// chains, and up to which number each was covered.
    pub fn drop_durable(&mut self, durable: impl Fn(ChainId) -> Durable) -> Vec<(ChainId, u64)> {
        let mut done = Vec::new();
        for (&chain, writes) in &mut self.chains {
            if durable(chain).covers(writes) {
                done.push((chain, writes.number));
            }
        }
        for (chain, _) in &done {
            self.remove(*chain);
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHAIN: ChainId = ChainId(3);

    #[test]
    fn a_write_acknowledged_during_a_sync_is_not_covered_by_it() {
        let mut unsynced = Unsynced::default();
        let mut numbers = 0..;
        let mut next = || numbers.next().expect("without end");
        unsynced.starts(CHAIN, next());
        unsynced.acknowledged(CHAIN, next(), (Epoch(4), Level::Quorum));
        unsynced.starts(CHAIN, next());
        let (_, writes) = unsynced.all()[0];
        assert_eq!(writes.since(), (Epoch(4), Level::Quorum));
        unsynced.acknowledged(CHAIN, next(), (Epoch(7), Level::One));
        unsynced.synced(CHAIN, &writes);
        let (_, writes) = unsynced.all()[0];
        assert_eq!(writes.since(), (Epoch(4), Level::One));
        unsynced.synced(CHAIN, &writes);
        assert!(!unsynced.contains(CHAIN));
    }

    #[test]
    fn what_a_sync_of_the_mount_covers_is_dropped() {
        let mut unsynced = Unsynced::default();
        unsynced.starts(CHAIN, 1);
        unsynced.acknowledged(CHAIN, 4, (Epoch(4), Level::Quorum));
        let writes = |number, epoch| {
            let mut of_mount = Unsynced::default();
            of_mount.acknowledged(CHAIN, number, (Epoch(epoch), Level::Quorum));
            of_mount.all()[0].1
        };
        let mut durable = Durable::default();
        for too_little in [writes(3, 4), writes(9, 5)] {
            durable.add(&too_little);
            assert!(unsynced.drop_durable(|_| durable.clone()).is_empty(), "{too_little:?}");
        }
        durable.add(&writes(8, 4));
        durable.add(&writes(12, 7));
        assert_eq!(unsynced.drop_durable(|_| durable.clone()), [(CHAIN, 4)]);
        assert!(!unsynced.contains(CHAIN));
    }

    #[test]
    fn a_write_that_is_sent_before_a_sync_and_arrives_after_it_stays_unsynced() {
        let mut unsynced = Unsynced::default();
        let mut numbers = 0..;
        let mut next = || numbers.next().expect("without end");
        unsynced.starts(CHAIN, next());
        let (_, writes) = unsynced.all()[0];
        unsynced.synced(CHAIN, &writes);
        unsynced.acknowledged(CHAIN, next(), (Epoch(9), Level::Quorum));
        assert!(unsynced.contains(CHAIN));
        assert_eq!(unsynced.all()[0].1.since(), (Epoch(9), Level::Quorum));
    }
}
