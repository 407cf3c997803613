//! Arguments of `dfs csi`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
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
    /// Bind volumes into the pods of this machine, from a mount that outlives the driver
    Node {
        #[command(flatten)]
        common: CsiArgs,
        /// The machine's name in Kubernetes
        #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        node_id: String,
        /// Where the whole cluster is mounted
        #[arg(long, value_name = "DIR")]
        mount: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct CsiArgs {
    /// The socket on which it listens, such as `unix:///csi/csi.sock`
    #[arg(long, value_name = "SOCKET", env = "CSI_ENDPOINT")]
    pub(crate) endpoint: String,
    /// The directory in the cluster that has the volumes
    #[arg(long, value_name = "PATH", default_value = "/kubernetes")]
    pub(crate) root: PathBuf,
}
