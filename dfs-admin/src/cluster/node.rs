//! Inspects, maintains and removes storage nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use dfs_chain::way_out;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::meta::{ClusterStatus, NodeAction};
use dfs_common::{ChainInfo, ErrorCode, NodeName, Role, StorageId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::{self, StorageView};
use crate::cluster::stopping::{self, OkToStop};
use crate::messages::{Empty, Receipt};
use crate::names::storage_name;
use crate::report;

#[derive(Debug, Args)]
pub struct NodeRequest {
    /// Name of the node, such as storage-4
    pub name: String,
}

#[derive(Debug, Args)]
pub struct NodeDrain {
    /// Name of the node, such as storage-4
    pub name: String,
    /// Return when it is in no chain any more
    #[arg(long)]
    pub wait: bool,
}

#[derive(Debug, Args)]
pub struct NodeMaintenance {
    /// Name of the node, such as storage-4
    pub name: String,
    /// End the maintenance, because the node is back
    #[arg(long)]
    pub end: bool,
}

#[derive(Debug, Args)]
pub struct NodeTrust {
    /// Name of the node, such as storage-4
    pub name: String,
    /// Confirm that the disk works: data whose checksums match is then trusted
    #[arg(long)]
    pub i_know: bool,
}

#[derive(Debug, Args)]
pub struct NodesRequest {
    /// Names of the nodes, such as storage-4
    #[arg(required = true)]
    pub names: Vec<String>,
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<StorageView>> {
    Ok(status::view(&admin.client().await?.status().await?).storage)
}

async fn send_action(admin: &Admin, node: StorageId, action: NodeAction, said: String) -> Outcome<Receipt> {
    admin.client().await?.administer(node, action).await?;
    Ok(Receipt::new(said))
}

pub(crate) async fn drain(admin: &Admin, NodeDrain { name, wait }: &NodeDrain) -> Outcome<Receipt> {
    let (node, client) = (storage(name)?, admin.client().await?);
    let all = member_of(&client.status().await?, node).count();
    begin_drain(&client, node).await?;
    if !wait {
        return Ok(Receipt::new(format!(
            "{name} is in {all} chains, which now move to other nodes; see: dfs node show {name}. When it is in none: stop it, then dfs node remove {name}"
        )));
    }
    let progress = report::Progress::new(&format!("draining {name}"));
    while let left @ 1.. = member_of(&client.status().await?, node).count() {
        progress.show(all.saturating_sub(left) as u64, all as u64);
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(Receipt::new(format!(
        "{name} is in no chain: stop it, then dfs node remove {name}"
    )))
}

pub(crate) async fn undrain(admin: &Admin, NodeRequest { name }: &NodeRequest) -> Outcome<Receipt> {
    let said = format!("{name} keeps its chains, and takes new ones");
    send_action(admin, storage(name)?, NodeAction::Undrain, said).await
}

pub(crate) async fn maintenance(admin: &Admin, NodeMaintenance { name, end }: &NodeMaintenance) -> Outcome<Receipt> {
    if *end {
        let said = format!("the maintenance of {name} has ended: other nodes may take its place again");
        return send_action(admin, storage(name)?, NodeAction::EndMaintenance, said).await;
    }
    let said = format!(
        "no other node takes the place of {name} while it is down; when it is back: dfs node maintenance {name} --end"
    );
    send_action(admin, storage(name)?, NodeAction::BeginMaintenance, said).await
}

pub(crate) async fn remove(admin: &Admin, NodeRequest { name }: &NodeRequest) -> Outcome<Receipt> {
    let said = format!("{name} is removed; delete its directory and its certificate's key");
    send_action(admin, storage(name)?, NodeAction::Remove, said).await
}

pub(crate) async fn trust(admin: &Admin, NodeTrust { name, i_know }: &NodeTrust) -> Outcome<Receipt> {
    let node = storage(name)?;
    if !i_know {
        return Err(Failure::usage(format!(
            "after a failed write or sync, nobody knows what is on a disk, so {name} waits until its peers have copied its data anew. If the \
                     disk works (see the kernel's log), or no other copy is left, make the node open its store as it is: \
                     dfs node trust {name} --i-know"
        )));
    }
    let said = format!("{name} reopens its store; its peers repair what is damaged there: dfs health detail");
    send_action(admin, node, NodeAction::Trust, said).await
}

pub(crate) async fn ok_to_stop(admin: &Admin, request: &NodesRequest) -> Outcome<OkToStop> {
    let nodes = request
        .names
        .iter()
        .map(|name| storage(name).map(NodeName::from))
        .collect::<Outcome<BTreeSet<_>>>()?;
    stopping::check(admin, |_| Ok(nodes)).await
}

fn storage(name: &str) -> Outcome<StorageId> {
    let wrong = || {
        Failure::usage(format!(
            "{name:?} is not the name of a storage node, such as storage-4; see: dfs status"
        ))
    };
    let parsed: NodeName = name.parse().map_err(|_| wrong())?;
    match (parsed.role, u32::try_from(parsed.number)) {
        (Role::Storage, Ok(number)) => Ok(StorageId(number)),
        _ => Err(wrong()),
    }
}

/// Gives up the data that only this node had, and prints what its chains still wait for.
pub(crate) async fn accept_data_loss(admin: &Admin, request: &NodeRequest) -> Outcome<Receipt> {
    let node = storage(&request.name)?;
    let client = admin.client().await?;
    client.administer(node, NodeAction::AcceptDataLoss).await?;
    let known = client.status().await?;
    let name = storage_name(node);
    report::step(&format!(
        "the data that only {name} had is given up; its chains continue with older copies"
    ));
    for chain in member_of(&known, node) {
        if let Some(out) = way_out(chain) {
            report::step(&format!(
                "chain {} comes back when {}",
                chain.id,
                dfs_health::way_back(&known, &out)
            ));
        }
    }
    Ok(Receipt::default())
}

async fn begin_drain(client: &AdminClient, node: StorageId) -> Outcome<()> {
    let known = client.status().await?;
    // The group has better words for too few nodes.
    let has_spare = known.routing.nodes.len() > dfs_common::level::REPLICATION_TARGET;
    match dfs_health::lack_of_room(&known, &[node].into()).filter(|_| has_spare) {
        Some(why) => Err(Failure::new(why)),
        None => Ok(client.administer(node, NodeAction::Drain).await?),
    }
}

fn member_of(status: &ClusterStatus, node: StorageId) -> impl Iterator<Item = &ChainInfo> {
    let chains = status.routing.chains.values();
    chains.filter(move |chain| chain.state_of(node).is_some())
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct NodeView {
    pub name: String,
    pub machine: Option<String>,
    pub address: String,
    pub alive: bool,
    pub duty: String,
    pub used_bytes: u64,
    pub total_bytes: u64,
    pub chains: Vec<u32>,
}

pub(crate) async fn show(admin: &Admin, request: &NodeRequest) -> Outcome<NodeView> {
    let node = storage(&request.name)?;
    let known = admin.client().await?.status().await?;
    let name = storage_name(node);
    let (Some(info), Some(soft)) = (known.routing.nodes.get(&node), known.storage.get(&node)) else {
        return Err(Failure::new(format!("{name} is not in the cluster; see: dfs status")).because(ErrorCode::NotFound));
    };
    Ok(NodeView {
        name,
        machine: status::machine_of(&known, node.into()),
        address: info.address.to_string(),
        alive: info.alive,
        duty: status::duty(info.duty).to_owned(),
        used_bytes: soft.used_bytes,
        total_bytes: soft.total_bytes,
        chains: member_of(&known, node).map(|chain| chain.id.get()).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use dfs_command::failure::Code;

    #[test]
    fn names_of_storage_nodes_are_told_from_others() {
        assert_eq!(storage("storage-4").ok(), Some(StorageId(4)));
        for wrong in ["4", "meta-1", "storage-", "storage-99999999999", ""] {
            assert_eq!(
                storage(wrong).err().map(|failure| failure.code),
                Some(Code::Usage),
                "{wrong:?}"
            );
        }
    }
}
