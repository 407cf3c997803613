//! What the key service needs of the metadata group to admit a machine, and where servers have
//! gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{Envelope, KeyServerAnswer, PublicKey};
use dfs_common::wire::machines::{Census, CountedServer, KeyFile, ServerAddresses};
use dfs_common::wire::meta::NodeAction;
use dfs_common::{CertificateIssue, ErrorCode, MetaPlace, NodeName, Result, Role, StorageId};
use dfs_namespace::command::CommandKind;

use super::servers::{self, IfRunning};
use super::status;
use crate::service::requester::Requester;
use crate::service::shared::Shared;

pub(crate) fn moved(shared: &Shared) -> Result<ServerAddresses> {
    let routing = Arc::clone(&shared.routing.borrow());
    let meta = routing
        .moved
        .iter()
        .map(|(&id, place)| (NodeName::from(id), place.address));
    let keys = shared.state.moved_key_servers()?.into_iter();
    let all = meta.chain(keys.map(|(id, address)| (NodeName::new(Role::Keys, id.0), address)));
    let host = |name| routing.locations.get(&name).and_then(|location| location.host.clone());
    Ok(all
        .map(|(name, address)| (name, dfs_common::config::HostPort::new(address, host(name))))
        .collect())
}

pub(crate) async fn census(shared: &Arc<Shared>) -> Result<Census> {
    shared.consensus.read_barrier().await?;
    let (status, mut issues) = (status::of_cluster(shared).await?, shared.state.revoked()?);
    issues.extend(status.routing.moved_issues());
    let mut servers = BTreeMap::new();
    let mut count = |name: NodeName, address, takes_part: bool| {
        // A server has none until the machine that has its place now has reported.
        let location = status.routing.locations.get(&name);
        let counted = CountedServer {
            address,
            host: location.and_then(|it| it.host.clone()),
            machine: location.map(|it| it.machine.clone()),
            issue: issues.get(&name).copied().unwrap_or_default(),
            is_up: takes_part && location.is_some(),
        };
        servers.insert(name, counted);
    };
    let reports = shared.consensus.status().self_reports;
    for (&id, server) in &status.meta {
        let votes = reports.get(&id).is_some_and(|report| !report.joining);
        count(id.into(), server.address, server.alive && votes);
    }
    for (id, &address) in &status.key_addresses {
        let name = NodeName::new(Role::Keys, id.0);
        let mut reports = status
            .key_servers
            .iter()
            .filter(|(other, _)| *other == name)
            .filter_map(|(_, it)| it.as_ref());
        count(
            name,
            address,
            reports.any(|report| report.log_index.is_some() && !report.is_behind),
        );
    }
    for (&id, node) in &status.storage {
        // Others may have the address and the machine's name of a node that never returns.
        let is_retiring = status.routing.nodes.get(&id).is_some_and(|info| info.is_retiring);
        let is_gone = !node.alive && is_retiring && issues.contains_key(&id.into());
        if !is_gone || dfs_chain::has_last_copy(&status.routing, id) {
            count(id.into(), node.address, node.alive);
        }
    }
    let nodes = servers
        .keys()
        .chain(issues.keys())
        .filter(|name| name.role == Role::Storage);
    Ok(Census {
        last_node: nodes.map(|name| name.number).max().unwrap_or(0),
        servers,
    })
}

fn requester(name: NodeName) -> Requester {
    let id = crate::service::audit::asker::request_id();
    Requester { name, id }
}

/// Repeating it changes nothing.
pub(crate) async fn succeed(shared: &Shared, asker: NodeName, to: (NodeName, MetaPlace), time: Duration) -> Result<()> {
    let by = requester(asker);
    servers::move_server(shared, by, to, IfRunning::Replace, time)
        .await
        .map(drop)
}

pub(crate) async fn revoke(
    shared: &Shared,
    asker: NodeName,
    (name, issue): (NodeName, CertificateIssue),
    time: Duration,
) -> Result<KeyServerAnswer> {
    shared.consensus.read_barrier().await?;
    if shared.state.issue_of(name)? <= issue {
        let by = requester(asker);
        crate::service::access::certificates::revoke(shared, by, name, time).await?;
    }
    Ok(KeyServerAnswer::Done)
}

pub(crate) async fn retire(shared: &Shared, asker: NodeName, nodes: BTreeSet<StorageId>, time: Duration) -> Result<()> {
    for node in nodes {
        let command = Box::new(CommandKind::Administer {
            node,
            action: NodeAction::Retire,
        });
        match shared.administer(CommandKind::By { asker, command }, time).await {
            Err(error) if error.code != ErrorCode::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// A key server can certify a metadata server anyway, which would be sent all metadata.
pub(crate) fn seal_key(shared: &Shared, to: PublicKey) -> Result<Envelope> {
    let directory = shared.credentials.as_ref().ok_or(ErrorCode::NotSupported)?;
    Ok(dfs_crypto::envelope::seal_file(to, directory, KeyFile::Metadata)?)
}
