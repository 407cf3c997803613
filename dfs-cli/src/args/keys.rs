//! Arguments of `dfs keys` and `dfs shred`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::keys::retire::RotateRequest;
use dfs_admin::paging::PageRequest;
use dfs_command::ShowArgs;
use dfs_daemon::args::ServeArgs;
use dfs_setup::args::keys::{BackupArgs, CustodiansVerb, RestoreArgs};
use dfs_setup::args::servers::ServerVerb;

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum KeysVerb {
    /// Show each key server and its wrapper; this works without a quorum
    Status(ShowArgs),
    /// List the key versions of each volume, and the progress of rotations
    List(Query<PageRequest>),
    /// Give a volume a new key at once; its files' keys are wrapped again in the background, and
    /// the old versions are destroyed last
    Rotate(Action<RotateRequest>),
    /// Write everything that restores the keys and administers the cluster to one sealed file, now
    /// or after every change
    Backup(BackupArgs),
    /// Make new key servers from a backup, and all that `dfs init` made; this needs no cluster
    Restore(RestoreArgs),
    #[command(flatten)]
    Server(ServerVerb),
    /// Three people, of whom any two can restore the master key when all HSMs are lost
    #[command(subcommand)]
    Custodians(CustodiansVerb),
    /// Add key servers to a cluster that was made without them
    Setup {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Each key server and the address where the others reach it (usually three)
        #[arg(value_name = "ID=HOST:PORT", required = true)]
        servers: Vec<String>,
        /// Data directory of each; `{}` becomes its name [default: data beside its node.toml]
        #[arg(long, value_name = "DIR")]
        data: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<KeysVerb>,
    #[command(flatten)]
    pub(crate) serve: Option<ServeArgs>,
}
