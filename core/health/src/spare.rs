//! Whether the cluster can spare a server for a restart.

use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{MetaId, NodeName, Role};

/// A follower that lacks more entries would delay commands if the group depended on it.
const ENTRIES_BEHIND_MAX: u64 = 1_000;

/// Why calls would wait or fail without this server. `None`: it can be restarted.
#[must_use]
pub fn needed_for(status: &ClusterStatus, server: NodeName) -> Option<String> {
    if server.role == Role::Storage {
        let is_it = |node| NodeName::from(node) == server;
        let mut chains = status.routing.chains.values();
        let short = chains.find(|chain| chain.serving().any(is_it) && chain.serving().count() <= 2)?;
        return Some(format!("chain {} would have fewer than two replicas in sync", short.id));
    }
    let group = group(status, server.role);
    if !group.contains(&(server, true)) && !status.unheard.contains(&server) {
        return None;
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
