//! Whether the cluster can spare servers, for a restart or for good.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dfs_chain::{DomainKind, Domains};
use dfs_common::erasure::DATA_SHARDS;
use dfs_common::level::{REPLICATION_TARGET, majority};
use dfs_common::timing::Link;
use dfs_common::units::{fillable_bytes, readable_size};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{Duty, Level, MetaId, NodeName, Role, StorageId};

/// A follower that lacks more entries would delay commands if the group depended on it.
const ENTRIES_BEHIND_MAX: u64 = 1_000;

/// How a status lists a link that carries nothing, among the slow ones.
#[must_use]
pub const fn broken_link(peer: NodeName) -> Link {
    Link {
        peer,
        round_trip_ms: u32::MAX,
    }
}

/// Servers that cannot be counted on in an election without these others: one end of each broken
/// link that remains.
#[must_use]
pub fn cut_off(status: &ClusterStatus, without: &BTreeSet<NodeName>) -> BTreeSet<NodeName> {
    let broken = status
        .slow_links
        .iter()
        .filter(|(_, link)| *link == broken_link(link.peer));
    let remaining = broken.filter(|(from, link)| !without.contains(from) && !without.contains(&link.peer));
    remaining.map(|(from, link)| link.peer.max(*from)).collect()
}

/// Why calls would wait or fail without this server. `None`: it can be restarted.
#[must_use]
pub fn needed_for(status: &ClusterStatus, server: NodeName) -> Option<String> {
    if server.role == Role::Storage {
        let is_it = |node| NodeName::from(node) == server;
        let routing = &status.routing;
        // The table does not show yet what has become of that node's copies.
        let unknown = status
            .unheard
            .iter()
            .find(|it| it.role == Role::Storage && **it != server);
        if let Some(other) = unknown
            && routing.chains.values().any(|chain| chain.serving().any(is_it))
        {
            return Some(format!("{other} has not reported since an election or its restart"));
        }
        let is_alone = |chain: &&dfs_common::ChainInfo| chain.serving().any(is_it) && chain.serving().count() == 1;
        let mut sets = routing
            .shard_chains()
            .filter(is_alone)
            .filter_map(|chain| Some(chain.id.shard()?.0));
        if let Some(set) = sets.find(|set| set.serving(routing) <= DATA_SHARDS) {
            return Some(format!(
                "the erasure set of chain {} would have fewer than four shards",
                set.chain(0)
            ));
        }
        let mut chains = routing.replicated();
        let short = chains.find(|chain| chain.serving().any(is_it) && chain.serving().count() <= 2)?;
        return Some(format!("chain {} would have fewer than two replicas in sync", short.id));
    }
    let group = group(status, server.role);
    if !group.contains(&(server, true)) && !status.unheard.contains(&server) {
        return None;
    }
    if let Some(other) = cut_off(status, &[server].into())
        .iter()
        .find(|it| it.role == server.role)
    {
        return Some(format!("{other} is cut off from another server of its group"));
    }
    match group.iter().find(|(_, is_well)| !is_well) {
        Some((other, _)) => Some(format!("{other} is down or catching up")),
        None => (group.len() < 3).then(|| "its group would have no majority".into()),
    }
}

/// Each server of this role, with whether it is up to date.
fn group(status: &ClusterStatus, role: Role) -> Vec<(NodeName, bool)> {
    if role == Role::Meta {
        let servers = status.meta.iter().map(|(&id, it)| {
            let is_near = |index: u64| index.saturating_add(ENTRIES_BEHIND_MAX) >= status.log_index;
            let is_current = status.byzantine || status.leader == Some(id) || it.matched_log_index.is_some_and(is_near);
            (id.into(), it.alive && is_current)
        });
        return servers.collect();
    }
    let reports = || {
        status
            .key_servers
            .iter()
            .filter_map(|(name, it)| Some((*name, it.as_ref()?)))
    };
    let is_well = |id: MetaId| {
        let mut own = reports().filter(|(name, _)| name.number == id.0);
        own.any(|(_, it)| it.log_index.is_some() && !it.is_behind && it.wrapper_fault.is_none())
            && !reports().any(|(_, it)| it.unreached.contains(&id))
    };
    let servers = status.key_addresses.keys();
    servers
        .map(|&id| (NodeName::new(Role::Keys, id.0), is_well(id)))
        .collect()
}

/// What stops without some servers, even if all others are well. So waiting does not help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Majority(Role),
    /// The same in a group of one or two, which no other placement helps.
    SmallGroup(Role),
    /// So many chains take no writes.
    Chains(usize),
}

impl Loss {
    #[must_use]
    pub fn of_groups(status: &ClusterStatus, servers: &BTreeSet<NodeName>) -> Option<Self> {
        let lacks_majority = |&role: &Role| {
            let all = group(status, role);
            let left = all.iter().filter(|(name, _)| !servers.contains(name)).count();
            left < all.len() && left < majority(all.len())
        };
        [Role::Meta, Role::Keys]
            .into_iter()
            .find(lacks_majority)
            .map(|role| match group(status, role).len() {
                3.. => Self::Majority(role),
                _ => Self::SmallGroup(role),
            })
    }

    #[must_use]
    pub fn of_chains(status: &ClusterStatus, servers: &BTreeSet<NodeName>) -> Option<Self> {
        let short = status.routing.replicated().filter(|chain| {
            let left = chain.members.iter().filter(|it| !servers.contains(&it.node.into()));
            left.count() < Level::Quorum.min_in_sync()
        });
        Some(short.count()).filter(|&count| count > 0).map(Self::Chains)
    }

    /// What to do if those are the servers of one machine.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Majority(_) => {
                "let another machine take one of them: dfs machine add, then dfs join TOKEN --disk DIR on a new \
                 machine, or dfs join TOKEN --no-disk on one that has only disks"
            }
            Self::SmallGroup(_) => {
                "a group cannot grow: move the files to a cluster of three machines; see: dfs bootstrap --help"
            }
            Self::Chains(_) => "give three machines disks: dfs machine add, then dfs join TOKEN --disk DIR",
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Majority(Role::Meta) | Self::SmallGroup(Role::Meta) => {
                f.write_str("the metadata servers would have no majority")
            }
            Self::Majority(_) | Self::SmallGroup(_) => f.write_str("the key servers would have no majority"),
            Self::Chains(count) => write!(f, "{count} chains could not be written"),
        }
    }
}

/// Why a class in use cannot do without these nodes.
fn lack_in_classes(status: &ClusterStatus, leaving: &BTreeSet<StorageId>) -> Option<String> {
    let mut after = status.routing.clone();
    for info in after.nodes.values_mut().filter(|info| leaving.contains(&info.id)) {
        info.duty = Duty::Draining;
    }
    after.classes.tiers().into_iter().find_map(|tier| {
        let is_in = |node: &StorageId| after.classes.admits(*node, tier.class);
        leaving.iter().find(|node| is_in(node))?;
        if let Some(shortage) = dfs_chain::shortage(&after, tier) {
            return Some(format!("without them, {shortage}"));
        }
        let (class, nodes) = (tier.class?, status.storage.iter().filter(|(node, _)| is_in(node)));
        let stays = |node: &StorageId| after.nodes.get(node).is_some_and(|it| it.duty != Duty::Draining);
        let used: u64 = nodes.clone().map(|(_, it)| it.used_bytes).sum();
        let room: u64 = nodes
            .filter(|(node, _)| stays(node))
            .map(|(_, it)| fillable_bytes(it.total_bytes))
            .sum();
        let [has, fits] = [used, room].map(readable_size);
        (used > room).then(|| {
            format!("the data does not fit: the disks of class {class} have {has}, and those that stay can take {fits}")
        })
    })
}

/// Why the data does not fit on the other nodes. With three or more domains of a kind, each takes
/// at most one copy of everything, however large it is.
#[must_use]
pub fn lack_of_room(status: &ClusterStatus, leaving: &BTreeSet<StorageId>) -> Option<String> {
    if let Some(why) = lack_in_classes(status, leaving) {
        return Some(why);
    }
    let (copies, domains) = (REPLICATION_TARGET as u64, Domains::of(&status.routing));
    let one_copy = status.storage.values().map(|it| it.used_bytes / copies).sum::<u64>();
    let mut rooms = DomainKind::ALL.map(|kind| (kind, BTreeMap::<usize, u64>::new()));
    for info in status.routing.nodes.values() {
        if info.duty != Duty::Draining && !leaving.contains(&info.id) {
            // A node that has not reported may have any size.
            let total = Some(status.storage.get(&info.id)?.total_bytes).filter(|&total| total > 0)?;
            for (kind, room) in &mut rooms {
                let room = room.entry(domains.number(info.id, *kind)).or_default();
                *room = room.saturating_add(fillable_bytes(total));
            }
        }
    }
    rooms.into_iter().find_map(|(kind, room)| {
        let most = one_copy * (1 + copies.saturating_sub(room.len() as u64));
        let usable: u64 = room.values().map(|&bytes| bytes.min(most)).sum();
        (usable < copies * one_copy).then(|| {
            format!(
                "the data does not fit: three copies take {}, and spread over each {kind} that stays, there is room for \
                 {}; add disks first: dfs machine add",
                readable_size(copies * one_copy),
                readable_size(usable)
            )
        })
    })
}
