//! Lists machines, and finds those that names stand for.

use std::collections::BTreeSet;

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ErrorCode, NodeName};
use dfs_health::{Machine, machines};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status;
use crate::cluster::stopping::{self, OkToStop};
use crate::messages::Empty;

#[derive(Debug, Args)]
pub struct DomainArgs {
    /// Names of machines, or rack:NAME or site:NAME for all machines there
    #[arg(required = true, value_name = "MACHINE")]
    pub names: Vec<String>,
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<MachineView>> {
    let known = admin.status_client().await?.status().await?;
    let all = machines(&known).into_iter();
    Ok(all.map(|(name, machine)| view(&known, name, machine)).collect())
}

pub(crate) async fn ok_to_stop(admin: &Admin, request: &DomainArgs) -> Outcome<OkToStop> {
    stopping::check(admin, |status| servers_in(status, &request.names)).await
}

/// The servers on these machines, and on all in a `rack:NAME` or `site:NAME`.
pub(crate) fn servers_in(status: &ClusterStatus, names: &[String]) -> Outcome<BTreeSet<NodeName>> {
    let (all, mut servers) = (machines(status), BTreeSet::new());
    for wanted in names {
        let is_meant = |(name, machine): &(&String, &Machine)| match wanted.split_once(':') {
            Some(("rack", rack)) => machine.rack.as_deref() == Some(rack),
            Some(("site", site)) => machine.site.as_deref() == Some(site),
            _ => *name == wanted,
        };
        if !all.iter().any(|it| is_meant(&it)) {
            return Err(
                Failure::new(format!("{wanted} is not in the cluster; see: dfs machine list"))
                    .because(ErrorCode::NotFound),
            );
        }
        servers.extend(all.iter().filter(is_meant).flat_map(|(_, machine)| &machine.servers));
    }
    Ok(servers)
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct MachineView {
    pub name: String,
    /// `up`, `down`, or `degraded` if only some of its servers answer.
    pub state: &'static str,
    /// Those of its storage nodes: `active`, `draining`, `maintenance`, `retiring`.
    pub duties: BTreeSet<&'static str>,
    pub rack: Option<String>,
    pub site: Option<String>,
    pub servers: Vec<String>,
    pub silent: Vec<String>,
    pub used_bytes: u64,
    pub total_bytes: u64,
}

fn view(known: &ClusterStatus, name: String, machine: Machine) -> MachineView {
    let nodes = || {
        known
            .routing
            .nodes
            .values()
            .filter(|info| machine.servers.contains(&info.id.into()))
    };
    let disks = || nodes().filter_map(|info| known.storage.get(&info.id));
    MachineView {
        name,
        state: match machine.silent.len() {
            0 => "up",
            silent if silent == machine.servers.len() => "down",
            _ => "degraded",
        },
        duties: nodes()
            .map(|info| {
                if info.is_retiring {
                    "retiring"
                } else {
                    status::duty(info.duty)
                }
            })
            .collect(),
        servers: machine.servers.iter().map(ToString::to_string).collect(),
        silent: machine.silent.iter().map(ToString::to_string).collect(),
        used_bytes: disks().map(|disk| disk.used_bytes).sum(),
        total_bytes: disks().map(|disk| disk.total_bytes).sum(),
        rack: machine.rack,
        site: machine.site,
    }
}
