//! Arguments of the commands about certificates, joining and logging in.

use std::path::PathBuf;

use clap::Subcommand;
use dfs_admin::members::cert::CertRevocation;
use dfs_admin::members::login::SubjectRequest;
use dfs_admin::members::tokens::ClientToken;
use dfs_command::{ClusterArgs, ShowArgs};
use dfs_common::PrincipalName;

use crate::calling::Action;

#[derive(Debug, Subcommand)]
pub(crate) enum CertVerb {
    /// Show when the certificates here expire; an administrator also sees the revoked names
    Status(ShowArgs),
    /// Renew the certificates here now; servers, mounts and commands do that by themselves
    Renew(ClusterArgs),
    /// Revoke all certificates of a member, end its mounts, and rotate the keys that it has had
    Revoke(Action<CertRevocation>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClientVerb {
    /// Print a token with which one machine joins as a host, which is trusted with every file
    Token(Action<ClientToken>),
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
    Subject(Action<SubjectRequest>),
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
        /// At gateways, a user without a subject is found by the name in this claim, such as email
        #[arg(long, value_name = "CLAIM", conflicts_with = "remove")]
        user_claim: Option<String>,
        /// Nobody can log in at a provider any more
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}
