//! Arguments of `dfs keys` and `dfs shred`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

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
