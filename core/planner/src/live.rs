//! The running cluster, as the status of its leader describes it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use dfs_common::Location;
use dfs_common::level::majority;
use dfs_common::units::is_full;
use dfs_common::wire::meta::{ClusterStatus, MetaStatus, StorageStatus};
use dfs_common::{MemberState, MetaId, NodeName, Role, StorageId};
use serde::Serialize;

use crate::class::FailureClass;
use crate::figures::Share;
use crate::group::{Group, Part};
use crate::risk::Subject;
use crate::system::System;

/// Where the load of a node comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LoadSource {
    /// The caller has measured it.
    Measured,
    /// The node shows signs of a failure, which count as full load.
    Signs,
    /// Nobody has measured it.
    Assumed,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LiveNode {
    pub subject: Subject,
    pub load_source: LoadSource,
    /// What is wrong with the node.
    pub signs: Vec<String>,
}

/// The machine that a server has reported, or else its IP address.
#[must_use]
pub fn machine_of(status: &ClusterStatus, (name, address): (NodeName, SocketAddr)) -> String {
    let location = status.routing.locations.get(&name);
    location.map_or_else(|| address.ip().to_string(), |it| it.machine.clone())
}

/// The largest domain in which a server fails together with others, unless all are in it.
fn domain_of(status: &ClusterStatus, server: (NodeName, SocketAddr)) -> String {
    let locations = &status.routing.locations;
    let of_kind = |kind: fn(&Location) -> &Option<String>| {
        let own = kind(locations.get(&server.0)?);
        own.clone()
            .filter(|_| locations.values().any(|other| kind(other) != own))
    };
    let larger = of_kind(|it| &it.site).or_else(|| of_kind(|it| &it.rack));
    larger.unwrap_or_else(|| machine_of(status, server))
}

/// The metadata servers, the storage nodes, then the key servers.
fn names(status: &ClusterStatus) -> impl Iterator<Item = (NodeName, SocketAddr)> + '_ {
    let meta = status
        .meta
        .iter()
        .map(|(&id, server)| (NodeName::from(id), server.address));
    let storage = status
        .storage
        .iter()
        .map(|(&id, node)| (NodeName::from(id), node.address));
    let keys = status
        .key_addresses
        .iter()
        .map(|(id, &address)| (NodeName::new(Role::Keys, id.0), address));
    meta.chain(storage).chain(keys)
}

/// What is wrong with a key server, and whether it counts towards its group's majority.
fn key_server(status: &ClusterStatus, id: MetaId) -> (NodeFacts, bool) {
    let name = NodeName::new(Role::Keys, id.0);
    let last = status
        .key_servers
        .iter()
        .find(|(other, _)| *other == name)
        .map(|(_, report)| report.as_ref());
    let mut reports = status.key_servers.iter().filter_map(|(_, report)| report.as_ref());
    let is_outside = reports.any(|report| report.unreached.contains(&id));
    let mut signs = Vec::new();
    match last {
        Some(None) => signs.push((FailureClass::Crash, "does not answer".to_owned())),
        _ if is_outside => signs.push((FailureClass::Omission, "runs outside its group".to_owned())),
        _ => {}
    }
    let is_up = signs.is_empty();
    if let Some(fault) = last.flatten().and_then(|report| report.wrapper_fault.as_ref()) {
        signs.push((FailureClass::Omission, format!("cannot use its wrapper: {fault}")));
    }
    // Mounts keep the keys that they have fetched.
    let through = 0.0;
    (NodeFacts { name, through, signs }, is_up)
}

/// The cluster's nodes and what they do together. Its racks are the sites, racks or machines.
#[must_use]
pub fn system(status: &ClusterStatus) -> System {
    let index: BTreeMap<NodeName, usize> = names(status).map(|(name, _)| name).zip(0..).collect();
    let up = status.meta.iter().filter(|(_, server)| server.alive);
    let up: BTreeSet<usize> = up.map(|(&id, _)| index[&NodeName::from(id)]).collect();
    let mut groups = vec![Group::count(Part::Metadata, up, majority(status.meta.len()))];
    for set in status.routing.erasure_sets() {
        let heads = set
            .infos(&status.routing)
            .filter_map(|chain| index.get(&chain.head()?.into()).copied());
        groups.push(Group::count(
            Part::Chain(set.chain(0)),
            heads.collect(),
            dfs_common::erasure::DATA_SHARDS,
        ));
    }
    for chain in status.routing.replicated() {
        let members = chain.members.iter();
        let known = members.filter_map(|member| Some((*index.get(&NodeName::from(member.node))?, member.node)));
        groups.push(Group::chain(chain, known.collect()));
    }
    if !status.key_addresses.is_empty() {
        let servers = status.key_addresses.keys().map(|&id| key_server(status, id));
        let up = servers
            .filter(|(_, is_up)| *is_up)
            .map(|(server, _)| index[&server.name]);
        groups.push(Group::count(
            Part::Service("the key service".to_owned()),
            up.collect(),
            majority(status.key_addresses.len()),
        ));
    }
    let places = names(status).map(|(name, address)| (name.to_string(), Some(domain_of(status, (name, address)))));
    System::new(places, groups)
}

/// What the status tells about one node.
struct NodeFacts {
    name: NodeName,
    /// The share of all requests that pass through it.
    through: f64,
    /// What is wrong, and which class of failures that belongs to.
    signs: Vec<(FailureClass, String)>,
}

/// The nodes, in the order of [`system`], with what is known about their risk. `cpu`: loads that
/// the caller has measured.
#[must_use]
pub fn nodes(status: &ClusterStatus, system: &System, cpu: &BTreeMap<NodeName, Share>) -> Vec<LiveNode> {
    let meta = status.meta.iter().map(|(&id, server)| meta_server(status, id, server));
    let storage = status.storage.iter().map(|(&id, node)| storage_node(status, id, node));
    let keys = status.key_addresses.keys().map(|&id| key_server(status, id).0);
    let known = meta.chain(storage).chain(keys).enumerate();
    let live = known.map(|(index, mut node)| {
        let name = node.name.to_string();
        if status.panicked.iter().any(|panicked| panicked.whose == name) {
            let sign = "met a bug within the last hour".to_owned();
            node.signs.push((FailureClass::Crash, sign));
        }
        let (cpu_load, load_source) = load(&node, cpu.get(&node.name).copied());
        // The worst class is the smallest.
        let failure = node.signs.iter().map(|&(class, _)| class).min();
        LiveNode {
            subject: Subject {
                name,
                failure: failure.unwrap_or(FailureClass::Crash),
                cpu_load,
                criticality: 1.0 + node.through / 2.0,
                redundancy: system.redundancy(index),
            },
            load_source,
            signs: node.signs.into_iter().map(|(_, sign)| sign).collect(),
        }
    });
    live.collect()
}

fn load(node: &NodeFacts, measured: Option<Share>) -> (Share, LoadSource) {
    if !node.signs.is_empty() {
        (Share::ALL, LoadSource::Signs)
    } else if let Some(cpu) = measured {
        (cpu, LoadSource::Measured)
    } else {
        (Share::HALF, LoadSource::Assumed)
    }
}

fn meta_server(status: &ClusterStatus, id: MetaId, server: &MetaStatus) -> NodeFacts {
    let mut signs = Vec::new();
    if status.banned.iter().any(|ban| ban.server == id) {
        signs.push((
            FailureClass::Byzantine,
            "has contradicted itself, and is banned".to_owned(),
        ));
    } else if !server.alive {
        signs.push((FailureClass::Crash, "does not answer".to_owned()));
    }
    if server.room.is_some_and(|room| room.is_low()) {
        signs.push((FailureClass::Omission, "its disk is nearly full".to_owned()));
    }
    NodeFacts {
        name: id.into(),
        // The leader answers all requests.
        through: if status.leader == Some(id) { 1.0 } else { 0.0 },
        signs,
    }
}

fn storage_node(status: &ClusterStatus, id: StorageId, node: &StorageStatus) -> NodeFacts {
    let states: Vec<MemberState> = status
        .routing
        .chains
        .values()
        .filter_map(|chain| chain.state_of(id))
        .collect();
    let mut signs = Vec::new();
    if node.damage.lost + node.damage.open > 0 {
        let count = node.damage.lost + node.damage.open;
        signs.push((FailureClass::Byzantine, format!("{count} chunks are damaged")));
    }
    if status.outvoted.iter().any(|report| report.what.node == id) {
        signs.push((FailureClass::Byzantine, "was outvoted in a read".to_owned()));
    }
    if let Some(fault) = &node.fault {
        signs.push((FailureClass::Crash, format!("has a fault: {fault}")));
    } else if let Some(aside) = &node.aside {
        signs.push((FailureClass::Omission, format!("stands aside: {}", aside.reason)));
    } else if !node.alive {
        signs.push((FailureClass::Crash, "does not answer".to_owned()));
    } else {
        let behind = states.iter().filter(|&&state| state != MemberState::Serving).count();
        if behind > 0 {
            signs.push((FailureClass::Crash, format!("is out of sync in {behind} chains")));
        }
    }
    if is_full(node.total_bytes, node.used_bytes) {
        signs.push((FailureClass::Omission, "its disk is full".to_owned()));
    }
    if let Some(short) = node.short {
        signs.push((FailureClass::Omission, format!("has run out of {short}")));
    }
    NodeFacts {
        name: id.into(),
        // A write passes through every member of its chain.
        through: states.len() as f64 / status.routing.chains.len().max(1) as f64,
        signs,
    }
}
