//! Arguments about storage nodes, metadata servers and key servers.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::cluster::node::{NodeDrain, NodeMaintenance, NodeRequest, NodeTrust, NodesRequest};
use dfs_admin::members::tokens::NodeToken;
use dfs_command::ShowArgs;
use dfs_daemon::args::ServeArgs;
use dfs_setup::args::servers::MetaVerb;

use crate::calling::{Action, Query};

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
    Token(Action<NodeToken>),
    /// Show the duty, space and chains of a node
    Show(Query<NodeRequest>),
    /// Move the chains of a node to others, so that it can be removed
    Drain(Action<NodeDrain>),
    /// Cancel a drain: the node keeps its chains
    Undrain(Action<NodeRequest>),
    /// Keep a node's place while it is down: no other node takes over its chains
    Maintenance(Action<NodeMaintenance>),
    /// Remove a node that is stopped and in no chain
    Remove(Action<NodeRequest>),
    /// Check whether these nodes could be stopped now, all together (exit code 3 if not)
    OkToStop(Query<NodesRequest>),
    /// Make a node reopen the store that it condemned, because the disk works; sound data is kept
    Trust(Action<NodeTrust>),
    /// Give up data that only the lost disk of this node has: its chains continue with outdated
    /// copies
    AcceptDataLoss(Action<NodeRequest>),
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct MetaArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<MetaVerb>,
    #[command(flatten)]
    pub(crate) serve: Option<ServeArgs>,
}
