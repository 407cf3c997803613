//! Joining and leaving a chain: one member at a time, and never so that data is on fewer nodes than
//! it should be.
//!
//! A change applies to one configuration (its epoch) and is ignored in any other. A serving member
//! that leaves has already stopped serving in that configuration (see `service/leader/moves.rs` in
//! dfs-meta), so it cannot answer a read with data older than what the others acknowledge.

use std::collections::BTreeSet;

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainId, ChainInfo, ChainMember, MemberState, StorageId};

use super::event::ChainEvent;

/// Most members of a chain while members are being exchanged.
pub(super) const MAX_MEMBERS: usize = REPLICATION_TARGET + 2;

/// Applies the joins and leaves in `events`. Returns whether the configuration changed.
pub(super) fn change(
    chain: &ChainInfo,
    members: &mut Vec<ChainMember>,
    events: &[ChainEvent],
    complete: &BTreeSet<StorageId>,
) -> bool {
    let mut changed = false;
    for event in events {
        match *event {
            ChainEvent::Leave { node, epoch }
                if epoch == chain.epoch && may_leave((chain.id, members), node, complete) =>
            {
                members.retain(|member| member.node != node);
                changed = true;
            }
            ChainEvent::Join { node, epoch }
                if epoch == chain.epoch
                    && members.len() < MAX_MEMBERS
                    && members.iter().all(|member| member.node != node) =>
            {
                members.push(ChainMember::new(node, MemberState::Waiting));
                changed = true;
            }
            ChainEvent::Renew { epoch } if epoch == chain.epoch => changed = true,
            _ => {}
        }
    }
    changed
}

/// Makes the head the tail, if `events` request it and all members serve.
pub(super) fn rotate(chain: &ChainInfo, members: &mut [ChainMember], events: &[ChainEvent]) -> bool {
    let asked = events.contains(&ChainEvent::Rotate { epoch: chain.epoch });
    let everybody = members.iter().all(|member| member.state == MemberState::Serving);
    let may = asked && everybody && chain.settled && chain.members == members;
    if may {
        members.rotate_left(1);
    }
    may
}

/// Whether a member may leave: enough others must serve, and the first of them must have everything
/// acknowledged at QUORUM. A shard chain may always lose a surplus member that is not in sync.
pub(super) fn may_leave(
    (chain, members): (ChainId, &[ChainMember]),
    node: StorageId,
    complete: &BTreeSet<StorageId>,
) -> bool {
    if chain.is_shard() && members.len() > 1 && members.iter().any(|it| it.node == node && !is_in_sync(it)) {
        return true;
    }
    let others = members
        .iter()
        .filter(|member| member.node != node && member.state == MemberState::Serving);
    members.iter().any(|member| member.node == node)
        && others.clone().count() >= chain.copies()
        && others.clone().next().is_some_and(|head| complete.contains(&head.node))
}

pub(crate) fn is_in_sync(member: &ChainMember) -> bool {
    matches!(member.state, MemberState::Serving | MemberState::LastServer)
}

/// Gives up this node's copy for good, although it is complete. If there is another complete copy,
/// nothing else changes. Otherwise the member that was complete most recently gets the right to
/// bring the chain back with the data it has. Its position in the chain does not matter: a member
/// that has begun to sync stands before one that left after it.
///
/// The copy that was given up counts as never complete, and the node moves behind the members that
/// may still inherit. So if the next one is given up as well, another member inherits.
///
/// Returns whether the right has passed to a member that may lack acknowledged writes.
pub(super) fn abandon(members: &mut Vec<ChainMember>, node: StorageId) -> bool {
    let at = members
        .iter()
        .position(|member| member.node == node && member.state == MemberState::LastServer);
    let Some(at) = at else {
        return false;
    };
    let given_up = ChainMember::new(node, MemberState::Offline);
    members[at] = given_up;
    if members.iter().any(is_in_sync) {
        members.remove(at);
        members.push(given_up);
        return false;
    }
    // Among equals, prefer a member that is there, then the first one, which was nearer to the
    // head.
    let others = members.iter_mut().filter(|member| member.node != node);
    let heir = others
        .rev()
        .max_by_key(|member| (member.complete_until, member.state == MemberState::Waiting));
    if let Some(heir) = heir {
        heir.state = MemberState::LastServer;
    }
    true
}
