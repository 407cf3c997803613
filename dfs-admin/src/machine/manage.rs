//! Changes the duty of all storage nodes of machines. Each step can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::wire::meta::{ClusterStatus, NodeAction};
use dfs_common::{Duty, NodeName, Role, StorageId};

use super::list::{DomainArgs, servers_in};
use crate::admin::Admin;
use crate::cluster::status;
use crate::messages::Receipt;
use crate::report;

/// An action, and what is said after it.
pub type DutyChange = (NodeAction, &'static str);

pub const UNDRAIN: DutyChange = (NodeAction::Undrain, "the data stays, and new data comes");
pub(crate) const BEGIN_MAINTENANCE: DutyChange = (
    NodeAction::BeginMaintenance,
    "no data is copied to others while it is down; afterwards, repeat this with --end",
);
pub(crate) const END_MAINTENANCE: DutyChange = (NodeAction::EndMaintenance, "the maintenance has ended");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    Drained,
    Removed,
}

#[derive(Debug, Args)]
pub struct EmptyingRequest {
    #[command(flatten)]
    pub which: DomainArgs,
    /// Return when it is done
    #[arg(long)]
    pub wait: bool,
    /// Even if fewer than three machines with disks are left, so that one has two copies
    #[arg(long)]
    pub force: bool,
}

#[derive(Debug, Args)]
pub struct MachineMaintenance {
    #[command(flatten)]
    pub which: DomainArgs,
    /// End the maintenance, because they are back
    #[arg(long)]
    pub end: bool,
}

pub(crate) async fn maintenance(admin: &Admin, request: &MachineMaintenance) -> Outcome<Receipt> {
    let duty = if request.end {
        END_MAINTENANCE
    } else {
        BEGIN_MAINTENANCE
    };
    change(admin, &request.which, duty).await
}

pub(super) fn nodes_among(known: &ClusterStatus, servers: &BTreeSet<NodeName>) -> BTreeSet<StorageId> {
    known
        .routing
        .nodes
        .keys()
        .copied()
        .filter(|&node| servers.contains(&node.into()))
        .collect()
}

async fn administer(client: &AdminClient, nodes: &BTreeSet<StorageId>, action: NodeAction) -> Outcome<()> {
    for &node in nodes {
        client.administer(node, action).await.map_err(Failure::plain)?;
    }
    Ok(())
}

pub(crate) async fn change(admin: &Admin, which: &DomainArgs, (action, said): DutyChange) -> Outcome<Receipt> {
    let client = admin.client().await?;
    let known = client.status().await?;
    let nodes = nodes_among(&known, &servers_in(&known, &which.names)?);
    administer(&client, &nodes, action).await?;
    Ok(Receipt::new(format!("{}: {said}", which.names.join(", "))))
}

pub(crate) async fn empty(admin: &Admin, arguments: &EmptyingRequest, goal: Goal) -> Outcome<Receipt> {
    admin.check_role().await?;
    let (client, names) = (admin.client().await?, arguments.which.names.join(", "));
    let known = client.status().await?;
    let servers = servers_in(&known, &arguments.which.names)?;
    if let Some(&server) = servers
        .iter()
        .find(|it| goal == Goal::Removed && it.role != Role::Storage)
    {
        let machine = status::machine_of(&known, server).unwrap_or_default();
        return Err(Failure::new(format!(
            "{machine} runs {server}, which another machine must take over: dfs machine replace {machine}"
        )));
    }
    let nodes = nodes_among(&known, &servers);
    check_rest(&known, &nodes, arguments)?;
    // First, because a machine that is forgotten cannot be named again.
    if goal == Goal::Removed && !known.key_addresses.is_empty() {
        let machines = servers.iter().filter_map(|&it| status::machine_of(&known, it));
        dismiss(&client, machines.collect()).await?;
    }
    if goal == Goal::Drained || arguments.force {
        administer(&client, &nodes, NodeAction::Drain).await?;
    }
    // The chains of a retiring node wait for a third machine, and those of a draining one do not.
    if goal == Goal::Removed && arguments.force {
        wait(&client, &nodes, Goal::Drained, &names).await?;
    }
    if goal == Goal::Removed {
        administer(&client, &nodes, NodeAction::Retire).await?;
    }
    if arguments.wait {
        wait(&client, &nodes, goal, &names).await?;
    }
    Ok(Receipt::new(match (goal, arguments.wait) {
        (Goal::Drained, true) => format!("{names}: no data is left there"),
        (Goal::Drained, false) => format!("{names}: the data moves to other machines; see: dfs resync status"),
        (Goal::Removed, true) => format!("{names}: removed; the disks can be erased"),
        (Goal::Removed, false) => {
            format!("{names}: the data moves to other machines; keep it running while dfs machine list shows it")
        }
    }))
}

/// Revokes the certificates that machines have from a time when they ran a key server.
async fn dismiss(client: &AdminClient, machines: BTreeSet<String>) -> Outcome<()> {
    for machine in machines {
        match client.dismiss_machine(machine, dfs_command::moment::now()).await {
            // In the release before, no key server leaves a machine that stays.
            Err(error) if error.code == dfs_common::ErrorCode::BadMessage => {}
            dismissed => drop(dismissed.map_err(Failure::plain)?),
        }
    }
    Ok(())
}

async fn wait(client: &AdminClient, nodes: &BTreeSet<StorageId>, goal: Goal, names: &str) -> Outcome<()> {
    let steps_left = |known: ClusterStatus| {
        let members = known
            .routing
            .chains
            .values()
            .flat_map(|chain| &chain.members)
            .map(|member| &member.node);
        let listed = known.routing.nodes.keys().filter(|_| goal == Goal::Removed);
        members.chain(listed).filter(|node| nodes.contains(node)).count() as u64
    };
    let progress = report::Progress::new(&format!("draining {names}"));
    let all = steps_left(client.status().await?);
    while let left @ 1.. = steps_left(client.status().await?) {
        progress.show(all.saturating_sub(left), all);
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// Checks that the other machines can take the data.
fn check_rest(known: &ClusterStatus, leaving: &BTreeSet<StorageId>, arguments: &EmptyingRequest) -> Outcome<()> {
    let rest = known
        .routing
        .nodes
        .values()
        .filter(|info| !leaving.contains(&info.id) && info.duty != Duty::Draining);
    let machines: BTreeSet<_> = rest
        .clone()
        .map(|info| status::machine_of(known, info.id.into()))
        .collect();
    let why = if leaving.is_empty() {
        return Ok(());
    } else if rest.count() < REPLICATION_TARGET {
        "fewer than three disks would be left for the three copies; add a machine first: dfs machine add"
    } else if machines.len() < REPLICATION_TARGET && !arguments.force {
        "fewer than three machines with disks would be left, and the loss of one could lose data; add one first (dfs \
         machine add), or accept that with --force"
    } else {
        return dfs_health::lack_of_room(known, leaving).map_or(Ok(()), |why| Err(Failure::new(why)));
    };
    Err(Failure::new(why))
}
