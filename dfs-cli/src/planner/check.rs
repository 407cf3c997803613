//! `dfs plan check`: compares the running cluster with what the target needs.

use std::time::Duration;

use dfs_common::wire::meta::ClusterStatus;
use dfs_planner::{Availability, Change, Goal, Hours, Share, changes};
use serde::Serialize;

use super::text::{WIDTH, add_row, print_wrapped};
use crate::args::{GoalArgs, ShowArgs};
use crate::cluster::{resync, status};
use crate::failure::{Code, Outcome};
use crate::output::{self, Table};
use crate::system::runtime;

/// Assumed if the cluster copies nothing at the moment.
const REFILL_HOURS: f64 = 1.0;

/// How often the cluster is asked what it has copied. A resync first compares, and copies nothing.
const SAMPLES: u32 = 5;

/// What `-o json` prints. The names are an interface.
#[derive(Debug, Serialize)]
struct View {
    target_percent: f64,
    metadata_percent: f64,
    chain_percent: f64,
    has_spare: bool,
    copysets: usize,
    lost_with_three: f64,
    lost_in_a_year: f64,
    refill_hours: f64,
    /// Whether the time to refill a storage node is what the cluster needs at the moment.
    refill_is_measured: bool,
    changes: Vec<Change>,
    #[serde(skip)]
    shown: [Availability; 2],
}

pub(crate) fn run(goal: &GoalArgs, disk_mttf: Hours, refill: Option<Hours>, show: &ShowArgs) -> Outcome {
    let (status, copying) = runtime::block_on(async {
        let client = status::connect(&show.cluster).await?;
        let first = client.status().await?;
        let mut time = None;
        let mut samples = 0;
        while refill.is_none() && !first.resyncs.is_empty() && time.is_none() && samples < SAMPLES {
            tokio::time::sleep(resync::BETWEEN).await;
            samples += 1;
            time = refill_time(&first, &client.status().await?, resync::BETWEEN * samples);
        }
        client.close().await;
        Outcome::Ok((first, time))
    })?;
    let goal = Goal {
        target: goal.target,
        nodes: goal.node(),
        beta: goal.beta,
        disk_mttf,
        refill: refill.or(copying).or(Hours::new(REFILL_HOURS)).unwrap_or(Hours::YEAR),
    };
    let forecast = goal.forecast(&status);
    let view = View {
        target_percent: goal.target.percent(),
        metadata_percent: forecast.metadata.percent(),
        chain_percent: forecast.chain.percent(),
        has_spare: forecast.has_spare,
        copysets: forecast.copysets,
        lost_with_three: forecast.lost_with_three,
        lost_in_a_year: forecast.lost_in_a_year,
        refill_hours: goal.refill.get(),
        refill_is_measured: copying.is_some(),
        changes: changes(&status, &goal),
        shown: [forecast.metadata, forecast.chain],
    };
    output::print(show.output, &view, || print(&view, &goal))?;
    Ok(if view.changes.is_empty() {
        Code::Ok
    } else {
        Code::Degraded
    })
}

/// How long the fullest storage node would take to fill, at the speed at which the cluster copied
/// between the two samples. `None` if it copied nothing.
fn refill_time(first: &ClusterStatus, second: &ClusterStatus, between: Duration) -> Option<Hours> {
    let copied = resync::copied(&status::view(first).resyncs, &status::view(second).resyncs);
    let fullest = second.storage.values().map(|node| node.used_bytes).max()?;
    Hours::new(fullest as f64 / copied as f64 * between.as_secs_f64() / 3_600.0)
}

fn print(view: &View, goal: &Goal) {
    let down = |up: Availability| up.down_a_year().map_or("never".to_owned(), |time| time.to_string());
    let [metadata, chain] = view.shown;
    let source = if view.refill_is_measured { " (measured now)" } else { "" };
    print_wrapped(&format!(
        "Assumed: a node runs {} until it fails, and is back after {}. A disk lasts {}. Copying the data of a storage \
         node takes {}{source}.",
        goal.nodes.mttf, goal.nodes.mttr, goal.disk_mttf, goal.refill
    ));
    output::line("");
    let mut table = Table::new(&["", "UP", "DOWN A YEAR"]);
    for (what, up) in [
        ("target", goal.target),
        ("metadata group", metadata),
        ("each chain", chain),
    ] {
        table.row([what.to_owned(), up.to_string(), down(up)]);
    }
    table.print();
    let sets = match view.copysets {
        1 => "one set".to_owned(),
        count => format!("{count} different sets"),
    };
    let data = format!(
        "Disks: {sets} of storage nodes can lose data together. If three nodes lose their disks at the same moment, \
         something is lost with a probability of {}; within a year, of {}.",
        chance(view.lost_with_three),
        chance(view.lost_in_a_year)
    );
    output::line("");
    print_wrapped(&data);
    output::line("");
    if view.changes.is_empty() {
        output::line("Nothing to change: the cluster meets the target.");
        return;
    }
    let mut table = Table::new(&["FALLS SHORT", "WHAT TO CHANGE"]);
    for change in &view.changes {
        add_row(
            &mut table,
            &[(&change.why, WIDTH / 2 - 1), (&change.how, WIDTH / 2 - 1)],
        );
    }
    table.print();
}

/// `2.5 %`, or for rare things `1 in 20000`.
fn chance(probability: f64) -> String {
    match Share::try_from(probability) {
        Ok(share) if probability >= 1e-3 => share.to_string(),
        _ if probability >= 1e-9 => format!("1 in {:.0}", 1.0 / probability),
        _ => "less than 1 in a billion".to_owned(),
    }
}
