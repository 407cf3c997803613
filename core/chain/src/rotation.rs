//! Spreads the work of heads over the members of chains.

use std::collections::BTreeMap;

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, Duty, MemberState, NodeInfo, RoutingTable, StorageId};

use super::event::Move;

/// A rotation pays if the head heads two chains more than another member, counted from their
/// shares.
const WORTH: isize = 2 * REPLICATION_TARGET.cast_signed();

/// Plans the rotation of a resting chain whose head is also the head of more chains than another
/// member, if one or two rotations would even that out. No other change may be in progress. This is
/// needed because a node that was away comes back as a tail: after all nodes have been restarted
/// one by one, all chains would have the same head.
#[must_use]
pub fn plan_rotation(routing: &RoutingTable) -> Option<Move> {
    let ready = |info: &NodeInfo| info.alive && info.duty == Duty::Active;
    if !routing.nodes.values().all(ready) {
        return None;
    }
    // Three times the chains that a node heads, less those that it is in.
    let mut heads: BTreeMap<StorageId, isize> = BTreeMap::new();
    for chain in routing.replicated() {
        if chain.members.iter().any(|member| member.state != MemberState::Serving) {
            return None;
        }
        *heads.entry(chain.head()?).or_default() += REPLICATION_TARGET.cast_signed();
        for member in &chain.members {
            *heads.entry(member.node).or_default() -= 1;
        }
    }
    let count = |node: StorageId| heads.get(&node).copied().unwrap_or(0);
    let resting = || routing.replicated().filter(|chain| chain.rest.is_resting());
    let next_has_fewer = |chain: &&ChainInfo| {
        let mut serving = chain.serving();
        matches!((serving.next(), serving.next()), (Some(head), Some(next)) if count(head) >= count(next) + WORTH)
    };
    let another_has_fewer = |chain: &&ChainInfo| {
        let head = chain.head().map_or(0, count);
        chain.serving().any(|member| head >= count(member) + WORTH)
    };
    let chain = resting()
        .find(next_has_fewer)
        .or_else(|| resting().find(another_has_fewer))?;
    Some(Move::Rotate {
        chain: chain.id,
        epoch: chain.epoch,
    })
}
