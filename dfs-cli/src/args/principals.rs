//! Arguments about principals, roles and groups.

use std::fmt::Debug;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand};
use dfs_common::{Error, IdRange, PrincipalName};

use super::members::{JoinTokenArgs, LoginVerb};
use super::show::{ClusterArgs, ShowArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum UserVerb {
    #[command(flatten)]
    Any(PrincipalVerb<NoMapArgs>),
    #[command(flatten)]
    Login(LoginVerb),
}

/// The verbs for users, services and hosts. `M`: what only hosts have.
#[derive(Debug, Subcommand)]
pub(crate) enum PrincipalVerb<M: Args> {
    /// Add one
    Add {
        /// Lower-case letters, digits and -_., or an e-mail address
        name: PrincipalName,
        /// Write its credentials to this new directory [default: it will log in or join]
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
        #[command(flatten)]
        is: UserArgs,
        #[command(flatten)]
        map: M,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List them
    List(ShowArgs),
    /// Show one, with its mounts
    Show(NameShowArgs),
    /// Change what the options name
    Set {
        name: PrincipalName,
        #[command(flatten)]
        is: UserArgs,
        #[command(flatten)]
        map: M,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Refuse all its requests, and end its mounts now
    Disable(NameArgs),
    /// Allow a disabled one to mount again
    Enable(NameArgs),
    /// Disable it for good; its files stay, and its name is never used again
    Remove(NameArgs),
    /// Print a token with which one machine joins with its credentials
    Token {
        name: PrincipalName,
        #[command(flatten)]
        token: JoinTokenArgs,
    },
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

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    pub(crate) name: PrincipalName,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NameShowArgs {
    pub(crate) name: PrincipalName,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct UserArgs {
    /// A role, such as engineer; may be given several times, or without a name for none. A role has
    /// the permissions that access lists grant it; admin has all
    #[arg(long = "role", value_name = "NAME", num_args = 0..=1)]
    pub(crate) roles: Option<Vec<PrincipalName>>,
    /// Owner of what it makes [default: the next free number from 100000 on]
    #[arg(long)]
    pub(crate) uid: Option<u32>,
    /// Group of what it makes, by name or number [default: the uid]
    #[arg(long, value_name = "GROUP")]
    pub(crate) gid: Option<Named>,
    /// Another group; may be given several times, or without a name for none
    #[arg(long = "group", value_name = "GROUP", num_args = 0..=1)]
    pub(crate) groups: Option<Vec<Named>>,
}

#[derive(Debug, Args)]
pub(crate) struct NoMapArgs {}

#[derive(Debug, Default, Args)]
pub(crate) struct MapArgs {
    /// The local uids that it speaks for, and the first of them in the cluster, such as
    /// 1000-1999:201000 or 1000-1999. All others act as the host itself, and so does root unless 0
    /// is among them
    #[arg(long, value_name = "RANGES", value_delimiter = ',')]
    pub(crate) uids: Option<Vec<IdRange>>,
    /// The same for gids [default for a new host: like --uids]
    #[arg(long, value_name = "RANGES", value_delimiter = ',')]
    pub(crate) gids: Option<Vec<IdRange>>,
}

/// A user or group, by name or by number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Named {
    Name(PrincipalName),
    Number(u32),
}

impl FromStr for Named {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.parse().map(Self::Number).or_else(|_| text.parse().map(Self::Name))
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleVerb {
    /// Add a role, which users can then have and access lists can name
    Add(NameArgs),
    #[command(flatten)]
    Any(RosterVerb),
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupVerb {
    /// Give a gid a name
    Add {
        #[command(flatten)]
        of: NameArgs,
        /// [default: the next free number from 90000 on]
        #[arg(long)]
        gid: Option<u32>,
    },
    #[command(flatten)]
    Any(RosterVerb),
}

/// The verbs for both roles and groups.
#[derive(Debug, Subcommand)]
pub(crate) enum RosterVerb {
    /// List them, with their members
    List(ShowArgs),
    /// Show one
    Show(NameShowArgs),
    /// Treat its members as if they did not have it; their mounts notice at once
    Disable(NameArgs),
    /// Let a disabled one count again
    Enable(NameArgs),
    /// Remove one that has no members; its name is never used again
    Remove(NameArgs),
}
