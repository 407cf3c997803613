//! Arguments of `dfs console` and `dfs api`.

use std::net::SocketAddr;

use clap::{Args, Subcommand};
use dfs_command::ClusterArgs;

#[derive(Debug, Args)]
pub(crate) struct ConsoleArgs {
    /// Without --tls-cert it speaks plain HTTP, so reach it through SSH or a proxy with TLS
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7480")]
    pub(crate) listen: SocketAddr,
    #[command(flatten)]
    pub(crate) web: WebArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WebArgs {
    /// Speak HTTPS with this certificate chain, in PEM; it is read again when it changes
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<std::path::PathBuf>,
    /// The certificate's private key, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<std::path::PathBuf>,
    /// Users with this role may do everything, as administrators under their own names
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    pub(crate) operators: Vec<String>,
    /// Users with this role may see everything
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    pub(crate) viewers: Vec<String>,
    /// Callers may keep backups at or below this directory or S3 URL; may be repeated
    #[arg(long, value_name = "URL")]
    pub(crate) repositories: Vec<dfs_backup::Location>,
    /// Export metrics for Prometheus at this address
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) metrics: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ApiArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<ApiVerb>,
    /// Anywhere but on loopback it needs --tls-cert
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7443")]
    pub(crate) listen: SocketAddr,
    #[command(flatten)]
    pub(crate) web: WebArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ApiVerb {
    /// Print your certificate with its private key, as curl --cert and other TLS clients read them
    Certificate(ClusterArgs),
    /// Print a bearer token that acts with your certificate, and ends when that is revoked
    Token {
        /// How long it is valid, at most as long as the certificate
        #[arg(long = "for", value_name = "TIME", default_value = "12h", value_parser = dfs_command::args::seconds)]
        seconds: u32,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}
