//! Tells causes from their consequences, and puts each cause before them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ChainId, HealthCode as C, MemberState, NodeName, Role};

use crate::finding::{Cause, Finding};
use crate::severity::Health;

/// Whether a finding with this code says why its server takes no part.
const fn is_absence(code: C) -> bool {
    matches!(
        code,
        C::NodeDown
            | C::MetaDown
            | C::KeyServerDown
            | C::NodeMaintenance
            | C::NodeUnheard
            | C::NodeLockedOut
            | C::DiskSlow
            | C::DiskCondemned
            | C::DiskReplaced
    )
}

/// The cause with the worst consequence comes first.
pub(crate) fn arrange(status: &ClusterStatus, found: &mut [Finding]) {
    let absent = link_servers(status, found);
    for finding in found.iter_mut().filter(|it| it.caused_by.is_none()) {
        finding.caused_by = awaited(status, finding).iter().find_map(|it| absent.get(it)).cloned();
    }
    let mut ranks: BTreeMap<Cause, (Reverse<Health>, usize)> = BTreeMap::new();
    for (at, finding) in found.iter().enumerate() {
        let (worst, _) = ranks.entry(finding.root()).or_insert((Reverse(Health::Ok), at));
        worst.0 = worst.0.max(finding.severity);
    }
    found.sort_by_cached_key(|it| {
        (
            ranks.get(&it.root()).copied(),
            it.caused_by.is_some(),
            Reverse(it.severity),
        )
    });
}

/// Blames dead machines for their servers. Returns the first cause of each server's absence.
fn link_servers(status: &ClusterStatus, found: &mut [Finding]) -> BTreeMap<NodeName, Cause> {
    let dead = found.iter().filter(|it| it.code == C::MachineDown);
    let dead: Vec<Cause> = dead.map(Finding::root).collect();
    let mut absent = BTreeMap::new();
    for finding in found.iter_mut().filter(|it| is_absence(it.code)) {
        let Ok(server) = finding.subject.parse::<NodeName>() else {
            continue;
        };
        // The other faults outlast a start of the machine, and need their own remedy.
        if matches!(
            finding.code,
            C::NodeDown | C::MetaDown | C::KeyServerDown | C::NodeMaintenance
        ) {
            let machine = status.routing.locations.get(&server).map(|at| &at.machine);
            finding.caused_by = dead.iter().find(|it| Some(&it.subject) == machine).cloned();
        }
        absent.entry(server).or_insert_with(|| finding.root());
    }
    absent
}

/// The servers whose absence would explain a finding.
fn awaited(status: &ClusterStatus, finding: &Finding) -> Vec<NodeName> {
    match finding.code {
        C::ChainFailed | C::ChainDegraded => {
            let id = finding.subject.strip_prefix("chain ").and_then(|id| id.parse().ok());
            let chain = id.and_then(|id| status.routing.chain(ChainId(id)));
            let members = chain.into_iter().flat_map(|chain| &chain.members);
            let behind = members.filter(|it| it.state != MemberState::Serving);
            behind.map(|it| it.node.into()).collect()
        }
        C::KeysUnavailable => status
            .key_addresses
            .keys()
            .map(|id| NodeName::new(Role::Keys, id.0))
            .collect(),
        _ => Vec::new(),
    }
}
