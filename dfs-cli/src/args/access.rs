//! Arguments about access lists and tokens.

use std::path::PathBuf;

use clap::Subcommand;
use dfs_admin::PathRequest;
use dfs_admin::namespace::access::{AclCheck, AclQuestion, AclRequest};
use dfs_admin::paging::PageRequest;
use dfs_admin::principals::token::{TokenIssue, TokenRevocation};
use dfs_command::ClusterArgs;

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum AclVerb {
    /// Print the access list that governs a file or directory
    Get(Query<PathRequest>),
    /// Set the access list of a file, or of a directory and everything in it
    Set(Action<AclRequest>),
    /// Remove the access list of a file or directory: the list of the directory above applies
    /// again, also to everything below
    Remove(Action<PathRequest>),
    /// Explain what a user may do with a file, and which rule decides
    Explain(Query<AclQuestion>),
    /// Check whether an access list grants a user these permissions (exit code 1 if not)
    Check(Query<AclCheck>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Give somebody a token for a directory, and print it
    Issue {
        #[command(flatten)]
        wanted: Action<TokenIssue>,
        /// File with a token of yours; the new one grants no more than that
        #[arg(long, value_name = "FILE")]
        within: Option<PathBuf>,
    },
    /// List the tokens that are valid
    List(Query<PageRequest>),
    /// End a token, those that narrow it, and their mounts
    Revoke(Action<TokenRevocation>),
    /// Show what a token says, without checking it
    Inspect {
        /// File with the token, or - for standard input
        file: PathBuf,
    },
    /// Check a token, with the cluster or off-line with its public keys
    Verify {
        /// File with the token, or - for standard input
        file: PathBuf,
        /// File that `dfs token keys` has written; without it, the cluster is asked
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Print the public keys that verify tokens, as a JSON Web Key Set
    Keys {
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}
