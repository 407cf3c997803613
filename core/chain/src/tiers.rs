//! Chain tables for classes and for erasure coding. Each tier is planned like a cluster of its own,
//! in which the nodes of other classes drain.

use std::borrow::Cow;
use std::fmt;

use dfs_common::erasure::SHARDS;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ClassName, Classes, Duty, NodeName, Result, RoutingTable, Scheme, StorageId, Tier};

use super::domains::{DomainKind, Domains};
use super::event::ClusterEvent;
use super::growth::{plan_growth, willing};
use super::shards::plan_sets;

/// Each has chains on many nodes, so their number must not be up to users.
const CLASSES_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} is not in the cluster; see: dfs status")]
    Unknown(NodeName),
    #[error("without {0}, {1}; to give the class up: dfs class release")]
    Needed(NodeName, Shortage),
    #[error("a cluster has at most {CLASSES_MAX} classes; see: dfs class list")]
    TooManyClasses,
    #[error("there is no class {0}; see: dfs class list")]
    NoClass(ClassName),
}

dfs_common::error_code!(Refusal {
    Unknown | NoClass => NotFound,
    Needed => Busy,
    TooManyClasses => InvalidArgument,
});

/// The routing table as one tier sees it.
pub fn view_of(routing: &RoutingTable, tier: Tier) -> Cow<'_, RoutingTable> {
    let classes = &routing.classes;
    if classes.tables.is_empty() && tier == Tier::default() {
        return Cow::Borrowed(routing);
    }
    let mut view = RoutingTable {
        version: routing.version,
        nodes: routing.nodes.clone(),
        default_table: routing.table_for(tier),
        locations: routing.locations.clone(),
        ..RoutingTable::default()
    };
    for info in view.nodes.values_mut().filter(|it| !classes.admits(it.id, tier.class)) {
        (info.duty, info.is_retiring) = (Duty::Draining, false);
    }
    for table in routing.tables.values().filter(|it| classes.tier_of(it.id) == tier) {
        let chains = table.chains.iter().filter_map(|&id| routing.chain(id));
        view.chains.extend(chains.map(|chain| (chain.id, chain.clone())));
        view.tables.insert(table.id, table.clone());
    }
    Cow::Owned(view)
}

/// Why a tier cannot keep data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub tier: Tier,
    /// Nodes for replicas, and machines for shards.
    pub found: usize,
}

impl std::error::Error for Shortage {}

dfs_common::error_code!(Shortage => InvalidArgument);

impl Shortage {
    pub fn cause(&self) -> String {
        let (found, of_class) = (
            self.found,
            self.tier.class.map_or_default(|it| format!(" of class {it}")),
        );
        match self.tier.scheme {
            Scheme::Replicas => format!("replicas need {REPLICATION_TARGET} disks{of_class}, and there are {found}"),
            Scheme::Coded => {
                format!("erasure coding needs {SHARDS} machines with disks{of_class}, and there are {found}")
            }
        }
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}; see dfs class list, and add some with dfs machine add or dfs class assign",
            self.cause()
        )
    }
}

fn shortage_among(view: &RoutingTable, tier: Tier, nodes: impl Iterator<Item = StorageId>) -> Option<Shortage> {
    let domains = Domains::of(view);
    let (mut places, needed): (Vec<usize>, usize) = match tier.scheme {
        Scheme::Replicas => (nodes.map(|node| node.0 as usize).collect(), REPLICATION_TARGET),
        Scheme::Coded => (
            nodes.map(|it| domains.number(it, DomainKind::Machine)).collect(),
            SHARDS,
        ),
    };
    places.sort_unstable();
    places.dedup();
    let found = places.len();
    (found < needed).then_some(Shortage { tier, found })
}

/// What the tier lacks for good. Nodes that are only away count.
pub fn shortage(routing: &RoutingTable, tier: Tier) -> Option<Shortage> {
    let staying = routing.nodes.values().filter(|it| it.duty != Duty::Draining);
    let nodes = staying
        .map(|it| it.id)
        .filter(|&node| routing.classes.admits(node, tier.class));
    shortage_among(routing, tier, nodes)
}

/// The first of these tiers in use that would be short of nodes without this one.
pub(super) fn shortage_without(
    routing: &RoutingTable,
    node: StorageId,
    is_left: impl Fn(Tier) -> bool,
) -> Option<Shortage> {
    let tiers = routing.classes.tiers().into_iter();
    let mut left = tiers.filter(|&tier| is_left(tier) && routing.classes.admits(node, tier.class));
    left.find_map(|tier| {
        let others = routing
            .nodes
            .values()
            .filter(|it| it.id != node && it.duty != Duty::Draining);
        let others = others
            .map(|it| it.id)
            .filter(|&it| routing.classes.admits(it, tier.class));
        shortage_among(routing, tier, others)
    })
}

/// Gives a node a class. Its chains of other classes then move away. Returns whether the table
/// changed; if so, its version has risen.
pub fn class_node(routing: &mut RoutingTable, node: StorageId, class: ClassName) -> Result<bool> {
    let name = NodeName::from(node);
    if !routing.nodes.contains_key(&node) {
        return Err(Refusal::Unknown(name).into());
    }
    if routing.classes.nodes.get(&node) == Some(&class) {
        return Ok(false);
    }
    if let Some(shortage) = shortage_without(routing, node, |tier| tier.class.is_some()) {
        return Err(Refusal::Needed(name, shortage).into());
    }
    let mut names: Vec<_> = routing.classes.nodes.values().copied().chain([class]).collect();
    names.sort_unstable();
    names.dedup();
    if names.len() > CLASSES_MAX {
        return Err(Refusal::TooManyClasses.into());
    }
    routing.classes.nodes.insert(node, class);
    routing.version = routing.version.next();
    Ok(true)
}

/// Lets the data of a class use all disks. Returns whether the table changed.
pub fn release_class(routing: &mut RoutingTable, class: ClassName) -> Result<bool> {
    let Classes { nodes, tables } = &mut routing.classes;
    if !tables.values().any(|it| it.class == Some(class)) {
        return if nodes.values().any(|&it| it == class) {
            Ok(false)
        } else {
            Err(Refusal::NoClass(class).into())
        };
    }
    for tier in tables.values_mut().filter(|it| it.class == Some(class)) {
        tier.class = None;
    }
    tables.retain(|_, tier| *tier != Tier::default());
    routing.version = routing.version.next();
    Ok(true)
}

/// The tier's first table, or a larger one if its nodes have outgrown the present one.
///
/// # Errors
/// The tier has no table, and too few of its nodes are there to make one.
pub fn plan_tables(routing: &RoutingTable, tier: Tier) -> Result<Option<ClusterEvent>, Shortage> {
    let view = view_of(routing, tier);
    let after = view.default_table;
    if let Some(shortage) = shortage_among(&view, tier, willing(&view)) {
        return if after.is_some() { Ok(None) } else { Err(shortage) };
    }
    let chains = match (tier.scheme, tier.class) {
        (Scheme::Replicas, None) => return Ok(plan_growth(&view)),
        (Scheme::Replicas, Some(_)) => match plan_growth(&view) {
            Some(ClusterEvent::NewTable { chains, .. }) => chains.iter().map(|it| it.to_vec()).collect(),
            _ => Vec::new(),
        },
        (Scheme::Coded, _) => plan_sets(&view).into_iter().map(|node| vec![node]).collect::<Vec<_>>(),
    };
    Ok((!chains.is_empty()).then_some(ClusterEvent::NewTierTable { tier, after, chains }))
}
