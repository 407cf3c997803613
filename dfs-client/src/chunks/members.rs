//! Which members of a chain can answer a request now. Pure.

#![deny(clippy::disallowed_types)]

use std::cmp::Reverse;
use std::net::SocketAddr;

use dfs_common::chain::RoutingTable;
use dfs_common::wire::Lane;
use dfs_common::{ChainId, Epoch, InodeId, Level, Location, Result, StorageId};
use tokio::time::Instant;

use super::reason::Reason;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Head,
    /// For reads: any member that may answer at the level and is not to be avoided. `turn` spreads
    /// the load.
    Reader {
        turn: usize,
    },
    /// For a read that confirms another.
    Member(StorageId),
}

/// What a request needs besides its content.
pub(super) struct Ask<'a> {
    pub(super) inode: InodeId,
    pub(super) chain: ChainId,
    pub(super) level: Level,
    pub(super) target: Target,
    pub(super) lane: Lane,
    pub(super) deadline: Instant,
    pub(super) avoid: &'a [StorageId],
    pub(super) what: &'a (dyn Fn() -> String + Sync),
}

/// A short request that only the head answers.
pub(super) const fn of_head(
    (chain, inode): (ChainId, InodeId),
    deadline: Instant,
    what: &(dyn Fn() -> String + Sync),
) -> Ask<'_> {
    Ask {
        inode,
        chain,
        level: Level::One,
        target: Target::Head,
        lane: Lane::Control,
        deadline,
        avoid: &[],
        what,
    }
}

pub(super) type Member = (StorageId, SocketAddr);

/// The members to ask according to this table, best first, and the epoch; or why none can answer
/// now.
pub(super) fn members(table: &RoutingTable, ask: &Ask<'_>) -> Result<(Epoch, Vec<Member>)> {
    let chain = table.chain(ask.chain).ok_or(Reason::NoChain {
        chain: ask.chain,
        version: table.version,
    })?;
    let needed = match ask.target {
        Target::Head => ask.chain.min_in_sync(ask.level),
        Target::Reader { .. } | Target::Member(_) => ask.chain.min_for_read(ask.level),
    };
    let serving = chain.serving().count();
    if serving < needed {
        return Err(Reason::NotInSync {
            chain: chain.id,
            serving,
            members: chain.members.len(),
            level: ask.level,
            needed,
        }
        .into());
    }
    let count = match (ask.target, ask.level) {
        (Target::Head, _) | (Target::Reader { .. }, Level::All) => 1,
        (Target::Reader { .. }, Level::Quorum) => chain.quorum_readers().count(),
        (Target::Reader { .. }, Level::One) | (Target::Member(_), _) => serving,
    };
    let able: Vec<Member> = chain
        .serving()
        .take(count)
        .filter_map(|node| table.address(node).map(|address| (node, address)))
        .collect();
    match ask.target {
        Target::Head => Ok((chain.epoch, able)),
        Target::Member(node) => Ok((
            chain.epoch,
            able.into_iter().filter(|member| member.0 == node).collect(),
        )),
        Target::Reader { turn } => {
            let count = able.len().max(1);
            let mut order: Vec<_> = (0..able.len()).map(|i| able[(i + turn) % count]).collect();
            if order.len() > ask.avoid.len() {
                order.retain(|member| !ask.avoid.contains(&member.0));
            }
            Ok((chain.epoch, order))
        }
    }
}

/// Puts members in the same machine first, then those in the same rack, then those in the same
/// site. Unless it is told, a client stands where a server of its machine does.
pub(super) fn prefer_near(table: &RoutingTable, own: &Location, order: &mut [Member]) {
    let is_told = own.rack.is_some() || own.site.is_some();
    let beside = || table.locations.values().find(|other| other.machine == own.machine);
    let Some(domains) = is_told.then_some(own).or_else(beside) else {
        return;
    };
    order.sort_by_key(|&(node, _)| {
        let other = table.locations.get(&node.into());
        Reverse(other.map(|other| {
            let is_in_site = other.site == domains.site || domains.site.is_none();
            (
                is_in_site && domains.site.is_some(),
                is_in_site && domains.rack.is_some() && other.rack == domains.rack,
                is_in_site && other.machine == own.machine,
            )
        }))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_member_is_asked_first() {
        let at = |machine: &str, rack: &str, site: &str| Location {
            machine: machine.into(),
            rack: Some(rack.to_owned()).filter(|it| !it.is_empty()),
            site: Some(site.to_owned()).filter(|it| !it.is_empty()),
            host: None,
        };
        let mut table = RoutingTable::default();
        let places = [at("a", "r1", "east"), at("b", "r1", "west"), at("c", "r2", "west")];
        table.locations.extend((1..).map(|id| StorageId(id).into()).zip(places));
        let order = |own: Location| {
            let mut order = [1, 2, 3].map(|id| (StorageId(id), SocketAddr::from(([127, 0, 0, 1], 1))));
            prefer_near(&table, &own, &mut order);
            order.map(|(node, _)| node.0)
        };
        assert_eq!(order(at("c", "", "")), [3, 2, 1]);
        assert_eq!(order(at("x", "r1", "west")), [2, 3, 1]);
        assert_eq!(order(at("x", "", "")), [1, 2, 3]);
    }
}
