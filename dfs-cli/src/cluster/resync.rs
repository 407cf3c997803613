//! `dfs resync`: shows the progress of resyncs, pauses and resumes them.

use dfs_admin::cluster::resync::ResyncStatus;
use dfs_admin::{Admin, Empty};
use dfs_command::{Outcome, output};

use crate::args::ResyncVerb;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(verb: &ResyncVerb) -> Outcome {
    match verb {
        ResyncVerb::Status(show) => calling::list(show, Admin::resync_status, print),
        ResyncVerb::Pause(cluster) => calling::send(cluster, Admin::resync_pause, &Empty {}),
        ResyncVerb::Resume(cluster) => calling::send(cluster, Admin::resync_resume, &Empty {}),
    }
}

fn print(view: &ResyncStatus) {
    if view.paused {
        output::line("paused; to continue: dfs resync resume");
    }
    if view.resyncs.is_empty() {
        output::line("nothing is being copied");
        return;
    }
    Columns::of(&view.resyncs)
        .column("CHAIN", |it| it.chain)
        .column("TO", |it| &it.to)
        .column("CHUNKS", |it| it.chunks_done)
        .column("OF", |it| it.chunks_total)
        .column("COPIED", |it| output::bytes(it.bytes_done))
        .column("OF", |it| output::bytes(it.bytes_total))
        .column("DONE", |it| format!("{} %", it.percent()))
        .print();
    let left = view
        .seconds_left
        .map_or_else(String::new, |seconds| format!(", about {seconds} s"));
    output::line(&format!(
        "{}/s, {} left{left} (without chains that wait for their turn)",
        output::bytes(view.bytes_per_second),
        output::bytes(view.bytes_left)
    ));
}
