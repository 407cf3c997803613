//! Arguments of `dfs txn`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::{ClusterArgs, ShowArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum TxnVerb {
    /// Run a command in a private view of a directory, and commit its changes if it exits with 0
    Run(TxnRunArgs),
    /// List the transactions that have locks or have run for a moment, and who waits for whom
    List(ShowArgs),
}

#[derive(Debug, Args)]
pub(crate) struct TxnRunArgs {
    /// A directory in dfs. The command starts there, unless you are in it already
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Wait for other transactions on this directory before the first attempt, not only after a
    /// conflict
    #[arg(long)]
    pub(crate) lock: bool,
    /// How often to run the command again because something in the directory has changed meanwhile
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    pub(crate) retries: u32,
    /// For `dfs txn list` and the audit trail [default: the program's name]
    #[arg(long, value_name = "TEXT")]
    pub(crate) label: Option<String>,
    /// Keep the changes in this local directory until the commit, unencrypted [default: in memory]
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// The command and its arguments. If it fails, its exit code is passed on
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}
