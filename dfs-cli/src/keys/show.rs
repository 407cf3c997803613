//! `dfs keys status` and `dfs keys list`.

use dfs_common::wire::keys::{KeyServerStatus, Progress, WrapperKind, list_versions};
use dfs_common::{KekVersion, MetaId, Result};
use serde::Serialize;

use super::snapshot::{Snapshot, volume_paths};
use crate::args::ShowArgs;
use crate::config;
use crate::failure::{Code, Outcome};
use crate::output::{self, Table};

#[derive(Debug, Serialize)]
struct StatusView {
    /// Whether a leader hands out keys.
    serves: bool,
    has_custodians: bool,
    servers: Vec<ServerView>,
}

#[derive(Debug, Serialize)]
struct ServerView {
    name: String,
    state: &'static str,
    wrapper: Option<WrapperKind>,
    generation: Option<u64>,
    has_master_key: bool,
    problem: Option<String>,
}

#[derive(Debug, Serialize)]
struct VolumeView {
    id: u32,
    /// `None`: it was removed.
    path: Option<String>,
    current: KekVersion,
    current_since: String,
    versions: u32,
    retiring: std::collections::BTreeSet<KekVersion>,
    progress: Option<Progress>,
}

pub(super) async fn status(arguments: &ShowArgs) -> Outcome {
    let client = config::find(&arguments.cluster)?.connect_admin().await?;
    let snapshot = Snapshot::take(&client).await?;
    client.close().await;
    let newest = snapshot.newest()?;
    let view = StatusView {
        serves: snapshot.answers().any(|(_, status)| status.report.serves),
        has_custodians: newest.report.has_custodians,
        servers: snapshot.0.iter().map(|(&id, status)| server_view(id, status)).collect(),
    };
    output::print(arguments.output, &view, || print_status(&view))?;
    let is_well = view.serves && view.servers.iter().all(|server| server.problem.is_none());
    Ok(if is_well { Code::Ok } else { Code::Degraded })
}

fn server_view(id: MetaId, status: &Result<KeyServerStatus>) -> ServerView {
    let known = status.as_ref().ok();
    ServerView {
        name: format!("keys-{id}"),
        state: known.map_or("down", |status| if status.leads { "leader" } else { "follower" }),
        wrapper: known.map(|status| status.report.wrapper),
        generation: known.and_then(|status| Some(status.master?.id.generation)),
        has_master_key: known.is_some_and(|status| status.has_master),
        problem: match status {
            Err(error) => Some(error.detail.clone()),
            Ok(status) => {
                let lacks = || (!status.has_master).then(|| "it does not have the master key".to_owned());
                status.report.wrapper_fault.clone().or_else(lacks)
            }
        },
    }
}

fn print_status(view: &StatusView) {
    let mut table = Table::new(&["SERVER", "STATE", "WRAPPER", "MASTER KEY", "PROBLEM"]);
    let or_none = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    for server in &view.servers {
        let generation = server.generation.filter(|_| server.has_master_key);
        table.row([
            server.name.clone(),
            output::coloured(server.state),
            or_none(server.wrapper.map(|wrapper| wrapper.to_string())),
            or_none(generation.map(|generation| format!("generation {generation}"))),
            or_none(server.problem.clone()),
        ]);
    }
    table.print();
    let has_leader = view.servers.iter().any(|server| server.state == "leader");
    output::paragraph(match (view.serves, has_leader, view.has_custodians) {
        (true, _, true) => "Two custodians can restore the master key.",
        (true, _, false) => "There are no custodians; see: dfs keys custodians init --help",
        (false, false, _) => "No keys are handed out: a majority of the key servers must run.",
        (false, true, true) => "No keys are handed out: repair a wrapper, or run dfs keys custodians recover",
        (false, true, false) => "No keys are handed out: repair a wrapper.",
    });
}

pub(super) async fn list(arguments: &ShowArgs) -> Outcome {
    let client = config::find(&arguments.cluster)?.connect_admin().await?;
    let snapshot = Snapshot::take(&client).await?;
    let paths = volume_paths(&client).await?;
    client.close().await;
    let volumes = snapshot.newest()?.volumes.iter().map(|(id, volume)| VolumeView {
        id: id.0,
        path: paths.get(id).cloned(),
        current: volume.current,
        current_since: output::utc(volume.current_since),
        versions: volume.versions,
        retiring: volume.retiring.clone(),
        progress: volume.progress.clone().filter(|_| !volume.retiring.is_empty()),
    });
    let views: Vec<_> = volumes.collect();
    output::print(arguments.output, &views, || {
        let mut table = Table::new(&["ID", "VOLUME", "CURRENT", "SINCE", "VERSIONS", "RETIRING"]);
        for view in &views {
            let retiring = view.progress.as_ref().map_or_else(
                || list_versions(&view.retiring),
                |progress| format!("{}: {}", list_versions(&view.retiring), describe(progress)),
            );
            table.row([
                view.id.to_string(),
                view.path.clone().unwrap_or_else(|| "(removed)".to_owned()),
                view.current.to_string(),
                view.current_since.clone(),
                view.versions.to_string(),
                if retiring.is_empty() { "-".to_owned() } else { retiring },
            ]);
        }
        table.print();
    })
}

pub(super) fn describe(progress: &Progress) -> String {
    let waits = progress.waits_for.as_ref().map(|what| format!("; waiting: {what}"));
    format!("{} files done{}", progress.files, waits.unwrap_or_default())
}
