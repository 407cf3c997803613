//! The classes of disks, and the room in each.

use std::collections::BTreeSet;

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::tiering::TierChange;
use dfs_common::{ClassName, NodeName, Role, Scheme, StorageId, Tier};
use itertools::Itertools;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::machine_of;
use crate::machine::list::servers_in;
use crate::messages::{Empty, Receipt};
use crate::names::storage_name;

#[derive(Debug, Serialize, JsonSchema)]
pub struct ClassView {
    /// `any` stands for all disks.
    pub class: String,
    /// Without those that drain.
    pub nodes: Vec<String>,
    pub machines: usize,
    /// On its disks.
    pub used_bytes: u64,
    pub total_bytes: u64,
    /// What more files can take as replicas. `None`: it has fewer than three disks.
    pub free_bytes: Option<u64>,
    /// The same with erasure coding. `None`: it has fewer than six machines.
    pub free_coded_bytes: Option<u64>,
    /// Whether a directory, a rule or a move has named it.
    pub in_use: bool,
}

#[derive(Debug, Args)]
pub struct ClassAssignment {
    /// A name of up to 16 letters, digits, - and _, such as ssd, hdd or nvme
    #[arg(value_parser = dfs_command::args::plain::<ClassName>)]
    pub class: ClassName,
    /// Storage nodes such as storage-4, or machines, rack:NAME or site:NAME for all their disks
    #[arg(required = true, value_name = "NODE")]
    pub names: Vec<String>,
}

#[derive(Debug, Args)]
pub struct ClassRelease {
    /// The class
    #[arg(value_parser = dfs_command::args::plain::<ClassName>)]
    pub class: ClassName,
}

pub(crate) async fn release(admin: &Admin, ClassRelease { class }: &ClassRelease) -> Outcome<Receipt> {
    admin
        .client()
        .await?
        .change_tiering(TierChange::Release(*class))
        .await?;
    Ok(Receipt::new(format!(
        "the files of class {class} may use all disks now"
    )))
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<ClassView>> {
    let status = admin.status_client().await?.status().await?;
    let (routing, disks) = (&status.routing, dfs_health::disks(&status));
    let used: Vec<_> = routing
        .classes
        .tiers()
        .into_iter()
        .map(|tier| tier.class)
        .chain([None])
        .collect();
    let view = |class: Option<ClassName>| {
        let nodes: Vec<_> = routing
            .nodes
            .values()
            .filter(|it| it.duty != dfs_common::Duty::Draining)
            .map(|it| it.id)
            .filter(|&it| routing.classes.admits(it, class))
            .collect();
        let sizes = nodes.iter().filter_map(|node| disks.get(node));
        let free = |scheme| {
            let tier = Tier { class, scheme };
            dfs_chain::shortage(routing, tier)
                .is_none()
                .then(|| dfs_chain::capacity(routing, tier, &disks).free_bytes)
        };
        ClassView {
            class: ClassName::text_of(class),
            machines: nodes
                .iter()
                .map(|&it| machine_of(&status, it.into()).ok_or(it))
                .unique()
                .count(),
            used_bytes: sizes.clone().map(|it| it.1).sum(),
            total_bytes: sizes.map(|it| it.0).sum(),
            free_bytes: free(Scheme::Replicas),
            free_coded_bytes: free(Scheme::Coded),
            in_use: used.contains(&class),
            nodes: nodes.into_iter().map(storage_name).collect(),
        }
    };
    let all: BTreeSet<_> = routing
        .classes
        .nodes
        .values()
        .copied()
        .map(Some)
        .chain(used.clone())
        .collect();
    Ok(all.into_iter().map(view).collect())
}

pub(crate) async fn assign(admin: &Admin, ClassAssignment { class, names }: &ClassAssignment) -> Outcome<Receipt> {
    let client = admin.client().await?;
    let (status, mut nodes) = (client.status().await?, BTreeSet::new());
    for name in names {
        let servers = match name.trim().parse::<NodeName>() {
            Ok(node) if node.role == Role::Storage => BTreeSet::from([node]),
            _ => servers_in(&status, std::slice::from_ref(name))?,
        };
        let disks = servers.into_iter().filter(|it| it.role == Role::Storage);
        nodes.extend(disks.map(|it| StorageId(u32::try_from(it.number).unwrap_or(u32::MAX))));
    }
    if nodes.is_empty() {
        return Err(Failure::usage("these machines have no disks"));
    }
    // So that a refusal changes nothing.
    let mut after = status.routing.clone();
    nodes
        .iter()
        .try_for_each(|&node| dfs_chain::class_node(&mut after, node, *class).map(drop))?;
    for &node in &nodes {
        client.change_tiering(TierChange::SetClass(node, *class)).await?;
    }
    let names = nodes.into_iter().map(storage_name).join(", ");
    Ok(Receipt::new(format!("class {class}: {names}")))
}
