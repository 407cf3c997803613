//! Prints the status for people.

use dfs_admin::cluster::status::{ChainMemberView, ChainView, ResyncView, StatusView, StorageView};
use dfs_command::output;
use itertools::Itertools;

use crate::columns::Columns;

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

pub(crate) fn print_status(view: &StatusView) {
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
    Columns::of(&view.meta.members)
        .column("METADATA", |it| &it.name)
        .column("STATE", |it| output::coloured(it.state))
        .column("ADDRESS", |it| &it.address)
        .optional("LOG INDEX", |it| it.log_index)
        .optional("USED", |it| it.used_bytes.map(output::bytes))
        .optional("TOTAL", |it| it.total_bytes.map(output::bytes))
        .optional("MACHINE", |it| it.machine.as_ref())
        .print();
    output::line("");
    if !view.keys.is_empty() {
        Columns::of(&view.keys)
            .column("KEYS", |it| &it.name)
            .column("STATE", |it| output::coloured(it.state))
            .column("ADDRESS", |it| &it.address)
            .optional("LOG INDEX", |it| it.log_index)
            .optional("WRAPPER", |it| it.wrapper)
            .optional("MACHINE", |it| it.machine.as_ref())
            .print();
        output::line("");
    }
    print_storage(&view.storage);
    output::line("");
    if !view.gateways.is_empty() {
        Columns::of(&view.gateways)
            .column("GATEWAY", |it| &it.name)
            .column("STATE", |it| output::coloured(it.state))
            .print();
        output::line("");
    }
    // There are many shard chains, and `dfs chain list` has them all.
    let is_plain =
        |it: &ChainView| dfs_common::ChainId(it.id).is_shard() && it.members.iter().all(|it| it.state == "serving");
    print_chains(&Vec::from_iter(view.chains.iter().filter(|it| !is_plain(it)).cloned()));
    for resync in &view.resyncs {
        output::line(&resync_line(resync));
    }
    for finding in &view.findings {
        output::line(&format!("! {}: {}", finding.code, finding.detail));
    }
}

pub(crate) fn print_storage(nodes: &[StorageView]) {
    Columns::of(nodes)
        .column("STORAGE", |it| &it.name)
        .column("STATE", |it| output::coloured(it.state))
        .column("DUTY", |it| it.duty)
        .column("ADDRESS", |it| &it.address)
        .column("USED", |it| output::bytes(it.used_bytes))
        .column("TOTAL", |it| output::bytes(it.total_bytes))
        .column("CLASS", |it| it.class.map_or_else(|| "-".to_owned(), String::from))
        .optional("MACHINE", |it| it.machine.as_ref())
        .print();
}

pub(crate) fn print_chains(chains: &[ChainView]) {
    Columns::of(chains)
        .column("CHAIN", |it| it.id)
        .column("EPOCH", |it| it.epoch)
        .column("MEMBERS, HEAD FIRST", members)
        .print();
}

pub(super) fn members(chain: &ChainView) -> String {
    let cell = |it: &ChainMemberView| format!("{} {}", it.name, output::coloured(&it.state));
    chain.members.iter().map(cell).join(", ")
}
