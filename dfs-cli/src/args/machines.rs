//! Arguments about whole machines.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::members::JoinTokenArgs;
use super::show::{ClusterArgs, ShowArgs};

/// What a machine says of itself when it founds a cluster or joins one.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct MachineArgs {
    /// Where a disk is mounted; repeat for each [default: one store beside the other servers]
    #[arg(long = "disk", value_name = "DIR")]
    pub(crate) disks: Vec<PathBuf>,
    /// Store no file data on this machine
    #[arg(long, conflicts_with = "disks")]
    pub(crate) no_disk: bool,
    /// The machine's name in the cluster [default: its host name]
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub(crate) name: Option<String>,
    /// The host name or IP address at which the others reach it [default: its address on the route
    /// to them]
    #[arg(long, value_name = "HOST")]
    pub(crate) address: Option<String>,
    /// UDP port of the metadata server. Storage nodes begin 100 higher, and key servers 200
    /// [default: 7100]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub(crate) port: Option<u16>,
    /// Its rack. With three racks, no chain has two members in one
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub(crate) rack: Option<String>,
    /// Its site. With three sites, no chain has two members in one
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub(crate) site: Option<String>,
}

fn domain(text: &str) -> Result<String, String> {
    let checked = dfs_common::location::check_domain_name(text.trim());
    checked.map(|()| text.trim().to_owned()).map_err(|error| error.detail)
}

#[derive(Debug, Args)]
pub(crate) struct BootstrapArgs {
    /// Keep everything in this directory, and use no systemd [default: /etc/dfs and /var/lib/dfs]
    pub(crate) directory: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) machine: MachineArgs,
    /// How many more machines can join with the token, which lasts a day
    #[arg(long, value_name = "NUMBER", default_value_t = 2, default_value_if("byzantine", "true", "3"), value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) count: u16,
    /// Byzantine mode: four metadata servers, of which one may lie
    #[arg(long)]
    pub(crate) byzantine: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DomainArgs {
    /// Names of machines, or rack:NAME or site:NAME for all machines there
    #[arg(required = true, value_name = "MACHINE")]
    pub(crate) names: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct EmptyingArgs {
    #[command(flatten)]
    pub(crate) which: DomainArgs,
    /// Return when it is done
    #[arg(long)]
    pub(crate) wait: bool,
    /// Even if fewer than three machines with disks are left, so that one has two copies
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LocalArgs {
    /// The directory that `dfs bootstrap` or `dfs join` was given, if any
    pub(crate) directory: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MachineVerb {
    /// List the machines with their servers, state and space
    List(ShowArgs),
    /// Print a token with which machines join, or bring more disks
    Add {
        /// How many machines can join with it
        #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1_000))]
        count: u16,
        /// They take no metadata or key server, even if two of those share a machine
        #[arg(long)]
        disks_only: bool,
        #[command(flatten)]
        token: JoinTokenArgs,
    },
    /// Print a token with which a new machine takes over all roles of this one, dead or alive
    Replace {
        /// Name of the machine; or of a metadata or key server, to move only that
        name: String,
        /// Do not ask, although servers that work will be stopped
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        token: JoinTokenArgs,
    },
    /// List the join tokens that can still be used, also those of hosts and storage nodes
    Tokens(ShowArgs),
    /// Revoke a join token
    Revoke {
        /// The token, or its id in dfs machine tokens
        token: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Move all data of machines to others
    Drain(EmptyingArgs),
    /// Cancel a drain or a removal
    Undrain {
        #[command(flatten)]
        which: DomainArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Drain machines, revoke their certificates and forget them
    Remove(EmptyingArgs),
    /// Keep the place of machines while they are down: no data is copied to others
    Maintenance {
        #[command(flatten)]
        which: DomainArgs,
        /// End the maintenance, because they are back
        #[arg(long)]
        end: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Check whether these machines could be stopped now, all together (exit code 3 if not)
    OkToStop {
        #[command(flatten)]
        which: DomainArgs,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Start the servers of this machine; it finds disks that have other mount points now
    Start(LocalArgs),
    /// Stop the servers of this machine
    Stop(LocalArgs),
}

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// From `dfs bootstrap`, `dfs machine add`, `dfs client token` or `dfs node token`; - reads it
    /// from standard input
    pub(crate) token: String,
    /// For the configuration and the credentials: a new directory, or that of the same member
    /// [default: /etc/dfs, and /var/lib/dfs for servers]
    pub(crate) directory: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) machine: MachineArgs,
    /// With a token of `dfs node token`: the data directory [default: data beside its node.toml]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    pub(crate) local: LocalArgs,
    /// Only show what is left, what may be lost, and what would be done
    #[arg(long, conflicts_with = "yes")]
    pub(crate) dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,
    /// A key backup, or a directory of automatic ones, if this machine has no key server's data
    #[arg(long, value_name = "FILE")]
    pub(crate) key_backup: Option<PathBuf>,
    /// A custodian's share, if the backup is sealed for them; give it twice
    #[arg(long = "share", value_name = "FILE", requires = "key_backup")]
    pub(crate) shares: Vec<PathBuf>,
}
