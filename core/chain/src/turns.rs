//! Passes the turn to sync on to the next member.

use dfs_common::{ChainInfo, MemberState};

use crate::event::ChainEvent;
use crate::next::next_chain;

/// The chain after its syncing member has gone away, and has come back behind all others.
pub(crate) fn give_way(chain: &ChainInfo) -> Option<ChainInfo> {
    let node = chain.members.iter().find(|it| it.state == MemberState::Syncing)?.node;
    let mut without = next_chain(chain, &[ChainEvent::Down(node)])?;
    let at = without.members.iter().position(|member| member.node == node)?;
    without.members[at..].rotate_left(1);
    next_chain(&without, &[ChainEvent::Up(node)])
}

#[cfg(test)]
mod tests {
    use MemberState::{Serving, Syncing, Waiting};
    use dfs_common::{RoutingTable, StorageId};

    use super::*;
    use crate::{ClusterEvent, apply};

    #[test]
    fn every_member_gets_its_turn_and_a_finished_resync_is_not_given_up() {
        let before = crate::tests::chain(&[(1, Serving), (2, Syncing), (3, Waiting), (4, Waiting)]);
        let (mut routing, chain, mut epoch) = (RoutingTable::default(), before.id, before.epoch);
        routing.chains.insert(chain, before.clone());
        for next in [3, 4, 2] {
            assert!(apply(&mut routing, &[ClusterEvent::GiveWay { chain, epoch }]));
            assert!(!apply(&mut routing, &[ClusterEvent::GiveWay { chain, epoch }]));
            let after = &routing.chains[&chain];
            let states: Vec<_> = after.members.iter().map(|it| it.state).collect();
            assert_eq!(states, [Serving, Syncing, Waiting, Waiting]);
            assert_eq!(after.members[1].node, StorageId(next));
            assert_eq!((after.head(), after.headed), (before.head(), before.headed));
            epoch = after.epoch;
        }
        let node = StorageId(2);
        let both = [
            ClusterEvent::GiveWay { chain, epoch },
            ClusterEvent::Resynced { chain, epoch, node },
        ];
        apply(&mut routing, &both);
        assert_eq!(routing.chains[&chain].state_of(node), Some(Serving));
        assert_eq!(routing.chains[&chain].state_of(StorageId(3)), Some(Syncing));
    }
}
