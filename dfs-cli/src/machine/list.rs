//! `dfs machine list`, and the machines that names stand for.

use std::collections::BTreeSet;

use dfs_common::NodeName;
use dfs_common::wire::meta::ClusterStatus;
use dfs_health::{Machine, machines};
use serde::Serialize;

use crate::args::ShowArgs;
use crate::cluster::status;
use crate::failure::{Failure, Outcome};
use crate::output::{self, Table};

/// The servers on these machines, and on all in a `rack:NAME` or `site:NAME`.
pub(super) fn servers_in(status: &ClusterStatus, names: &[String]) -> Outcome<BTreeSet<NodeName>> {
    let (all, mut servers) = (machines(status), BTreeSet::new());
    for wanted in names {
        let is_meant = |(name, machine): &(&String, &Machine)| match wanted.split_once(':') {
            Some(("rack", rack)) => machine.rack.as_deref() == Some(rack),
            Some(("site", site)) => machine.site.as_deref() == Some(site),
            _ => *name == wanted,
        };
        if !all.iter().any(|it| is_meant(&it)) {
            return Err(Failure::new(format!(
                "{wanted} is not in the cluster; see: dfs machine list"
            )));
        }
        servers.extend(all.iter().filter(is_meant).flat_map(|(_, machine)| &machine.servers));
    }
    Ok(servers)
}

#[derive(Debug, Serialize)]
struct MachineView {
    name: String,
    /// `up`, `down`, or `degraded` if only some of its servers answer.
    state: &'static str,
    /// Those of its storage nodes: `active`, `draining`, `maintenance`, `retiring`.
    duties: BTreeSet<&'static str>,
    rack: Option<String>,
    site: Option<String>,
    servers: Vec<String>,
    silent: Vec<String>,
    used_bytes: u64,
    total_bytes: u64,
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

pub(super) async fn show(show: &ShowArgs) -> Outcome {
    let client = crate::config::find_for_status(&show.cluster)?.connect_admin().await?;
    let known = client.status().await?;
    client.close().await;
    let views: Vec<_> = machines(&known)
        .into_iter()
        .map(|(name, machine)| view(&known, name, machine))
        .collect();
    output::print(show.output, &views, || {
        let mut table = Table::new(&["MACHINE", "STATE", "DUTY", "RACK", "SITE", "USED", "TOTAL", "SERVERS"]);
        for it in &views {
            table.row([
                it.name.clone(),
                output::coloured(it.state),
                output::or_dash(&it.duties.iter().map(ToString::to_string).collect::<Vec<_>>()),
                output::or_dash(it.rack.as_slice()),
                output::or_dash(it.site.as_slice()),
                output::bytes(it.used_bytes),
                output::bytes(it.total_bytes),
                it.servers.join(" "),
            ]);
        }
        table.print();
    })
}
