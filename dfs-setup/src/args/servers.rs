//! Arguments about metadata and key servers.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::{ClusterArgs, ShowArgs};

#[derive(Debug, Subcommand)]
pub enum MetaVerb {
    #[command(flatten)]
    Server(ServerVerb),
    /// Change between Raft and Byzantine mode; nothing can be written until all processes have
    /// restarted
    Convert(ConvertArgs),
    /// Check the proofs against banned servers, and show what they have signed
    Evidence(EvidenceArgs),
    /// Wait until a server is banned, then replace it and run in its place
    Spare {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Address where the others reach this machine
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// Data directory of the server; `{}` becomes the server's name [default: as before]
        #[arg(long, value_name = "DIR")]
        data: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("mode").args(["byzantine", "raft"]).required(true))]
pub struct ConvertArgs {
    /// The directory that `dfs init` made
    pub directory: PathBuf,
    /// Change to Byzantine mode, with this as the fourth server
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub byzantine: Option<String>,
    /// Change to Raft, without this server, such as meta-4
    #[arg(long, value_name = "NAME")]
    pub raft: Option<String>,
    /// Data directory of the fourth server; `{}` becomes its name [default: data beside its
    /// node.toml]
    #[arg(long, value_name = "DIR", conflicts_with = "raft")]
    pub data: Option<String>,
}

#[derive(Debug, Args)]
pub struct EvidenceArgs {
    /// Check this proof from the audit trail, and ask no server
    #[arg(long, value_name = "HEX")]
    pub proof: Option<String>,
    /// The certificate of the cluster's authority [default: that in the cluster's credentials]
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    #[command(flatten)]
    pub show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub enum ServerVerb {
    /// Change the address of a server; running clients and servers learn it
    Move {
        /// Name of the server, such as meta-2 or keys-2
        name: String,
        /// Address where the others reach it
        #[arg(value_name = "HOST:PORT")]
        address: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Replace a server by another machine, for good: the old one is refused if it returns
    Replace {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Name of the server, such as meta-2 or keys-2
        name: String,
        /// Address where the others reach the new machine
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// Data directory of the server; `{}` becomes the server's name [default: as before]
        #[arg(long, value_name = "DIR")]
        data: Option<String>,
    },
}
