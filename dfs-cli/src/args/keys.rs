//! Arguments of `dfs keys` and `dfs shred`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::servers::{ServeArgs, ServerVerb};
use super::show::{ClusterArgs, ShowArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum KeysVerb {
    /// Show each key server and its wrapper; this works without a quorum
    Status(ShowArgs),
    /// List the key versions of each volume, and the progress of rotations
    List(ShowArgs),
    /// Give a volume a new key at once; its files' keys are wrapped again in the background, and
    /// the old versions are destroyed last
    Rotate {
        /// The volume: its directory on a mount, or its path or id from `dfs keys list`; / is the
        /// default volume
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        volume: Option<String>,
        /// Every volume
        #[arg(long)]
        all: bool,
        /// Show the progress, and return when the old versions are destroyed
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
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
#[command(
    group = clap::ArgGroup::new("what").args(["file", "automatic", "list", "forget"]).required(true),
    after_help = "The passphrase is read from standard input. Once there is a backup, no key version is destroyed until \
        a backup has its successor, so rotations wait for the next one unless backups are automatic."
)]
pub(crate) struct BackupArgs {
    /// The file to write, outside the cluster
    pub(crate) file: Option<PathBuf>,
    /// Each key server keeps a current backup in this directory of its machine; off ends that
    #[arg(long, value_name = "DIR|off")]
    pub(crate) automatic: Option<PathBuf>,
    /// Seal it for the custodians instead of with a passphrase
    #[arg(long, conflicts_with_all = ["list", "forget"])]
    pub(crate) custodians: bool,
    /// The root key, which the backup should have too [default: root.key beside the cluster's file]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "forget"])]
    pub(crate) root_key: Option<PathBuf>,
    /// List the backups that are known
    #[arg(long)]
    pub(crate) list: bool,
    /// Forget a backup that you have destroyed, by its place in --list
    #[arg(long, value_name = "PLACE")]
    pub(crate) forget: Option<String>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The passphrase is read from standard input. Once a new server runs, the cluster refuses the old one."
)]
pub(crate) struct RestoreArgs {
    /// The backup, or a directory of automatic ones, of which the latest is used
    pub(crate) file: PathBuf,
    /// A new directory, or the one that `dfs init` made
    #[arg(required_unless_present = "rehearse")]
    pub(crate) directory: Option<PathBuf>,
    /// A custodian's share, for a backup that is sealed for them; give two
    #[arg(long = "share", value_name = "SHARE")]
    pub(crate) shares: Vec<PathBuf>,
    /// Another address for a key server; may be given several times [default: as before]
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub(crate) keys: Vec<String>,
    /// Data directory of each; `{}` becomes its name [default: data beside its node.toml]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<String>,
    /// Make no key servers, because they still run; bring back only what administers the cluster
    #[arg(long, conflicts_with_all = ["keys", "data", "rehearse"])]
    pub(crate) no_servers: bool,
    /// Only check that the backup opens, and show what it has
    #[arg(long)]
    pub(crate) rehearse: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CustodiansVerb {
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

#[derive(Debug, Args)]
pub(crate) struct ShredArgs {
    /// Regular files on a mount; they are removed too
    #[arg(value_name = "PATH", required_unless_present = "volume", conflicts_with = "volume")]
    pub(crate) paths: Vec<PathBuf>,
    /// All files of this volume, named as for `dfs keys rotate`; their names stay
    #[arg(long, value_name = "VOLUME")]
    pub(crate) volume: Option<String>,
    /// Confirms --volume
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<KeysVerb>,
    #[command(flatten)]
    pub(crate) serve: Option<ServeArgs>,
}
