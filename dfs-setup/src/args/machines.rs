//! Arguments with which a machine founds, joins or recovers a cluster.

use std::path::PathBuf;

use clap::Args;

/// What a machine says of itself when it founds a cluster or joins one.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub struct MachineArgs {
    /// Where a disk is mounted; repeat for each [default: one store beside the other servers]
    #[arg(long = "disk", value_name = "DIR")]
    pub disks: Vec<PathBuf>,
    /// Store no file data on this machine
    #[arg(long, conflicts_with = "disks")]
    pub no_disk: bool,
    /// The machine's name in the cluster [default: its host name]
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub name: Option<String>,
    /// The host name or IP address at which the others reach it [default: its address on the route
    /// to them]
    #[arg(long, value_name = "HOST")]
    pub address: Option<String>,
    /// UDP port of the metadata server. Storage nodes begin 100 higher, and key servers 200
    /// [default: 7100]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub port: Option<u16>,
    /// Its rack. With three racks, no chain has two members in one
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub rack: Option<String>,
    /// Its site. With three sites, no chain has two members in one
    #[arg(long, value_name = "NAME", value_parser = domain)]
    pub site: Option<String>,
}

fn domain(text: &str) -> Result<String, String> {
    dfs_daemon::args::domain_name(text.trim())
}

#[derive(Debug, Args)]
pub struct BootstrapArgs {
    /// Keep everything in this directory, and use no systemd [default: /etc/dfs and /var/lib/dfs]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub machine: MachineArgs,
    /// How many more machines can join with the token, which lasts a day
    #[arg(long, value_name = "NUMBER", default_value_t = 2, default_value_if("byzantine", "true", "3"), value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub count: u16,
    /// Byzantine mode: four metadata servers, of which one may lie
    #[arg(long)]
    pub byzantine: bool,
}

#[derive(Debug, Args)]
pub struct LocalArgs {
    /// The directory that `dfs bootstrap` or `dfs join` was given, if any
    pub directory: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct JoinArgs {
    /// From `dfs bootstrap`, `dfs machine add`, `dfs client token` or `dfs node token`; - reads it
    /// from standard input
    pub token: String,
    /// For the configuration and the credentials: a new directory, or that of the same member
    /// [default: /etc/dfs, and /var/lib/dfs for servers]
    pub directory: Option<PathBuf>,
    #[command(flatten)]
    pub machine: MachineArgs,
    /// With a token of `dfs node token`: the data directory [default: data beside its node.toml]
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
}

#[derive(Debug, Args)]
pub struct RecoverArgs {
    #[command(flatten)]
    pub local: LocalArgs,
    /// Only show what is left, what may be lost, and what would be done
    #[arg(long, conflicts_with = "yes")]
    pub dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub yes: bool,
    /// A key backup, or a directory of automatic ones, if this machine has no key server's data
    #[arg(long, value_name = "FILE")]
    pub key_backup: Option<PathBuf>,
    /// A custodian's share, if the backup is sealed for them; give it twice
    #[arg(long = "share", value_name = "FILE", requires = "key_backup")]
    pub shares: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct InitArgs {
    /// Directory to create; must not exist, or be empty
    pub directory: PathBuf,
    /// A metadata server and the address where the others reach it; repeat for each (usually three)
    #[arg(long, value_name = "ID=HOST:PORT", required = true)]
    pub meta: Vec<String>,
    /// A storage node and the address where the others reach it; repeat for each (at least three).
    /// With key servers, they can join later instead
    #[arg(long, value_name = "ID=HOST:PORT", required_unless_present = "keys")]
    pub storage: Vec<String>,
    /// A key server and the address where the others reach it; repeat for each (usually three).
    /// Without any, all clients share one key, which can be neither rotated nor destroyed
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub keys: Vec<String>,
    /// Data directory of every node; `{}` becomes the node's name [default: data beside its
    /// node.toml]
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
    /// Accept host names that do not resolve yet, such as those of pods
    #[arg(long)]
    pub no_lookup: bool,
    /// Byzantine mode: exactly four metadata servers, of which one may lie
    #[arg(long)]
    pub byzantine: bool,
}
