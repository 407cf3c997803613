//! Arguments of `dfs gateway` and `dfs s3`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::principals::s3::{RateRequest, S3KeyFilter, S3KeyRequest, S3KeyRevocation, S3Token, WhoseArgs};
use dfs_command::ShowArgs;

use crate::calling::{Action, Query};

#[derive(Debug, Args)]
pub(crate) struct WarmArgs {
    /// Files or directories on a mount with the option cache=DIR
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum S3Verb {
    /// Access keys, with which S3 clients act as a user
    #[command(subcommand)]
    Key(S3KeyVerb),
    /// Print a short-lived token that gateways accept as `Authorization: Bearer TOKEN`
    Token(Action<S3Token>),
    /// How many requests a user may make, over all gateways together
    #[command(subcommand)]
    Limit(S3LimitVerb),
}

#[derive(Debug, Subcommand)]
pub(crate) enum S3KeyVerb {
    /// Make a key, and print its secret this once
    Add(Query<S3KeyRequest>),
    /// List the keys that are valid
    List(Query<S3KeyFilter>),
    /// End a key, on all gateways
    Revoke(Action<S3KeyRevocation>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum S3LimitVerb {
    /// Set the rate of a user, of each user with a role, or the default
    Set(Action<RateRequest>),
    /// Remove a rate that was set
    Unset(Action<WhoseArgs>),
    /// List the rates. A user's own applies, else the highest of the user's roles, else the default
    List(ShowArgs),
}
