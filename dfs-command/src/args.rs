//! Arguments that most commands share: which cluster, and the output format.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use dfs_common::quantity::read_duration;
use dfs_common::time::read_seconds;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    #[default]
    Table,
    /// For programs
    Json,
}

#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    /// The cluster's file [default: that of the last development cluster or log-in, or
    /// /etc/dfs/cluster.toml]
    #[arg(long, value_name = "FILE", env = "DFS_CLUSTER")]
    pub cluster: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct ShowArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

pub fn seconds(text: &str) -> Result<u32, String> {
    read_seconds(text).ok_or_else(|| "not a time such as 30m, 1h30m, 7d or 1w".to_owned())
}

/// For options that are named after their unit, and so also take a bare number.
pub fn seconds_in(range: RangeInclusive<u32>) -> impl Fn(&str) -> Result<u32, String> + Clone {
    move |text| {
        let seconds = text
            .trim()
            .parse()
            .ok()
            .or_else(|| read_seconds(text))
            .filter(|seconds| range.contains(seconds));
        seconds.ok_or_else(|| format!("not a time from {} to {} seconds", range.start(), range.end()))
    }
}

pub fn fractional_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().or_else(|| Some(read_duration(text)?.as_secs_f64()));
    seconds.ok_or_else(|| "not a time such as 0.5, 500ms or 1m".to_owned())
}

/// Errors of values without their codes.
pub fn plain<T: std::str::FromStr<Err = dfs_common::Error>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: dfs_common::Error| error.detail)
}
