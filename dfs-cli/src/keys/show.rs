//! Prints the key servers, the keys, and the evidence of `dfs shred`.

use dfs_admin::keys::retire::{DestroyedVersions, ShredEvidence};
use dfs_admin::keys::show::{KeyServiceView, VolumeKeysView, describe};
use dfs_admin::{Admin, Empty};
use dfs_command::{Code, Outcome, ShowArgs, Table, output};
use dfs_common::wire::keys::list_versions;

use crate::calling;

pub(super) fn status(show: &ShowArgs) -> Outcome {
    let view = calling::call(&show.cluster, Admin::keys_status, &Empty {})?;
    output::print(show.output, &view, || print_status(&view))?;
    let is_well = view.serves && view.servers.iter().all(|server| server.problem.is_none());
    Ok(if is_well { Code::Ok } else { Code::Degraded })
}
pub(super) fn print_list(views: &[VolumeKeysView]) {
    let mut table = Table::new(&["ID", "VOLUME", "CURRENT", "SINCE", "VERSIONS", "RETIRING"]);
    for view in views {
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
}

fn print_status(view: &KeyServiceView) {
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

pub(crate) fn print(evidence: &ShredEvidence) {
    for what in &evidence.shredded {
        output::line(&format!("shredded   {what}"));
    }
    for DestroyedVersions {
        volume,
        versions,
        at,
        by,
    } in &evidence.destroyed
    {
        let versions = list_versions(versions);
        output::line(&format!(
            "destroyed  key version {versions} of volume {volume}, at {at}, by {by}"
        ));
    }
    output::line(&format!("confirmed  {}", evidence.confirmed_by.join(", ")));
    if !evidence.clones.is_empty() {
        output::line("These files share its data and stay readable. Shred them too, or its key is not gone:");
    }
    for clone in &evidence.clones {
        output::line(&format!("  - {clone}"));
    }
    output::line("Backups of metadata and storage nodes no longer open it. With such backups, these still could:");
    for way in &evidence.could_still_open {
        output::line(&format!("  - {way}"));
    }
}
