//! Arguments of `dfs dev`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::Format;

#[derive(Debug, Subcommand)]
pub enum DevVerb {
    /// Start a cluster and mount it; returns when it is healthy and mounted
    Up(UpArgs),
    /// List the processes of the cluster
    Ps {
        #[command(flatten)]
        data: DataArgs,
        /// Output format
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Kill a process with kill -9: meta-1, storage-2, mount, gateway
    Kill {
        /// Name of the process, from `dfs dev ps`
        name: String,
        #[command(flatten)]
        data: DataArgs,
    },
    /// Start a process again
    Start {
        /// Name of the process, from `dfs dev ps`
        name: String,
        #[command(flatten)]
        data: DataArgs,
    },
    /// Unmount and stop everything; the files are kept for the next `up`
    Down {
        /// Unmount even if the mount is busy
        #[arg(long, short)]
        force: bool,
        #[command(flatten)]
        data: DataArgs,
    },
}

#[derive(Debug, Args)]
pub struct UpArgs {
    /// An existing empty directory
    pub mount_point: PathBuf,
    /// The cluster's directory [default: $XDG_DATA_HOME/dfs/dev or ~/.local/share/dfs/dev]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Metadata servers of a new cluster [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=9), value_name = "COUNT")]
    pub meta: Option<u32>,
    /// Storage nodes of a new cluster [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=64), value_name = "COUNT")]
    pub storage: Option<u32>,
    /// Key servers of a new cluster; with 0, clients share one key [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=9), value_name = "COUNT")]
    pub keys: Option<u32>,
    /// Also start an S3 gateway, from now on. In a new cluster, every user may then create
    /// buckets
    #[arg(long)]
    pub gateway: bool,
    /// Byzantine mode for a new cluster: four metadata servers, of which one may lie
    #[arg(long, conflicts_with = "meta")]
    pub byzantine: bool,
}

#[derive(Clone, Debug, Args)]
pub struct DataArgs {
    /// The cluster's directory [default: the last one used, else $XDG_DATA_HOME/dfs/dev or
    /// ~/.local/share/dfs/dev]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}
