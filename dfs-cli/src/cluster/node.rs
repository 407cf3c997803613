//! `dfs node`: adds, inspects, maintains and removes storage nodes.

use std::collections::BTreeSet;
use std::path::Path;

use dfs_chain::way_out;
use dfs_client::AdminClient;
use dfs_common::wire::meta::{ClusterStatus, NodeAction};
use dfs_common::{ChainId, ChainInfo, NodeName, Role, StorageId};
use dfs_health::chain_list;
use serde::Serialize;

use crate::args::{ClusterArgs, NodeVerb, ShowArgs};
use crate::cluster::status;
use crate::failure::{Code, Failure, Outcome};
use crate::init;
use crate::names::storage_name;
use crate::output;
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &NodeVerb) -> Outcome {
    match verb {
        NodeVerb::Add { directory, node, data } => add(directory, node, data.as_deref()),
        NodeVerb::Token { node, token } => crate::members::join::node(node, token),
        NodeVerb::List(show) => block_on(async {
            let client = status::connect(&show.cluster).await?;
            let nodes = status::view(&client.status().await?).storage;
            client.close().await;
            output::print(show.output, &nodes, || super::tables::print_storage(&nodes))
        }),
        NodeVerb::Show { name, show } => block_on(show_one(storage(name)?, show)),
        NodeVerb::Drain {
            name,
            wait: false,
            cluster,
        } => block_on(drain(storage(name)?, cluster)),
        NodeVerb::Drain {
            name,
            wait: true,
            cluster,
        } => block_on(drain_to_the_end(storage(name)?, cluster)),
        NodeVerb::Undrain { name, cluster } => {
            let said = format!("{name} keeps its chains, and takes new ones");
            block_on(send_action(storage(name)?, NodeAction::Undrain, cluster, &said))
        }
        NodeVerb::Maintenance { name, end, cluster } => {
            let (action, said) = if *end {
                (
                    NodeAction::EndMaintenance,
                    format!("the maintenance of {name} has ended: other nodes may take its place again"),
                )
            } else {
                let said = format!(
                    "no other node takes the place of {name} while it is down; when it is back: dfs node maintenance {name} --end"
                );
                (NodeAction::BeginMaintenance, said)
            };
            block_on(send_action(storage(name)?, action, cluster, &said))
        }
        NodeVerb::Remove { name, cluster } => {
            let said = format!("{name} is removed; delete its directory and its certificate's key");
            block_on(send_action(storage(name)?, NodeAction::Remove, cluster, &said))
        }
        NodeVerb::AcceptDataLoss { name, cluster } => block_on(accept_data_loss(storage(name)?, cluster)),
        NodeVerb::Trust { name, i_know, cluster } => {
            let node = storage(name)?;
            if !i_know {
                return Err(Failure::usage(format!(
                    "after a failed write or sync, nobody knows what is on a disk, so {name} waits until its peers have copied its data anew. If the \
                     disk works (see the kernel's log), or no other copy is left, make the node open its store as it is: \
                     dfs node trust {name} --i-know"
                )));
            }
            let said = format!("{name} reopens its store; its peers repair what is damaged there: dfs health detail");
            block_on(send_action(node, NodeAction::Trust, cluster, &said))
        }
        NodeVerb::OkToStop { names, show } => {
            let nodes = names
                .iter()
                .map(|name| storage(name).map(NodeName::from))
                .collect::<Outcome<BTreeSet<_>>>()?;
            block_on(crate::cluster::stopping::check(|_| Ok(nodes), show))
        }
    }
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

fn add(directory: &Path, node: &str, data: Option<&str>) -> Outcome {
    let directory = std::path::absolute(directory)?;
    let member = init::parse_member(node)?;
    let home = init::add_storage(&directory, &member, data)?;
    output::line(&format!("{} is ready. Next:", home.display()));
    output::line("  1. copy it to its machine, keep its files readable by the server alone");
    output::line("  2. there: dfs storage --config node.toml");
    output::line("It joins, and chains move to it by themselves: dfs chain watch");
    Ok(Code::Ok)
}

async fn send_action(node: StorageId, action: NodeAction, cluster: &ClusterArgs, said: &str) -> Outcome {
    let client = status::connect(cluster).await?;
    let sent = client.administer(node, action).await;
    client.close().await;
    sent?;
    output::line(said);
    Ok(Code::Ok)
}

/// Gives up the data that only this node had, and prints what its chains still wait for.
async fn accept_data_loss(node: StorageId, cluster: &ClusterArgs) -> Outcome {
    let client = status::connect(cluster).await?;
    client.administer(node, NodeAction::AcceptDataLoss).await?;
    let known = client.status().await?;
    client.close().await;
    let name = storage_name(node);
    output::line(&format!(
        "the data that only {name} had is given up; its chains continue with older copies"
    ));
    let member = |chain: &&ChainInfo| chain.state_of(node).is_some();
    for chain in known.routing.chains.values().filter(member) {
        if let Some(out) = way_out(chain) {
            output::line(&format!(
                "chain {} comes back when {}",
                chain.id,
                dfs_health::way_back(&known, &out)
            ));
        }
    }
    Ok(Code::Ok)
}

async fn begin_drain(client: &dfs_client::AdminClient, node: StorageId) -> Outcome<()> {
    let known = client.status().await?;
    // The group has better words for too few nodes.
    let has_spare = known.routing.nodes.len() > dfs_common::level::REPLICATION_TARGET;
    match dfs_health::lack_of_room(&known, &[node].into()).filter(|_| has_spare) {
        Some(why) => Err(crate::failure::Failure::new(why)),
        None => Ok(client.administer(node, NodeAction::Drain).await?),
    }
}

async fn drain(node: StorageId, cluster: &ClusterArgs) -> Outcome {
    let client = status::connect(cluster).await?;
    begin_drain(&client, node).await?;
    let name = storage_name(node);
    let chains = member_of(&client.status().await?, node);
    client.close().await;
    output::line(&format!(
        "{name} is in {} chains, which now move to other nodes; see: dfs node show {name}. When it is in none: stop it, then dfs node remove {name}",
        chains.len()
    ));
    Ok(Code::Ok)
}

async fn drain_to_the_end(node: StorageId, cluster: &ClusterArgs) -> Outcome {
    let (client, name) = (status::connect(cluster).await?, storage_name(node));
    let all = member_of(&client.status().await?, node).len();
    begin_drain(&client, node).await?;
    let progress = dfs_console::Progress::new(&format!("draining {name}"));
    while let left @ 1.. = member_of(&client.status().await?, node).len() {
        progress.show(all.saturating_sub(left) as u64, all as u64);
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    }
    drop(progress);
    client.close().await;
    output::line(&format!("{name} is in no chain: stop it, then dfs node remove {name}"));
    Ok(Code::Ok)
}

fn member_of(status: &ClusterStatus, node: StorageId) -> Vec<ChainId> {
    let chains = status.routing.chains.values();
    chains
        .filter(|chain| chain.state_of(node).is_some())
        .map(|chain| chain.id)
        .collect()
}

#[derive(Debug, Serialize)]
struct NodeView {
    name: String,
    machine: Option<String>,
    address: String,
    alive: bool,
    duty: String,
    used_bytes: u64,
    total_bytes: u64,
    chains: Vec<u32>,
}

async fn show_one(node: StorageId, show: &ShowArgs) -> Outcome {
    let client: AdminClient = status::connect(&show.cluster).await?;
    let known = client.status().await?;
    client.close().await;
    let name = storage_name(node);
    let (Some(info), Some(soft)) = (known.routing.nodes.get(&node), known.storage.get(&node)) else {
        return Err(Failure::new(format!("{name} is not in the cluster; see: dfs status")));
    };
    let chains = member_of(&known, node);
    let view = NodeView {
        name: name.clone(),
        machine: status::machine_of(&known, node.into()),
        address: info.address.to_string(),
        alive: info.alive,
        duty: status::duty(info.duty).to_owned(),
        used_bytes: soft.used_bytes,
        total_bytes: soft.total_bytes,
        chains: chains.iter().map(|chain| chain.get()).collect(),
    };
    output::print(show.output, &view, || {
        output::line(&format!(
            "{name}   {}   {}   {} of {}",
            view.duty,
            if view.alive { "up" } else { "down" },
            output::bytes(view.used_bytes),
            output::bytes(view.total_bytes)
        ));
        if chains.is_empty() {
            output::line("in no chain");
        } else {
            output::line(&format!("in {}", chain_list(&chains)));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
