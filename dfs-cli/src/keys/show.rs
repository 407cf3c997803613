//! Prints the key servers, the keys, and the evidence of `dfs shred`.

use dfs_admin::keys::retire::ShredEvidence;
use dfs_admin::keys::show::{KeyServiceView, VolumeKeysView, describe};
use dfs_admin::{Admin, Empty};
use dfs_command::{Code, Outcome, ShowArgs, output};
use dfs_common::wire::keys::list_versions;

use crate::calling;
use crate::columns::Columns;

pub(super) fn status(show: &ShowArgs) -> Outcome {
    let view = calling::call(&show.cluster, Admin::keys_status, &Empty {})?;
    output::print(show.output, &view, || print_status(&view))?;
    let is_well = view.serves && view.servers.iter().all(|server| server.problem.is_none());
    Ok(if is_well { Code::Ok } else { Code::Degraded })
}
pub(super) fn print_list(views: &[VolumeKeysView]) {
    Columns::of(views)
        .column("ID", |it| it.id)
        .column("VOLUME", |it| it.path.as_deref().unwrap_or("(removed)"))
        .column("CURRENT", |it| it.current)
        .column("SINCE", |it| &it.current_since)
        .column("VERSIONS", |it| it.versions)
        .optional("RETIRING", |it| match (list_versions(&it.retiring), &it.progress) {
            (versions, Some(progress)) => Some(format!("{versions}: {}", describe(progress))),
            (versions, None) => (!versions.is_empty()).then_some(versions),
        })
        .print();
}

fn print_status(view: &KeyServiceView) {
    Columns::of(&view.servers)
        .column("SERVER", |it| &it.name)
        .column("STATE", |it| output::coloured(it.state))
        .optional("WRAPPER", |it| it.wrapper)
        .optional("MASTER KEY", |it| {
            let generation = it.generation.filter(|_| it.has_master_key)?;
            Some(format!("generation {generation}"))
        })
        .optional("PROBLEM", |it| it.problem.as_ref())
        .print();
    let has_leader = view.servers.iter().any(|server| server.state == "leader");
    output::paragraph(match (view.serves, has_leader, view.has_custodians) {
        (true, _, true) => "Two custodians can restore the master key.",
        (true, _, false) => "There are no custodians; see: dfs keys custodians init --help",
        (false, false, _) => "No keys are handed out until a majority of the key servers has elected a leader.",
        (false, true, true) => "No keys are handed out: repair a wrapper, or run dfs keys custodians recover",
        (false, true, false) => "No keys are handed out: repair a wrapper.",
    });
}

pub(crate) fn print(evidence: &ShredEvidence) {
    for what in &evidence.shredded {
        output::line(&format!("shredded   {what}"));
    }
    for it in &evidence.destroyed {
        let versions = list_versions(&it.versions);
        output::line(&format!(
            "destroyed  key version {versions} of volume {}, at {}, by {}",
            it.volume, it.at, it.by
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
