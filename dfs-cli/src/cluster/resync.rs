//! `dfs resync`: shows the progress of resyncs, pauses and resumes them.

use std::time::Duration;

use serde::Serialize;

use crate::args::ResyncVerb;
use crate::cluster::status::{self, ResyncView};
use crate::failure::{Code, Outcome};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

/// Time between the two samples that give the rate.
pub(crate) const BETWEEN: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize)]
struct View {
    paused: bool,
    bytes_per_second: u64,
    bytes_left: u64,
    /// `None`: nothing is left to copy, or nothing is being copied.
    seconds_left: Option<u64>,
    resyncs: Vec<ResyncView>,
}

/// Whether an administrator has paused all resyncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resyncs {
    Running,
    Paused,
}

pub(crate) fn run(verb: &ResyncVerb) -> Outcome {
    match verb {
        ResyncVerb::Status(show) => block_on(async {
            let client = status::connect(&show.cluster).await?;
            let first = client.status().await?;
            tokio::time::sleep(BETWEEN).await;
            let second = client.status().await?;
            client.close().await;
            let state = if second.routing.resyncs_paused {
                Resyncs::Paused
            } else {
                Resyncs::Running
            };
            let view = view(&status::view(&first).resyncs, status::view(&second).resyncs, state);
            output::print(show.output, &view, || print(&view))
        }),
        ResyncVerb::Pause(cluster) => block_on(async {
            let client = status::connect(cluster).await?;
            client.pause_resyncs().await?;
            client.close().await;
            output::line("nothing is copied until: dfs resync resume. Replicas that are out of sync stay out of sync");
            Ok(Code::Ok)
        }),
        ResyncVerb::Resume(cluster) => block_on(async {
            let client = status::connect(cluster).await?;
            client.resume_resyncs().await?;
            client.close().await;
            output::line("copying continues; see: dfs resync status");
            Ok(Code::Ok)
        }),
    }
}

/// Bytes copied between two samples.
pub(crate) fn copied(first: &[ResyncView], second: &[ResyncView]) -> u64 {
    let moved = second.iter().map(|now| {
        let before = first
            .iter()
            .find(|before| before.chain == now.chain && before.to == now.to);
        now.bytes_done
            .saturating_sub(before.map_or(0, |before| before.bytes_done))
    });
    moved.sum()
}

/// Computes the rate from two samples that are a second apart. Pure.
fn view(first: &[ResyncView], second: Vec<ResyncView>, state: Resyncs) -> View {
    let bytes_per_second = copied(first, &second);
    let bytes_left: u64 = second
        .iter()
        .map(|resync| resync.bytes_total.saturating_sub(resync.bytes_done))
        .sum();
    View {
        paused: state == Resyncs::Paused,
        bytes_per_second,
        bytes_left,
        seconds_left: (!second.is_empty() && state == Resyncs::Running)
            .then(|| bytes_left.checked_div(bytes_per_second))
            .flatten(),
        resyncs: second,
    }
}

fn print(view: &View) {
    if view.paused {
        output::line("paused; to continue: dfs resync resume");
    }
    if view.resyncs.is_empty() {
        output::line("nothing is being copied");
        return;
    }
    let mut table = Table::new(&["CHAIN", "TO", "CHUNKS", "OF", "COPIED", "OF", "DONE"]);
    for resync in &view.resyncs {
        table.row([
            resync.chain.to_string(),
            resync.to.clone(),
            resync.chunks_done.to_string(),
            resync.chunks_total.to_string(),
            output::bytes(resync.bytes_done),
            output::bytes(resync.bytes_total),
            format!("{} %", resync.percent()),
        ]);
    }
    table.print();
    let left = view
        .seconds_left
        .map_or_else(String::new, |seconds| format!(", about {seconds} s"));
    output::line(&format!(
        "{}/s, {} left{left} (without chains that wait for their turn)",
        output::bytes(view.bytes_per_second),
        output::bytes(view.bytes_left)
    ));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_comes_from_two_looks() {
        let resync = |bytes_done| ResyncView {
            chain: 1,
            to: "storage-1".into(),
            chunks_done: 1,
            chunks_total: 4,
            bytes_done,
            bytes_total: 100,
        };
        let moving = view(&[resync(20)], vec![resync(30)], Resyncs::Running);
        assert_eq!(
            (moving.bytes_per_second, moving.bytes_left, moving.seconds_left),
            (10, 70, Some(7))
        );
        let still = view(&[resync(20)], vec![resync(20)], Resyncs::Running);
        assert_eq!(still.seconds_left, None);
        assert_eq!(
            view(&[resync(20)], vec![resync(30)], Resyncs::Paused).seconds_left,
            None
        );
        assert_eq!(view(&[resync(20)], Vec::new(), Resyncs::Running).seconds_left, None);
    }
}
