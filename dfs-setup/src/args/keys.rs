//! Arguments about backups of the keys, and custodians.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::{ClusterArgs, ShowArgs};

#[derive(Debug, Args)]
#[command(
    group = clap::ArgGroup::new("what").args(["file", "automatic", "list", "forget"]).required(true),
    after_help = "The passphrase is read from standard input. Once there is a backup, no key version is destroyed until \
        a backup has its successor, so rotations wait for the next one unless backups are automatic."
)]
pub struct BackupArgs {
    /// The file to write, outside the cluster
    pub file: Option<PathBuf>,
    /// Each key server keeps a current backup in this directory of its machine; off ends that
    #[arg(long, value_name = "DIR|off")]
    pub automatic: Option<PathBuf>,
    /// Seal it for the custodians instead of with a passphrase
    #[arg(long, conflicts_with_all = ["list", "forget"])]
    pub custodians: bool,
    /// The root key, which the backup should have too [default: root.key beside the cluster's file]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "forget"])]
    pub root_key: Option<PathBuf>,
    /// List the backups that are known
    #[arg(long)]
    pub list: bool,
    /// Forget a backup that you have destroyed, by its place in --list
    #[arg(long, value_name = "PLACE")]
    pub forget: Option<String>,
    #[command(flatten)]
    pub show: ShowArgs,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The passphrase is read from standard input. Once a new server runs, the cluster refuses the old one."
)]
pub struct RestoreArgs {
    /// The backup, or a directory of automatic ones, of which the latest is used
    pub file: PathBuf,
    /// A new directory, or the one that `dfs init` made
    #[arg(required_unless_present = "rehearse")]
    pub directory: Option<PathBuf>,
    /// A custodian's share, for a backup that is sealed for them; give two
    #[arg(long = "share", value_name = "SHARE")]
    pub shares: Vec<PathBuf>,
    /// Another address for a key server; may be given several times [default: as before]
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub keys: Vec<String>,
    /// Data directory of each; `{}` becomes its name [default: data beside its node.toml]
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
    /// Make no key servers, because they still run; bring back only what administers the cluster
    #[arg(long, conflicts_with_all = ["keys", "data", "rehearse"])]
    pub no_servers: bool,
    /// Only check that the backup opens, and show what it has
    #[arg(long)]
    pub rehearse: bool,
}

#[derive(Debug, Subcommand)]
pub enum CustodiansVerb {
    /// Make a new key for custodians and write its three shares; earlier shares become useless
    Init {
        /// A new directory for the shares
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Make three new shares from two, after one was lost; this needs no cluster
    Split {
        #[arg(value_name = "SHARE", num_args = 2, required = true)]
        shares: Vec<PathBuf>,
        /// A new directory for the shares
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
    /// Restore the master key from two shares, and give it to the running key servers
    Recover {
        #[arg(value_name = "SHARE", num_args = 2, required = true)]
        shares: Vec<PathBuf>,
        /// Only check that these shares restore it
        #[arg(long)]
        rehearse: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}
