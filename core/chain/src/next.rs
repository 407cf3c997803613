//! Computes the next configuration of one chain.

use std::collections::BTreeSet;

use dfs_common::chain::COMPLETE_MEMBERS;
use dfs_common::planted::{self, Bug};
use dfs_common::{ChainInfo, ChainMember, Epoch, MemberState, Rest, StorageId};

use super::event::ChainEvent;
use super::members::{self, is_in_sync};

/// Applies a batch of events to the chain. `None` when nothing changes.
///
/// The events of a batch are concurrent, so they are applied in a fixed order. First come settled,
/// rest and resync reports, which describe the chain's present epoch. Then all members that went
/// away are taken down together, and finally those that are there at the end are brought up.
///
/// A change of `settled` or `rest` alone is not a new configuration and does not raise the epoch.
#[must_use]
pub fn next_chain(chain: &ChainInfo, events: &[ChainEvent]) -> Option<ChainInfo> {
    let mut updated = chain.clone();
    for event in events {
        match *event {
            ChainEvent::Settled { epoch } if epoch == chain.epoch => updated.settled = true,
            ChainEvent::Rest { epoch, rest } if epoch == chain.epoch => updated.rest = updated.rest.max(rest),
            _ => {}
        }
    }
    let reconfigured = reconfigure(&updated, events);
    reconfigured.or_else(|| (updated != *chain).then_some(updated))
}

/// What a batch says about the presence of nodes.
#[derive(Default)]
struct Presence {
    down: BTreeSet<StorageId>,
    /// Nodes that have lost what was in their memory.
    forgot: BTreeSet<StorageId>,
    /// Nodes whose disks were replaced.
    lost: Vec<StorageId>,
    abandoned: Vec<StorageId>,
    /// Nodes that are there at the end of the batch.
    up: Vec<StorageId>,
}

impl Presence {
    fn of(events: &[ChainEvent]) -> Self {
        let mut presence = Self::default();
        for &event in events {
            match event {
                ChainEvent::Down(node) => {
                    presence.down.insert(node);
                    presence.up.retain(|&other| other != node);
                }
                ChainEvent::Restarted(node) => {
                    presence.down.insert(node);
                    presence.forgot.insert(node);
                    presence.add(node);
                }
                ChainEvent::Up(node) => presence.add(node),
                ChainEvent::Lost(node) => {
                    presence.down.insert(node);
                    presence.forgot.insert(node);
                    presence.lost.push(node);
                    presence.add(node);
                }
                ChainEvent::Abandon(node) => presence.abandoned.push(node),
                ChainEvent::Resynced { .. }
                | ChainEvent::Join { .. }
                | ChainEvent::Leave { .. }
                | ChainEvent::Renew { .. }
                | ChainEvent::Rotate { .. }
                | ChainEvent::Rest { .. }
                | ChainEvent::Settled { .. } => {}
            }
        }
        presence
    }

    fn add(&mut self, node: StorageId) {
        if !self.up.contains(&node) {
            self.up.push(node);
        }
    }
}

/// The next configuration of a chain whose `settled` and `rest` are up to date.
fn reconfigure(chain: &ChainInfo, events: &[ChainEvent]) -> Option<ChainInfo> {
    let mut members = chain.members.clone();
    let mut complete: BTreeSet<StorageId> = chain.complete().collect();
    let alone = chain.serving().count() == 1;
    let mut changed = resync(chain, &mut members, events);
    if alone || (chain.id.is_shard() && chain.head().is_none()) {
        // A lone member acknowledges nothing at QUORUM, so a member that has everything it has is
        // complete too.
        complete.extend(serving(&members));
    }

    let Presence {
        down,
        forgot,
        lost,
        abandoned,
        mut up,
    } = Presence::of(events);
    changed |= take_down(&mut members, &down, &complete);
    for &node in &lost {
        if chain.id.is_shard() {
            forget_shard(&mut members, node);
        } else if !give_up(&mut members, node) {
            up.retain(|&other| other != node);
        }
    }
    // Whether acknowledged writes may be lost.
    let mut lossy = false;
    for &node in &abandoned {
        if chain.id.is_shard() {
            forget_shard(&mut members, node);
        } else {
            lossy |= members::abandon(&mut members, node);
        }
    }
    // If several last servers return, prefer one that has kept its memory. Among those, prefer the
    // one nearest to the head, because it has seen the most writes.
    up.sort_by_key(|node| {
        let place = members.iter().position(|member| member.node == *node);
        (forgot.contains(node), place)
    });
    let mut restored = false;
    for node in &up {
        if mark_up(&mut members, *node) {
            restored = true;
            lossy |= forgot.contains(node);
        }
    }
    if members::rotate(chain, &mut members, events) {
        // No mutation was in flight, so every member has everything.
        complete.extend(serving(&members));
        changed = true;
    }
    changed |= members::change(chain, &mut members, events, &complete);
    arrange(&mut members);

    changed |= members != chain.members;
    // The first member needs no check: it is complete, or a last server that has come back and
    // serves alone.
    let settled = serving(&members)
        .take(COMPLETE_MEMBERS)
        .skip(1)
        .all(|node| complete.contains(&node));
    let epoch = if planted::is(Bug::EpochNotRaised) {
        chain.epoch
    } else {
        chain.epoch.next()
    };
    for member in &mut members {
        if lost.contains(&member.node) && member.state != MemberState::LastServer {
            member.complete_until = Epoch(0);
        } else if complete.contains(&member.node) {
            member.complete_until = chain.epoch;
        }
    }
    let same_head = !restored && chain.head() == serving(&members).next();
    changed.then_some(ChainInfo {
        id: chain.id,
        epoch,
        settled,
        rest: Rest::default(),
        headed: if same_head { chain.headed } else { epoch },
        revived: if lossy { epoch } else { chain.revived },
        members,
    })
}

fn serving(members: &[ChainMember]) -> impl Iterator<Item = StorageId> + '_ {
    members
        .iter()
        .filter(|member| member.state == MemberState::Serving)
        .map(|member| member.node)
}

fn any(members: &[ChainMember], state: MemberState) -> bool {
    members.iter().any(|member| member.state == state)
}

fn resync(chain: &ChainInfo, members: &mut [ChainMember], events: &[ChainEvent]) -> bool {
    let mut changed = false;
    for &event in events {
        let ChainEvent::Resynced { node, epoch } = event else {
            continue;
        };
        if chain.id.is_shard() && epoch == chain.epoch && !any(members, MemberState::Serving) {
            changed |= rebuilt(members, node);
            continue;
        }
        let done = members.iter_mut().find(|member| {
            member.node == node
                && member.state == MemberState::Syncing
                && (epoch == chain.epoch || planted::is(Bug::StaleResyncAccepted))
        });
        if let Some(member) = done {
            member.state = MemberState::Serving;
            changed = true;
        }
    }
    changed
}

/// A waiting member of a shard chain has computed its shards from the rest of the set.
fn rebuilt(members: &mut [ChainMember], node: StorageId) -> bool {
    if !members
        .iter()
        .any(|it| it.node == node && it.state == MemberState::Waiting)
    {
        return false;
    }
    for member in members {
        if member.node == node {
            member.state = MemberState::Serving;
        } else if member.state == MemberState::LastServer {
            member.state = MemberState::Offline;
        }
    }
    true
}

/// No member inherits a shard that is gone, since it can be rebuilt.
fn forget_shard(members: &mut [ChainMember], node: StorageId) {
    for member in members {
        if member.node == node && member.state == MemberState::LastServer {
            *member = ChainMember::new(node, MemberState::Offline);
        }
    }
}

/// Takes down all members that went away in this batch. Returns whether one of them took part in
/// writes. The epoch must then rise, even if that member is back in the same state at the end of
/// the batch.
///
/// If a complete member stays, the chain continues, and the copies of those that went are stale.
/// Otherwise the complete members become its last servers. A member that is still there but may
/// lack acknowledged writes then waits for one of them, like a stale copy.
fn take_down(members: &mut [ChainMember], down: &BTreeSet<StorageId>, complete: &BTreeSet<StorageId>) -> bool {
    let goes_on = complete.iter().any(|node| !down.contains(node));
    let mut took_part = false;
    for member in members.iter_mut() {
        let away = down.contains(&member.node);
        member.state = match member.state {
            MemberState::Serving if !away && goes_on => MemberState::Serving,
            MemberState::Serving if !away => MemberState::Waiting,
            MemberState::Serving => {
                took_part = true;
                if !goes_on && complete.contains(&member.node) {
                    MemberState::LastServer
                } else {
                    MemberState::Offline
                }
            }
            state if !away => state,
            MemberState::Syncing => {
                took_part = true;
                MemberState::Offline
            }
            MemberState::Waiting | MemberState::Offline => MemberState::Offline,
            MemberState::LastServer => MemberState::LastServer,
        };
    }
    took_part
}

/// Handles a member whose disk was replaced, so its copy is gone. Returns `false` if that was the
/// last complete copy: the chain then keeps waiting for the old disk, and the member with the empty
/// one cannot bring it back. Otherwise all other members would be overwritten with nothing.
fn give_up(members: &mut [ChainMember], node: StorageId) -> bool {
    let others = members.iter().any(|member| member.node != node && is_in_sync(member));
    match members.iter_mut().find(|member| member.node == node) {
        Some(member) if member.state == MemberState::LastServer => {
            if others {
                member.state = MemberState::Offline;
            }
            others
        }
        _ => true,
    }
}

/// Brings up a member that is there. Returns whether it brought the chain back.
fn mark_up(members: &mut [ChainMember], node: StorageId) -> bool {
    let serving = any(members, MemberState::Serving);
    let Some(at) = members.iter().position(|member| member.node == node) else {
        return false;
    };
    match members[at].state {
        MemberState::LastServer if !serving => {
            members[at].state = MemberState::Serving;
            // From now on this member may acknowledge writes alone, so the other last servers are
            // no longer in sync. If they kept the right to bring the chain back, those writes could
            // be lost.
            for other in members
                .iter_mut()
                .filter(|other| other.state == MemberState::LastServer)
            {
                other.state = MemberState::Offline;
            }
            return true;
        }
        MemberState::Offline if !serving && planted::is(Bug::StaleServerServes) => {
            members[at].state = MemberState::Serving;
        }
        MemberState::LastServer | MemberState::Offline => members[at].state = MemberState::Waiting,
        MemberState::Serving | MemberState::Syncing | MemberState::Waiting => {}
    }
    false
}

/// Sorts the members by state, and lets one waiting member sync if another one serves.
fn arrange(members: &mut [ChainMember]) {
    let serving = any(members, MemberState::Serving);
    for member in members.iter_mut() {
        if member.state == MemberState::Syncing && !serving {
            member.state = MemberState::Waiting;
        }
    }
    members.sort_by_key(|member| rank(member.state));
    if serving && !any(members, MemberState::Syncing) {
        let next = members.iter_mut().find(|member| member.state == MemberState::Waiting);
        if let Some(member) = next {
            member.state = MemberState::Syncing;
        }
    }
    members.sort_by_key(|member| rank(member.state));
}

/// Order of the states: serving, syncing, all others. The sort is stable, so members of equal rank
/// keep their order, and a head stays head.
const fn rank(state: MemberState) -> u8 {
    match state {
        MemberState::Serving => 0,
        MemberState::Syncing => 1,
        MemberState::Waiting | MemberState::LastServer | MemberState::Offline => 2,
    }
}
