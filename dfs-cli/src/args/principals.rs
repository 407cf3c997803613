//! Arguments about principals, roles and groups.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::principals::manage::{PrincipalRequest, PrincipalToken};
use dfs_admin::principals::roster::{GroupRequest, MemberLimit, RosterRequest};
use dfs_admin::principals::view::{NameRequest, PrincipalFilter};
use dfs_command::{ClusterArgs, ShowArgs};
use dfs_common::PrincipalName;

use super::members::LoginVerb;
use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum UserVerb {
    #[command(flatten)]
    Any(PrincipalVerb<PrincipalRequest>),
    #[command(flatten)]
    Login(LoginVerb),
    /// Add the users in a CSV file or in JSON lines; it can be repeated, and changes nobody who
    /// exists
    Import(ImportUsersArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ImportUsersArgs {
    /// The file, or - for standard input. Its columns: name, and any of roles, uid, gid, groups and
    /// disabled
    pub(crate) file: PathBuf,
    /// The column with the users' names [default: username, login, name or email]
    #[arg(long, value_name = "COLUMN")]
    pub(crate) name_column: Option<String>,
    /// Besides the names, read only these columns, such as roles,uid; without any, none
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', num_args = 0..=1)]
    pub(crate) only: Option<Vec<String>>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

/// The verbs for users, services and hosts. `R` describes one of them.
#[derive(Debug, Subcommand)]
pub(crate) enum PrincipalVerb<R: Args> {
    /// Add one
    Add {
        #[command(flatten)]
        described: Action<R>,
        /// Write its credentials to this new directory [default: it will log in or join]
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
    /// List them
    List(Query<PrincipalFilter>),
    /// Show one, with its mounts
    Show(Query<NameRequest>),
    /// Change what the options name
    Set(Action<R>),
    /// Refuse all its requests, and end its mounts now
    Disable(Action<NameRequest>),
    /// Allow a disabled one to mount again
    Enable(Action<NameRequest>),
    /// Disable it for good; its files stay, and its name is never used again
    Remove(Action<NameRequest>),
    /// Print a token with which one machine joins with its credentials
    Token(Action<PrincipalToken>),
    /// Write new credentials to a directory, where `dfs init` ran
    Credentials {
        name: PrincipalName,
        /// Directory to make for its machine
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleVerb {
    /// Add a role, which users can then have and access lists can name
    Add(Action<NameRequest>),
    #[command(flatten)]
    Any(RosterVerb),
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupVerb {
    /// Give a gid a name
    Add(Action<GroupRequest>),
    #[command(flatten)]
    Any(RosterVerb),
}

/// The verbs for both roles and groups.
#[derive(Debug, Subcommand)]
pub(crate) enum RosterVerb {
    /// List them, with their members
    List(Query<MemberLimit>),
    /// Show one
    Show(Query<RosterRequest>),
    /// Treat its members as if they did not have it; their mounts notice at once
    Disable(Action<NameRequest>),
    /// Let a disabled one count again
    Enable(Action<NameRequest>),
    /// Remove one that has no members; its name is never used again
    Remove(Action<NameRequest>),
}
