//! Prints the status for people.

use dfs_admin::Admin;
use dfs_admin::cluster::status::{ChainView, ResyncView, StatusView, StorageView};
use dfs_command::{Outcome, ShowArgs, Table, output};

use crate::calling;

pub(crate) fn show(show: &ShowArgs) -> Outcome {
    calling::list(show, Admin::status, print_status)
}

pub(crate) fn resync_line(resync: &ResyncView) -> String {
    format!(
        "resync of chain {} to {}: {} of {} chunks, {} of {}, {} %",
        resync.chain,
        resync.to,
        resync.chunks_done,
        resync.chunks_total,
        output::bytes(resync.bytes_done),
        output::bytes(resync.bytes_total),
        resync.percent()
    )
}

fn print_status(view: &StatusView) {
    output::line(&format!(
        "cluster {}   health {}   leader {}   {}",
        view.cluster,
        output::coloured(&view.health.to_string()),
        view.meta.leader.as_deref().unwrap_or("none"),
        if view.meta.byzantine {
            "byzantine mode".to_owned()
        } else {
            format!("term {}", view.meta.term)
        }
    ));
    output::document(&format!(
        "{} inodes, {} orphans, {} sessions\n",
        view.inodes, view.orphans, view.sessions
    ));
    let mut meta = Table::new(&["METADATA", "STATE", "ADDRESS", "LOG INDEX", "USED", "TOTAL", "MACHINE"]);
    for member in &view.meta.members {
        meta.row([
            member.name.clone(),
            output::coloured(member.state),
            member.address.clone(),
            member
                .log_index
                .map_or_else(|| "-".to_owned(), |index| index.to_string()),
            member.used_bytes.map_or_else(|| "-".to_owned(), output::bytes),
            member.total_bytes.map_or_else(|| "-".to_owned(), output::bytes),
            output::or_dash(member.machine.as_slice()),
        ]);
    }
    meta.print();
    output::line("");
    if !view.keys.is_empty() {
        let mut keys = Table::new(&["KEYS", "STATE", "ADDRESS", "LOG INDEX", "WRAPPER", "MACHINE"]);
        for server in &view.keys {
            let known = [
                server.log_index.map(|it| it.to_string()),
                server.wrapper.map(|it| it.to_string()),
                server.machine.clone(),
            ];
            let cells = [
                server.name.clone(),
                output::coloured(server.state),
                server.address.clone(),
            ];
            keys.row(
                cells
                    .into_iter()
                    .chain(known.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))),
            );
        }
        keys.print();
        output::line("");
    }
    print_storage(&view.storage);
    output::line("");
    if !view.gateways.is_empty() {
        output::table(["GATEWAY", "STATE"], &view.gateways, |gateway| {
            [gateway.name.clone(), output::coloured(gateway.state)]
        });
        output::line("");
    }
    print_chains(&view.chains);
    for resync in &view.resyncs {
        output::line(&resync_line(resync));
    }
    for finding in &view.findings {
        output::line(&format!("! {}: {}", finding.code, finding.detail));
    }
}

pub(crate) fn print_storage(nodes: &[StorageView]) {
    output::table(
        ["STORAGE", "STATE", "DUTY", "ADDRESS", "USED", "TOTAL", "MACHINE"],
        nodes,
        |node| {
            [
                node.name.clone(),
                output::coloured(node.state),
                node.duty.to_owned(),
                node.address.clone(),
                output::bytes(node.used_bytes),
                output::bytes(node.total_bytes),
                output::or_dash(node.machine.as_slice()),
            ]
        },
    );
}

pub(crate) fn print_chains(chains: &[ChainView]) {
    let mut table = Table::new(&["CHAIN", "EPOCH", "MEMBERS, HEAD FIRST"]);
    for chain in chains {
        let members = chain
            .members
            .iter()
            .map(|member| format!("{} {}", member.name, output::coloured(&member.state)));
        table.row([
            chain.id.to_string(),
            chain.epoch.to_string(),
            members.collect::<Vec<_>>().join(", "),
        ]);
    }
    table.print();
}
