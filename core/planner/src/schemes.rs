//! What replicas and erasure coding cost on a cluster's disks, and how durable each is.

use dfs_chain::{DomainKind, Domains};
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES, fillable_bytes};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ClassName, RoutingTable, Scheme, Tier};
use serde::Serialize;

use crate::copies::{Copies, Disks};

const PETABYTE: f64 = 1e15;

/// One scheme on the disks of one class, as if it had all their data.
#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct SchemeForecast {
    /// `any`: all disks.
    pub class: String,
    /// replicas or erasure-coded.
    pub scheme: String,
    /// Bytes on disks for each byte of a large file.
    pub disk_bytes_per_byte: f64,
    /// Disks of the class's mean size that a petabyte of files fills.
    pub disks_per_petabyte: Option<u64>,
    /// What files can take. `None`: the scheme is not possible.
    pub capacity_bytes: Option<u64>,
    /// The probability that something is lost within a year.
    pub lost_in_a_year: Option<f64>,
    /// Why the scheme is not possible.
    pub lacks: Option<String>,
}

/// The chains that the tier has, or would get.
fn chains_of(routing: &RoutingTable, tier: Tier) -> RoutingTable {
    let mut planned = routing.clone();
    if routing.table_for(tier).is_none()
        && let Ok(Some(event)) = dfs_chain::plan_tables(routing, tier)
    {
        dfs_chain::apply(&mut planned, &[event]);
    }
    dfs_chain::view_of(&planned, tier).into_owned()
}

/// Both schemes on all disks, and on each class if there are several.
#[must_use]
pub fn schemes(status: &ClusterStatus, failures: Disks) -> Vec<SchemeForecast> {
    let (routing, domains) = (&status.routing, Domains::of(&status.routing));
    let disks: dfs_chain::Disks = status
        .storage
        .iter()
        .map(|(&id, it)| (id, (it.total_bytes, it.used_bytes)))
        .collect();
    let mut classes: Vec<_> = routing
        .classes
        .nodes
        .values()
        .copied()
        .map(Some)
        .chain([None])
        .collect();
    classes.sort_unstable();
    classes.dedup();
    classes.truncate(if classes.len() == 2 { 1 } else { usize::MAX });
    let forecast = |tier: Tier| {
        let parts = match tier.scheme {
            Scheme::Replicas => REPLICATION_TARGET as f64,
            Scheme::Coded => SHARDS as f64 / DATA_SHARDS as f64,
        };
        let disk_bytes_per_byte = parts * (1.0 + SEAL_SIZE_BYTES as f64 / BLOCK_SIZE_BYTES as f64);
        let own = disks
            .iter()
            .filter(|(node, (total, _))| *total > 0 && routing.classes.admits(**node, tier.class));
        let mean = own
            .clone()
            .map(|(_, (total, _))| fillable_bytes(*total) as f64)
            .sum::<f64>()
            / own.count() as f64;
        let (shortage, chains) = (dfs_chain::shortage(routing, tier), chains_of(routing, tier));
        let lost = Copies::of(&chains).lost_in_a_year(failures, |node| domains.number(node, DomainKind::Machine));
        SchemeForecast {
            class: ClassName::text_of(tier.class),
            scheme: tier.scheme.to_string(),
            disk_bytes_per_byte,
            #[expect(clippy::cast_sign_loss, reason = "a quotient of sizes")]
            disks_per_petabyte: (mean > 0.0).then(|| (PETABYTE * disk_bytes_per_byte / mean).ceil() as u64),
            capacity_bytes: shortage
                .is_none()
                .then(|| dfs_chain::capacity(routing, tier, &disks).total_bytes),
            lost_in_a_year: (shortage.is_none() && !chains.chains.is_empty()).then_some(lost),
            lacks: shortage.map(|it| it.cause()),
        }
    };
    let tiers = classes
        .into_iter()
        .flat_map(|class| [Scheme::Replicas, Scheme::Coded].map(|scheme| Tier { class, scheme }));
    tiers.map(forecast).collect()
}
