//! Whose turn it is to sync. Only one member of a chain syncs at a time, and a full one may never
//! finish. A member behind it would then wait for ever, and the chain might lack its quorum.
//!
//! A turn only ever goes to a node with more room, so two nodes do not interrupt each other.

use std::collections::BTreeMap;

use dfs_chain::ClusterEvent;
use dfs_common::units::is_full;
use dfs_common::wire::meta::ResyncProgress;
use dfs_common::{ChainId, Epoch, MemberState, RoutingTable, StorageId};

use super::super::clock::Moment;

/// A full node with little to copy finishes within this time.
const STUCK_MS: u64 = 5_000;

/// A store cannot reclaim its last few percent, so copies may fail before it reports to be full.
const TIGHT_PERCENT: u64 = 90;

/// Servers of an earlier protocol cannot read [`ClusterEvent::GiveWay`].
const FIRST_PROTOCOL: u32 = 37;

#[derive(Debug, Default)]
pub(in crate::service) struct Turns {
    /// Since when a resync that is in the way has had this number of chunks done.
    since: BTreeMap<(ChainId, Epoch, u64), Moment>,
}

impl Turns {
    /// `disks` has the total and the used bytes of each node.
    pub(in crate::service) fn events<'a>(
        &mut self,
        (now, protocol): (Moment, u32),
        routing: &RoutingTable,
        disks: &BTreeMap<StorageId, (u64, u64)>,
        resyncs: impl Iterator<Item = &'a ResyncProgress>,
    ) -> Vec<ClusterEvent> {
        let room = |node| disks.get(&node).map(|&(total, used)| total.saturating_sub(used));
        let is_tight = |&(total, used): &(u64, u64)| is_full(total, used) || used >= total / 100 * TIGHT_PERCENT;
        let is_in_the_way = |resync: &&ResyncProgress| {
            let chain = routing.chain(resync.chain).filter(|chain| chain.epoch == resync.epoch);
            let mut members = chain.into_iter().flat_map(|chain| &chain.members);
            disks.get(&resync.to).is_some_and(is_tight)
                && members.any(|it| it.state == MemberState::Waiting && room(it.node) > room(resync.to))
        };
        let (before, mut events) = (std::mem::take(&mut self.since), Vec::new());
        for resync in resyncs.filter(is_in_the_way) {
            let key @ (chain, epoch, _) = (resync.chain, resync.epoch, resync.chunks_done);
            let since = before.get(&key).copied().unwrap_or(now);
            self.since.insert(key, since);
            if now.since(since) >= STUCK_MS && protocol >= FIRST_PROTOCOL {
                events.push(ClusterEvent::GiveWay { chain, epoch });
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{Incarnation, StoreId};

    use super::*;

    /// Node 2 syncs and node 3 waits. Returns the node that syncs a minute later.
    fn syncing_later(protocol: u32, percent_used: [u64; 2], chunks_a_second: u64) -> u32 {
        let mut routing = RoutingTable::default();
        for (node, incarnation) in [(1, 1), (2, 1), (3, 1), (2, 2), (3, 2)] {
            let up = ClusterEvent::NodeUp {
                node: StorageId(node),
                incarnation: Incarnation(incarnation),
                store: StoreId::default(),
                address: ([127, 0, 0, 1], 1_000).into(),
            };
            dfs_chain::apply(&mut routing, &[up]);
            dfs_chain::settle_all(&mut routing);
        }
        let disks = percent_used.map(|percent| (100 << 34, percent << 34));
        let disks = [StorageId(2), StorageId(3)].into_iter().zip(disks).collect();
        let (mut turns, mut changes, mut to) = (Turns::default(), 0, StorageId(0));
        for second in 0..60 {
            let chain = routing.chains.values().next().unwrap();
            to = chain.members[1].node;
            assert_eq!(chain.state_of(to), Some(MemberState::Syncing));
            let resync = ResyncProgress {
                chain: chain.id,
                epoch: chain.epoch,
                to,
                chunks_done: second * chunks_a_second,
                chunks_total: 100,
                bytes_done: 0,
                bytes_total: 0,
            };
            let now = Moment::from_ms(second * 1_000);
            let events = turns.events((now, protocol), &routing, &disks, [&resync].into_iter());
            changes += u32::from(dfs_chain::apply(&mut routing, &events));
        }
        assert!(changes <= 1, "{changes}");
        to.0
    }

    #[test]
    fn only_a_stuck_node_that_lacks_room_gives_way_and_only_after_finalizing() {
        assert_eq!(syncing_later(37, [100, 10], 0), 3);
        assert_eq!(syncing_later(37, [96, 93], 0), 3);
        assert_eq!(syncing_later(37, [96, 97], 0), 2);
        assert_eq!(syncing_later(37, [100, 10], 1), 2);
        assert_eq!(syncing_later(37, [80, 10], 0), 2);
        assert_eq!(syncing_later(36, [100, 10], 0), 2);
    }
}
