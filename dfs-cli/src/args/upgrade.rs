//! Arguments of `dfs upgrade`.

use std::path::PathBuf;

use clap::Subcommand;
use dfs_admin::cluster::upgrade::FinalizeRequest;
use dfs_command::ShowArgs;
use dfs_command::args::seconds;

use crate::calling::Action;

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeVerb {
    /// Show the program of each server and mount, and what is safe to restart next
    Status(ShowArgs),
    /// Restart this machine's servers with this program, each when the cluster can spare it, and
    /// replace the programs of its mounts
    Restart {
        /// The directory that `dfs bootstrap` or `dfs join` was given, if any
        directory: Option<PathBuf>,
        /// How long each server may wait for its turn
        #[arg(long, value_name = "TIME", default_value = "1h", value_parser = seconds)]
        wait: u32,
    },
    /// Replace the program of a running mount; open files and locks stay
    Mount {
        /// The mount point
        mount_point: PathBuf,
        /// The dfs that takes over [default: this one]
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
    },
    /// Switch on the commands and formats of the new release; there is no way back after that
    Finalize(Action<FinalizeRequest>),
}
