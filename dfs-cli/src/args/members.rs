//! Arguments of the commands about certificates, joining and logging in.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_common::PrincipalName;

use super::show::{ClusterArgs, ShowArgs, seconds};

#[derive(Debug, Subcommand)]
pub(crate) enum CredentialsVerb {
    /// Issue new certificates, for the named members or for all
    Renew {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Names of the members, such as admin-1, client-1 or storage-2 [default: all]
        #[arg(conflicts_with = "new_authority")]
        names: Vec<String>,
        /// Use a new certificate authority, because the old one is lost or known to others
        #[arg(long)]
        new_authority: bool,
        /// How long they are valid, such as 30d [default: 180d; until 2046 without key servers]
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        /// After a revocation: the issue that servers name in their refusal [default: as before]
        #[arg(long, value_name = "NUMBER", requires = "names")]
        issue: Option<u32>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum CertVerb {
    /// Show when the certificates here expire; an administrator also sees the revoked names
    Status(ShowArgs),
    /// Renew the certificates here now; servers, mounts and commands do that by themselves
    Renew(ClusterArgs),
    /// Revoke all certificates of a member, end its mounts, and rotate the keys that it has had
    Revoke {
        /// A user, or a name such as client-2, admin-2 or storage-4
        name: String,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClientVerb {
    /// Print a token with which one machine joins as a host, which is trusted with every file
    Token {
        /// The number in its name [default: the first that is free]
        number: Option<u64>,
        /// It joins as an administrator
        #[arg(long)]
        admin: bool,
        #[command(flatten)]
        token: JoinTokenArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct JoinTokenArgs {
    /// How long the token can be used, at most 7d
    #[arg(long = "for", value_name = "TIME", value_parser = seconds, default_value = "1h")]
    pub(crate) seconds: u32,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// The cluster's address, as `dfs cert status` prints it [default: that of the last log-in]
    pub(crate) address: Option<String>,
    /// Log in with this user's passphrase [default: at the cluster's identity provider]
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<PrincipalName>,
    #[command(flatten)]
    pub(crate) home: HomeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HomeArgs {
    /// Where the credentials of a log-in are kept [default: ~/.config/dfs]
    #[arg(long, value_name = "DIR")]
    pub(crate) home: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LoginVerb {
    /// Set the passphrase with which a user logs in; it is read from standard input
    Passphrase {
        name: PrincipalName,
        /// The user can no longer log in with a passphrase
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Set who a user is at the identity provider
    Subject {
        name: PrincipalName,
        /// The claim `sub` of the user's ID tokens
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        subject: Option<String>,
        /// The user can no longer log in at the provider
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Set the OpenID Connect provider at which users log in; another issuer ends all subjects
    Provider {
        /// Its URL, such as <https://id.example/realms/staff>
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        issuer: Option<String>,
        /// The cluster's name there: a client that may use the device grant
        #[arg(long, value_name = "ID", default_value = "dfs")]
        client_id: String,
        /// File with the client's secret, or - for standard input [default: it is a public client]
        #[arg(long, value_name = "FILE")]
        client_secret: Option<PathBuf>,
        /// The HTTP proxy through which key servers reach it [default: HTTPS_PROXY of each server]
        #[arg(long, value_name = "URL")]
        proxy: Option<String>,
        /// The authorities of its certificate, in PEM [default: those of each key server's system]
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
        /// Nobody can log in at a provider any more
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}
