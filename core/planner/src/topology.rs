//! A system as a file describes it: its nodes, their services, and which services need each other.
//!
//! The two services of dfs itself are treated as what they are. `dfs-meta` is a metadata group with
//! its quorum, and `dfs-storage` gets chains from the function that places them in a new cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;

use dfs_chain::{ClusterEvent, apply, plan_table};
use dfs_common::level::{REPLICATION_TARGET, majority};
use dfs_common::{Incarnation, Location, RoutingTable, StorageId, StoreId};
use serde::{Deserialize, Serialize};

use crate::class::FailureClass;
use crate::figures::Share;
use crate::group::{Group, NodeIndex, Part};
use crate::risk::Subject;
use crate::system::{META, STORAGE, System};

/// Most nodes of a topology. The pairs among them are examined one by one.
const MAX_NODES: usize = 1_000;

/// Most services of a topology.
const MAX_SERVICES: usize = 100;

/// Most nodes that a service may need at the same time.
const MAX_NEEDED: usize = 16;

/// Longest name. Longer ones would not fit into a table.
const MAX_NAME_CHARS: usize = 24;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WrongTopology {
    #[error("it describes no node: add [[node]] with name, failure and cpu_load")]
    Empty,
    #[error("it describes {0} nodes, and at most {MAX_NODES} can be examined: describe a part of the system")]
    TooManyNodes(usize),
    #[error("it has {0} services, and at most {MAX_SERVICES} can be examined: describe a part of the system")]
    TooManyServices(usize),
    #[error("{0:?} is no name: use 1 to {MAX_NAME_CHARS} letters, digits, and any of . _ - /")]
    Name(String),
    #[error("two nodes have the name {0}")]
    Twice(String),
    #[error("{user} needs {needed}, which no node offers")]
    NobodyOffers { user: String, needed: String },
    #[error("[service.{0}] describes a service that no node offers")]
    Unused(String),
    #[error("{service} needs {needed} nodes, and {offered} offer it: add nodes, or lower nodes_needed")]
    TooFew {
        service: String,
        needed: usize,
        offered: usize,
    },
    #[error("{0} may need at most {MAX_NEEDED} nodes at the same time")]
    NeedsTooMany(String),
    #[error("nodes_needed of {0} cannot be set: dfs decides how many of its servers it needs")]
    Fixed(String),
    #[error("services need each other in a circle: {}", .0.join(" -> "))]
    Circle(Vec<String>),
    #[error("criticality {1} of {0} is not a number above 0")]
    Criticality(String, String),
}

/// Where a node is on the path of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Position {
    /// Near the users. It serves some of them.
    Edge,
    /// It serves everybody.
    #[default]
    Core,
    /// Behind the core, which does not wait for it.
    Cloud,
}

impl Position {
    const fn weight(self) -> f64 {
        match self {
            Self::Edge => 0.8,
            Self::Cloud => 0.9,
            Self::Core => 1.0,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    pub name: String,
    pub failure: FailureClass,
    pub cpu_load: Share,
    /// A second load, whose risk is shown for comparison.
    pub other_cpu_load: Option<Share>,
    #[serde(default)]
    pub services: Vec<String>,
    #[serde(default)]
    pub position: Position,
    /// If missing, it follows from services and position.
    pub criticality: Option<f64>,
    /// If missing, it follows from the services.
    pub redundancy: Option<NonZeroUsize>,
    /// Nodes of one rack can fail together.
    pub rack: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Service {
    #[serde(default)]
    needs: Vec<String>,
    /// How many of its nodes must be up. If missing, one.
    nodes_needed: Option<NonZeroUsize>,
}

/// What the file contains. It becomes a [`Topology`] once it is checked.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Draft {
    #[serde(default, rename = "node")]
    nodes: Vec<Node>,
    #[serde(default, rename = "service")]
    services: BTreeMap<String, Service>,
}

/// A topology whose nodes and services fit together.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Draft")]
pub struct Topology {
    nodes: Vec<Node>,
    system: System,
}

impl TryFrom<Draft> for Topology {
    type Error = WrongTopology;

    fn try_from(draft: Draft) -> Result<Self, WrongTopology> {
        let Draft { nodes, services } = draft;
        if nodes.is_empty() {
            return Err(WrongTopology::Empty);
        }
        if nodes.len() > MAX_NODES {
            return Err(WrongTopology::TooManyNodes(nodes.len()));
        }
        check_nodes(&nodes)?;
        let mut offered: BTreeMap<&str, BTreeSet<NodeIndex>> = BTreeMap::new();
        for (index, node) in nodes.iter().enumerate() {
            for service in &node.services {
                offered.entry(service).or_default().insert(index);
            }
        }
        if offered.len() > MAX_SERVICES {
            return Err(WrongTopology::TooManyServices(offered.len()));
        }
        check_needs(&services, &offered)?;
        let mut groups = Vec::new();
        for (&name, on) in &offered {
            let wanted = services.get(name).and_then(|service| service.nodes_needed);
            groups.extend(groups_of(name, (on, &nodes), wanted)?);
        }
        let places = nodes.iter().map(|node| (node.name.clone(), node.rack.clone()));
        let mut system = System::new(places, groups);
        for (user, service) in &services {
            for needed in &service.needs {
                system.needs(user, needed);
            }
        }
        Ok(Self { nodes, system })
    }
}

fn check_nodes(nodes: &[Node]) -> Result<(), WrongTopology> {
    let mut known = BTreeSet::new();
    for node in nodes {
        let names = [&node.name].into_iter().chain(&node.services).chain(&node.rack);
        names.into_iter().try_for_each(|name| check_name(name))?;
        if !known.insert(&node.name) {
            return Err(WrongTopology::Twice(node.name.clone()));
        }
        if let Some(criticality) = node.criticality
            && !(criticality.is_finite() && criticality > 0.0)
        {
            return Err(WrongTopology::Criticality(node.name.clone(), criticality.to_string()));
        }
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), WrongTopology> {
    let is_allowed = |c: char| c.is_alphanumeric() || "._-/".contains(c);
    if name.is_empty() || name.chars().count() > MAX_NAME_CHARS || !name.chars().all(is_allowed) {
        let start: String = name.chars().take(MAX_NAME_CHARS + 1).collect();
        return Err(WrongTopology::Name(start));
    }
    Ok(())
}

fn check_needs(
    services: &BTreeMap<String, Service>,
    offered: &BTreeMap<&str, BTreeSet<NodeIndex>>,
) -> Result<(), WrongTopology> {
    for (user, service) in services {
        check_name(user)?;
        if !offered.contains_key(user.as_str()) {
            return Err(WrongTopology::Unused(user.clone()));
        }
        for needed in &service.needs {
            check_name(needed)?;
            if !offered.contains_key(needed.as_str()) {
                return Err(WrongTopology::NobodyOffers {
                    user: user.clone(),
                    needed: needed.clone(),
                });
            }
        }
    }
    circle(services).map_or(Ok(()), |circle| Err(WrongTopology::Circle(circle)))
}

/// Services that need each other in a circle, with the first one repeated at the end.
fn circle(services: &BTreeMap<String, Service>) -> Option<Vec<String>> {
    let mut left: BTreeMap<&str, &[String]> = services
        .iter()
        .map(|(name, service)| (name.as_str(), service.needs.as_slice()))
        .collect();
    // Services that need nothing, or only services that were removed here, are in no circle.
    loop {
        let names: BTreeSet<&str> = left.keys().copied().collect();
        left.retain(|_, needs| needs.iter().any(|needed| names.contains(needed.as_str())));
        if left.len() == names.len() {
            break;
        }
    }
    // Each of the others needs one that is left, so following them leads into a circle.
    let mut way = vec![*left.keys().next()?];
    loop {
        let needs = left.get(way.last()?)?;
        let next = needs.iter().find(|needed| left.contains_key(needed.as_str()))?;
        if let Some(start) = way.iter().position(|name| name == next) {
            way.push(next);
            return Some(way[start..].iter().map(|&name| name.to_owned()).collect());
        }
        way.push(next);
    }
}

/// What the nodes with this service do together.
fn groups_of(
    name: &str,
    (on, nodes): (&BTreeSet<NodeIndex>, &[Node]),
    wanted: Option<NonZeroUsize>,
) -> Result<Vec<Group>, WrongTopology> {
    let is_own = [META, STORAGE].contains(&name);
    if is_own && wanted.is_some() {
        return Err(WrongTopology::Fixed(name.to_owned()));
    }
    let needed = match name {
        STORAGE => REPLICATION_TARGET,
        META => majority(on.len()),
        _ => wanted.map_or(1, NonZeroUsize::get),
    };
    if needed > MAX_NEEDED && !is_own {
        return Err(WrongTopology::NeedsTooMany(name.to_owned()));
    }
    if needed > on.len() {
        return Err(WrongTopology::TooFew {
            service: name.to_owned(),
            needed,
            offered: on.len(),
        });
    }
    Ok(match name {
        STORAGE => chains(on, nodes),
        META => vec![Group::count(Part::Metadata, on.clone(), needed)],
        _ => vec![Group::count(Part::Service(name.to_owned()), on.clone(), needed)],
    })
}

/// The chains that a new cluster would have on these nodes.
fn chains(on: &BTreeSet<NodeIndex>, nodes: &[Node]) -> Vec<Group> {
    let ids: BTreeMap<StorageId, NodeIndex> = (1..).map(StorageId).zip(on.iter().copied()).collect();
    let joined = ids.keys().map(|&node| ClusterEvent::NodeUp {
        node,
        incarnation: Incarnation(1),
        store: StoreId::default(),
        address: SocketAddr::from((Ipv4Addr::LOCALHOST, 1)),
    });
    let mut routing = RoutingTable::default();
    apply(&mut routing, &joined.collect::<Vec<_>>());
    if on.iter().any(|&index| nodes[index].rack.is_some()) {
        let located = ids.iter().map(|(&node, &index)| {
            let (machine, rack) = (nodes[index].name.clone(), nodes[index].rack.clone());
            let location = Location {
                machine,
                rack,
                ..Location::default()
            };
            ClusterEvent::Located {
                server: node.into(),
                location,
            }
        });
        apply(&mut routing, &located.collect::<Vec<_>>());
        let (after, chains) = (routing.default_table, plan_table(&routing, routing.chains.len()));
        routing.chains.clear();
        apply(&mut routing, &[ClusterEvent::NewTable { after, chains }]);
    }
    let chains = routing.chains.values().map(|chain| {
        let members = chain.members.iter().map(|member| (ids[&member.node], member.node));
        Group::chain(chain, members.collect())
    });
    chains.collect()
}

impl Topology {
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    #[must_use]
    pub const fn system(&self) -> &System {
        &self.system
    }

    /// The nodes as [`rank`](crate::rank()) wants them, in the order of the file.
    #[must_use]
    pub fn subjects(&self) -> Vec<Subject> {
        let nodes = self.nodes.iter().enumerate();
        let subject = |(index, node): (NodeIndex, &Node)| Subject {
            name: node.name.clone(),
            failure: node.failure,
            cpu_load: node.cpu_load,
            criticality: node.criticality.unwrap_or_else(|| self.criticality(node)),
            redundancy: node
                .redundancy
                .map_or_else(|| self.system.redundancy(index), NonZeroUsize::get),
        };
        nodes.map(subject).collect()
    }

    /// The weight of the position, and a tenth more for each service that stops without the node's
    /// services: these, and those that need them, directly or not.
    fn criticality(&self, node: &Node) -> f64 {
        let mut stopping: BTreeSet<&str> = BTreeSet::new();
        for service in &node.services {
            stopping.insert(service);
            stopping.extend(self.system.dependants(service).keys());
        }
        node.position.weight() * (1.0 + stopping.len() as f64 / 10.0)
    }
}
