//! Arguments of `dfs sla`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::{ClusterArgs, Moment, ShowArgs};
use dfs_planner::Hours;

#[derive(Debug, Subcommand)]
pub(crate) enum SlaVerb {
    /// Probe the cluster, and collect how the requests of all mounts end, until interrupted
    Record(RecordArgs),
    /// Print a report of the recording, as Markdown or as JSON with the series (exit code 3 if an
    /// objective is missed)
    Report(SlaArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// A directory on a mount, in which one file is written, synced and read four times a second
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// The recording, on a local disk [default: sla-CLUSTER.jsonl in ~/.local/state/dfs]
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SlaArgs {
    /// How far to go back, such as 30d or 2026-10-01 [default: to the beginning]
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<Moment>,
    /// The objective for availability
    #[arg(long, value_name = "PERCENT", default_value = "99.999", value_parser = percent)]
    pub(crate) target: f64,
    /// The objective for the 99th percentile
    #[arg(long, value_name = "TIME", default_value = "50ms", value_parser = microseconds)]
    pub(crate) p99: u32,
    /// The objective for requests a second
    #[arg(long, value_name = "COUNT", default_value_t = 10_000)]
    pub(crate) tps: u32,
    /// The objective for the mean time between outages
    #[arg(long, value_name = "TIME", default_value = "10000h")]
    pub(crate) mtbf: Hours,
    /// The recording [default: that of dfs sla record]
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

fn percent(text: &str) -> Result<f64, String> {
    let percent = text
        .trim_end_matches([' ', '%'])
        .parse()
        .ok()
        .filter(|percent| (0.0..100.0).contains(percent));
    percent.ok_or_else(|| "not a number below 100, such as 99.999".to_owned())
}

/// Only at the bound of a bucket is it known exactly whether the objective is met.
fn microseconds(text: &str) -> Result<u32, String> {
    let us = dfs_common::quantity::read_duration(text).and_then(|time| u32::try_from(time.as_micros()).ok());
    us.filter(|us| dfs_common::wire::observe::BUCKETS_US.contains(us))
        .ok_or_else(|| "not 1, 2, 3, 5 or 7 ms times 1, 10 or 100, such as 50ms".to_owned())
}
