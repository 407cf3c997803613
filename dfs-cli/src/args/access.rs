//! Arguments about access lists and tokens.

use std::path::PathBuf;

use clap::Subcommand;
use dfs_common::{Permissions, PrincipalName, TokenId};

use super::show::{ClusterArgs, ShowArgs, WhereArgs, seconds};

#[derive(Debug, Subcommand)]
pub(crate) enum AclVerb {
    /// Print the access list that governs a file or directory
    Get(WhereArgs),
    /// Set the access list of a file, or of a directory and everything in it
    Set {
        /// A file or directory on a mount
        path: PathBuf,
        /// Entries such as role:builder=read,write user:bob=none everyone=read. Permissions are
        /// read, write, delete and share, or none or all. They can be left out for the roles
        /// engineer (read,write), analyst (read), admin (all) and public (none)
        #[arg(required = true, value_name = "ENTRY")]
        entries: Vec<String>,
        /// If the directory has a list already, also pass it on to files below that have none or
        /// the one from above, because they were moved there or a command was interrupted
        #[arg(long, short = 'R')]
        recursive: bool,
    },
    /// Remove the access list of a file or directory: the list of the directory above applies
    /// again, also to everything below
    Remove {
        /// A file or directory on a mount
        path: PathBuf,
    },
    /// Explain what a user may do with a file, and which rule decides
    Explain {
        /// Name of the user
        #[arg(long = "as", value_name = "USER")]
        user: PrincipalName,
        #[command(flatten)]
        of: WhereArgs,
    },
    /// Check whether an access list grants a user these permissions (exit code 1 if not)
    Check {
        /// Name of the user
        #[arg(long = "as", value_name = "USER")]
        user: PrincipalName,
        /// Such as read,write
        #[arg(long = "for", value_name = "PERMISSIONS", default_value = "read")]
        permissions: Permissions,
        #[command(flatten)]
        of: WhereArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Give somebody a token for a directory, and print it
    Issue {
        /// A directory on a mount
        path: PathBuf,
        /// read, write, delete and share, separated by commas
        #[arg(long, value_name = "LIST")]
        permissions: Permissions,
        /// How long it is valid, such as 30m, 12h or 7d
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: u32,
        /// Who will use it [default: you, or the user of --as]
        #[arg(long, value_name = "USER")]
        to: Option<PrincipalName>,
        /// The user in whose name the token acts: required for administrators, refused for others
        #[arg(long = "as", value_name = "USER")]
        user: Option<PrincipalName>,
        /// File with a token of yours; the new one grants no more than that
        #[arg(long, value_name = "FILE")]
        within: Option<PathBuf>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the tokens that are valid
    List(ShowArgs),
    /// End a token, those that narrow it, and their mounts
    Revoke {
        id: TokenId,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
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
