//! Arguments of `dfs csi`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use dfs_command::ClusterArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum CsiVerb {
    /// Make, expand and remove volumes and snapshots; it needs an administrator's credentials
    Controller {
        #[command(flatten)]
        common: CsiArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Bind volumes into the pods of this machine, from mounts that outlive the driver
    Node(NodeArgs),
    /// Run a mount for each volume of this machine's pods; after SIGTERM, until the next mounter
    /// has taken them over
    Mounter(MounterArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CsiArgs {
    /// The socket on which it listens, such as `unix:///csi/csi.sock`
    #[arg(long, value_name = "SOCKET", env = "CSI_ENDPOINT")]
    pub(crate) endpoint: String,
    #[command(flatten)]
    pub(crate) root: RootArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RootArgs {
    /// The directory in the cluster that has the volumes
    #[arg(long, value_name = "PATH", default_value = "/kubernetes")]
    pub(crate) root: PathBuf,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("source").required(true)))]
pub(crate) struct NodeArgs {
    #[command(flatten)]
    pub(crate) common: CsiArgs,
    /// The machine's name in Kubernetes
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) node_id: String,
    /// Get each volume from the mounter that has this directory
    #[arg(long, value_name = "DIR", group = "source")]
    pub(crate) mounter: Option<PathBuf>,
    /// Or get all volumes from the mount of the whole cluster that is here
    #[arg(long, value_name = "DIR", group = "source")]
    pub(crate) mount: Option<PathBuf>,
    /// How many volumes the scheduler may put on this machine; 0 for any number
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(crate) max_volumes: u32,
}

#[derive(Debug, Args)]
pub(crate) struct MounterArgs {
    /// The directory that it shares with the driver and with other mounters of this machine
    #[arg(long, value_name = "DIR")]
    pub(crate) directory: PathBuf,
    #[command(flatten)]
    pub(crate) root: RootArgs,
    /// Options for each mount (see: dfs mount --help); each volume gets a cache of its own
    #[arg(short = 'o', value_name = "OPTIONS")]
    pub(crate) options: Vec<String>,
    /// Export the metrics of all mounts at this address, each with the label `volume`
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) metrics: Option<SocketAddr>,
    /// Create this file once the mounter before may be stopped
    #[arg(long, value_name = "FILE")]
    pub(crate) ready_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}
