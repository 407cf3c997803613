//! Arguments of `dfs profile`, `dfs bench` and `dfs debug`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::args::seconds_in;
use dfs_command::{ClusterArgs, Format};

const PROFILE_NOTES: &str = "The kernel answers many calls of programs from its own memory, and those do not reach the \
    mount. P50 and P99 are estimates, because a mount counts its operations in ranges of duration; 5 s also stands for \
    more. A correct answer such as \"no such file\" is no error. Ctrl-C ends the interval early.";

const BENCH_NOTES: &str = "One thread works in a new directory inside DIR, and removes it at the end, also when it is \
    interrupted. If DIR has a trash, the files go there. What it reads is dropped from the kernel's memory before.";

const BUNDLE_NOTES: &str = "The file has the status, health, events and sessions of the cluster, and from this \
    machine the configuration, logs, metrics and processes of dfs and the messages of the kernel. It has no keys and \
    no data, but names of hosts and mounts, and logs may name files. Its index.txt also lists what could not be \
    collected.";

#[derive(Debug, Args)]
#[command(after_help = PROFILE_NOTES)]
pub(crate) struct ProfileArgs {
    /// A mount point, or any path on the mount
    #[arg(value_name = "MOUNT")]
    pub(crate) path: PathBuf,
    /// Length of the interval
    #[arg(long, default_value_t = 5, value_parser = seconds_in(1..=86_400))]
    pub(crate) seconds: u32,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}

#[derive(Debug, Args)]
#[command(after_help = BENCH_NOTES)]
pub(crate) struct BenchArgs {
    /// A directory on a mount, or on a local disk
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// The longest time that all measurements may take together
    #[arg(long, default_value_t = 10, value_parser = seconds_in(1..=3_600))]
    pub(crate) seconds: u32,
    /// Compare with an earlier result, which was saved with -o json
    #[arg(long, value_name = "FILE")]
    pub(crate) compare: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DebugVerb {
    /// Write a tar file with the state of the cluster and of this machine
    Bundle(BundleArgs),
}

#[derive(Debug, Args)]
#[command(after_help = BUNDLE_NOTES)]
pub(crate) struct BundleArgs {
    /// The file to write [default: dfs-bundle-HOST-TIME.tar in the working directory]
    #[arg(long, value_name = "FILE")]
    pub(crate) to: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}
