//! `dfs resync`: shows the progress of resyncs, pauses and resumes them.

use dfs_admin::cluster::resync::ResyncStatus;
use dfs_admin::{Admin, Empty};
use dfs_command::{Outcome, output};

use crate::args::ResyncVerb;
use crate::calling;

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
    output::table(
        ["CHAIN", "TO", "CHUNKS", "OF", "COPIED", "OF", "DONE"],
        &view.resyncs,
        |resync| {
            [
                resync.chain.to_string(),
                resync.to.clone(),
                resync.chunks_done.to_string(),
                resync.chunks_total.to_string(),
                output::bytes(resync.bytes_done),
                output::bytes(resync.bytes_total),
                format!("{} %", resync.percent()),
            ]
        },
    );
    let left = view
        .seconds_left
        .map_or_else(String::new, |seconds| format!(", about {seconds} s"));
    output::line(&format!(
        "{}/s, {} left{left} (without chains that wait for their turn)",
        output::bytes(view.bytes_per_second),
        output::bytes(view.bytes_left)
    ));
}
