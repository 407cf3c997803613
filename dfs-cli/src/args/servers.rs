//! Arguments about storage nodes, metadata servers and key servers.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::members::JoinTokenArgs;
use super::show::{ClusterArgs, ShowArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum NodeVerb {
    /// List the storage nodes with their state, duty and space
    List(ShowArgs),
    /// Prepare a directory for another storage node of a cluster that `dfs init` or `dfs dev up`
    /// made
    Add {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Number of the new node, and the address where the others reach it
        #[arg(value_name = "ID=HOST:PORT")]
        node: String,
        /// Data directory of the node; `{}` becomes the node's name [default: data beside its
        /// node.toml]
        #[arg(long, value_name = "DIR")]
        data: Option<String>,
    },
    /// Print a token with which one machine joins as a storage node
    Token {
        /// Number of the new node, and the address where the others reach it
        #[arg(value_name = "ID=HOST:PORT")]
        node: String,
        #[command(flatten)]
        token: JoinTokenArgs,
    },
    /// Show the duty, space and chains of a node
    Show {
        /// Name of the node, such as storage-4
        name: String,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Move the chains of a node to others, so that it can be removed
    Drain {
        /// Name of the node, such as storage-4
        name: String,
        /// Return when it is in no chain any more
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Cancel a drain: the node keeps its chains
    Undrain {
        /// Name of the node, such as storage-4
        name: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Keep a node's place while it is down: no other node takes over its chains
    Maintenance {
        /// Name of the node, such as storage-4
        name: String,
        /// End the maintenance, because the node is back
        #[arg(long)]
        end: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Remove a node that is stopped and in no chain
    Remove {
        /// Name of the node, such as storage-4
        name: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Check whether these nodes could be stopped now, all together (exit code 3 if not)
    OkToStop {
        /// Names of the nodes, such as storage-4
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Make a node reopen the store that it condemned, because the disk works; sound data is kept
    Trust {
        /// Name of the node, such as storage-4
        name: String,
        /// Confirm that the disk works: data whose checksums match is then trusted
        #[arg(long)]
        i_know: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Give up data that only the lost disk of this node has: its chains continue with outdated
    /// copies
    AcceptDataLoss {
        /// Name of the node, such as storage-4
        name: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct MetaArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<MetaVerb>,
    #[command(flatten)]
    pub(crate) serve: Option<ServeArgs>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MetaVerb {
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
pub(crate) struct ConvertArgs {
    /// The directory that `dfs init` made
    pub(crate) directory: PathBuf,
    /// Change to Byzantine mode, with this as the fourth server
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub(crate) byzantine: Option<String>,
    /// Change to Raft, without this server, such as meta-4
    #[arg(long, value_name = "NAME")]
    pub(crate) raft: Option<String>,
    /// Data directory of the fourth server; `{}` becomes its name [default: data beside its
    /// node.toml]
    #[arg(long, value_name = "DIR", conflicts_with = "raft")]
    pub(crate) data: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct EvidenceArgs {
    /// Check this proof from the audit trail, and ask no server
    #[arg(long, value_name = "HEX")]
    pub(crate) proof: Option<String>,
    /// The certificate of the cluster's authority [default: that in the cluster's credentials]
    #[arg(long, value_name = "FILE")]
    pub(crate) authority: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ServerVerb {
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

#[derive(Clone, Debug, Args)]
pub(crate) struct ServeArgs {
    /// The node's configuration, as `dfs init` writes it
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Local address to bind instead of the configured one
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// Export metrics for Prometheus at this address [default: the configured one, if any]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) metrics: Option<SocketAddr>,
    /// Start a new session, so that the servers of a development cluster outlive their caller
    #[arg(long, hide = true)]
    pub(crate) own_session: bool,
    /// Tell the caller when the server runs
    #[arg(long, hide = true)]
    pub(crate) say_ready: bool,
}
