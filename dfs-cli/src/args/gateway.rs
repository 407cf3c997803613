//! Arguments of `dfs gateway` and `dfs s3`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_common::quantity::{read_count, read_size};
use dfs_common::wire::gateway::{Limited, Rate};
use dfs_common::{Permissions, PrincipalName, TokenId};

use super::show::{ClusterArgs, ShowArgs, fractional_seconds, seconds};

#[derive(Debug, Args)]
pub(crate) struct GatewayArgs {
    /// Where to take requests
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:9000")]
    pub(crate) listen: SocketAddr,
    /// The directory whose subdirectories are the buckets, from the root of the cluster
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub(crate) root: String,
    /// The region that clients must sign for
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub(crate) region: String,
    /// Also serve each bucket as the host BUCKET.NAME
    #[arg(long, value_name = "NAME")]
    pub(crate) domain: Option<String>,
    /// Permission bits that new buckets and objects do not get
    #[arg(long, value_name = "OCTAL", default_value = "022", value_parser = umask)]
    pub(crate) umask: u32,
    /// Serve HTTPS with this chain of certificates in PEM. A new one is loaded within ten seconds
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of that certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// A proxy in front serves HTTPS, so accept bearer tokens and customers' keys over HTTP
    #[arg(long, conflicts_with = "tls_cert")]
    pub(crate) behind_tls: bool,
    /// After SIGTERM, how long to go on listening while /_dfs/ready says no
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = grace)]
    pub(crate) grace: std::time::Duration,
    #[command(flatten)]
    pub(crate) near: NearArgs,
    /// Export metrics for Prometheus at this address
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) metrics: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    #[arg(long, hide = true)]
    pub(crate) own_session: bool,
}

/// What lets a gateway or a mount read from nearby.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct NearArgs {
    /// Keep what was read in this directory, encrypted
    #[arg(long, value_name = "DIR")]
    pub(crate) cache: Option<PathBuf>,
    /// How large that cache may become [default: 10G]
    #[arg(long, value_name = "SIZE", value_parser = cache_size, requires = "cache")]
    pub(crate) cache_size: Option<u64>,
    /// The rack of this machine, so that reads prefer replicas there
    #[arg(long, value_name = "NAME", value_parser = domain_name)]
    pub(crate) rack: Option<String>,
    /// The site of this machine, likewise
    #[arg(long, value_name = "NAME", value_parser = domain_name)]
    pub(crate) site: Option<String>,
}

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
    Token {
        /// The user in whose name it acts: required for administrators, refused for others
        #[arg(long = "as", value_name = "USER")]
        user: Option<PrincipalName>,
        /// How long it is valid, at most 12h
        #[arg(long = "for", value_name = "TIME", default_value = "15m", value_parser = seconds)]
        seconds: u32,
        /// read, write and delete, separated by commas
        #[arg(long, value_name = "LIST", default_value = "read,write,delete")]
        permissions: Permissions,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// How many requests a user may make, over all gateways together
    #[command(subcommand)]
    Limit(S3LimitVerb),
}

#[derive(Debug, Subcommand)]
pub(crate) enum S3KeyVerb {
    /// Make a key, and print its secret this once
    Add {
        user: PrincipalName,
        /// How long it is valid, such as 90d [default: until it is revoked]
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        /// read, write and delete, separated by commas. The key never allows more than its user may
        /// do
        #[arg(long, value_name = "LIST", default_value = "read,write,delete")]
        permissions: Permissions,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// List the keys that are valid
    List {
        /// Only those of this user
        user: Option<PrincipalName>,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// End a key, on all gateways
    Revoke {
        access_key: TokenId,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum S3LimitVerb {
    /// Set the rate of a user, of each user with a role, or the default
    Set {
        /// Requests a second, such as 500 or 2k, or unlimited
        #[arg(value_parser = rate)]
        rate: Rate,
        /// Requests that may come at once after a pause [default: the rate]
        #[arg(long, value_name = "COUNT", value_parser = count)]
        burst: Option<u32>,
        #[command(flatten)]
        whose: WhoseArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Remove a rate that was set
    Unset {
        #[command(flatten)]
        whose: WhoseArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the rates. A user's own applies, else the highest of the user's roles, else the default
    List(ShowArgs),
}

#[derive(Debug, Args)]
pub(crate) struct WhoseArgs {
    /// For this user
    #[arg(long, value_name = "USER", conflicts_with = "role")]
    user: Option<PrincipalName>,
    /// For each user with this role
    #[arg(long, value_name = "ROLE")]
    role: Option<PrincipalName>,
}

impl WhoseArgs {
    pub(crate) fn limited(&self) -> Limited {
        let named = self
            .user
            .clone()
            .map(Limited::User)
            .or_else(|| self.role.clone().map(Limited::Role));
        named.unwrap_or(Limited::Everybody)
    }
}

fn umask(text: &str) -> Result<u32, String> {
    let bits = u32::from_str_radix(text.trim(), 8).ok().filter(|&bits| bits <= 0o77);
    bits.ok_or_else(|| "not an octal mask from 000 to 077".to_owned())
}

fn grace(text: &str) -> Result<std::time::Duration, String> {
    let time = std::time::Duration::try_from_secs_f64(fractional_seconds(text)?).ok();
    time.filter(|time| time.as_secs() <= 600)
        .ok_or_else(|| "not a time from 0 to 10m".to_owned())
}

pub(crate) fn cache_size(text: &str) -> Result<u64, String> {
    let bytes = read_size(text).filter(|&bytes| bytes >= 1 << 20);
    bytes.ok_or_else(|| "not a size of at least 1M, such as 500M or 10G".to_owned())
}

pub(crate) fn domain_name(text: &str) -> Result<String, String> {
    dfs_common::location::check_domain_name(text)
        .map(|()| text.to_owned())
        .map_err(|error| error.detail)
}

fn count(text: &str) -> Result<u32, String> {
    let count = read_count(text)
        .and_then(|count| u32::try_from(count).ok())
        .filter(|&count| count > 0);
    count.ok_or_else(|| "not a number above 0, such as 500 or 2k".to_owned())
}

fn rate(text: &str) -> Result<Rate, String> {
    if ["unlimited", "none", "off"]
        .iter()
        .any(|word| word.eq_ignore_ascii_case(text.trim()))
    {
        return Ok(Rate::Unlimited);
    }
    let per_second = count(text.trim().trim_end_matches("/s")).map_err(|why| format!("{why}, nor unlimited"))?;
    Ok(Rate::Limited {
        per_second,
        burst: per_second,
    })
}
