//! Arguments of servers, mounts and gateways. Their doc comments are the text of `--help`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use dfs_command::ClusterArgs;
use dfs_command::args::fractional_seconds;
use dfs_common::quantity::read_size;

/// Where and what to log.
#[derive(Debug, Args)]
pub struct LogArgs {
    /// What to log: error, warn, info, debug, or a filter as in RUST_LOG [default: info for servers
    /// and mounts, off for other commands]
    #[arg(id = "log", long, global = true, value_name = "FILTER", help_heading = "Logging")]
    pub filter: Option<String>,
    /// Log as JSON, one object per line
    #[arg(id = "log-json", long, global = true, help_heading = "Logging")]
    pub json: bool,
    /// Log to this file. At 16 MiB it is renamed to FILE.1, and three earlier files are kept
    /// [default: stderr; for a mount in the background, ~/.local/state/dfs/mount-PATH.log]
    #[arg(id = "log-file", long, global = true, value_name = "FILE", help_heading = "Logging")]
    pub file: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct MountArgs {
    /// An empty directory
    pub mount_point: PathBuf,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Stay in the foreground
    #[arg(long, short)]
    pub foreground: bool,
    /// ro, rw, nodev (default), dev, nosuid (default), suid, exec, noexec, noatime (default),
    /// relatime, sync, dirsync, noacl, allow_other, noallow_other; read=LEVEL, write=LEVEL (ONE,
    /// QUORUM, ALL) or profile=NAME override every file's policy; token=FILE; cache=DIR and
    /// cache_size=SIZE for a disk cache; rack=NAME and site=NAME to prefer replicas there;
    /// wait=TIME for a cluster that does not answer yet (80s with _netdev or nofail); remount;
    /// SELinux contexts (comma-separated). In fstab, write allow_dev and allow_suid for dev and
    /// suid
    #[arg(short = 'o', value_name = "OPTIONS")]
    pub options: Vec<String>,
    /// Export metrics for Prometheus at this address, as with -o metrics=ADDRESS:PORT
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub metrics: Option<SocketAddr>,
    /// Mount only the directory of this token, with its permissions (see: dfs token --help)
    #[arg(long, value_name = "FILE")]
    pub token: Option<PathBuf>,
    /// Checks everything but mounts nothing, as mount(8) asks with -f
    #[arg(long, hide = true)]
    pub fake: bool,
    #[arg(long, hide = true)]
    pub own_session: bool,
    /// Another command has made the mount point for itself; remove it at the end
    #[arg(long, hide = true)]
    pub temporary: bool,
    #[command(flatten)]
    pub managed: ManagedArgs,
}

/// How `dfs csi mounter` starts the mount of a volume.
#[derive(Debug, Args)]
pub struct ManagedArgs {
    /// Where the processes of this mount meet, each to take it over from the last
    #[arg(long, hide = true, requires = "foreground")]
    pub rendezvous: Option<PathBuf>,
    /// Use these instead of the configured ones
    #[arg(long, hide = true, requires = "foreground")]
    pub credentials: Option<PathBuf>,
    /// Show only this directory
    #[arg(long, hide = true, requires = "foreground")]
    pub subdirectory: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct GuardArgs {
    pub mount_point: PathBuf,
    /// The process that serves the mount
    pub process: u32,
    /// Leave the connection to a keeper, unless the process cannot end
    #[arg(long)]
    pub kept: bool,
}

#[derive(Debug, Args)]
pub struct UmountArgs {
    /// The mount point
    pub mount_point: PathBuf,
    /// Unmount even if it is busy or its cluster is dead: abort operations in progress and detach
    #[arg(long, short)]
    pub force: bool,
}

#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// The node's configuration, as `dfs init` writes it
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Local address to bind instead of the configured one
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<SocketAddr>,
    /// Export metrics for Prometheus at this address [default: the configured one, if any]
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub metrics: Option<SocketAddr>,
    /// Start a new session, so that the servers of a development cluster outlive their caller
    #[arg(long, hide = true)]
    pub own_session: bool,
    /// Tell the caller when the server runs
    #[arg(long, hide = true)]
    pub say_ready: bool,
}

/// What servers and mounts do with their spans.
#[derive(Debug, Args)]
pub struct TraceArgs {
    /// For servers and mounts: send spans to this OpenTelemetry collector, such as
    /// <http://127.0.0.1:4318>
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "OTEL_EXPORTER_OTLP_ENDPOINT",
        help_heading = "Logging"
    )]
    pub otlp: Option<String>,
    /// For mounts: the share of requests that are traced although they neither fail nor are slow
    /// [default: 0.01, or as OTEL_TRACES_SAMPLER says]
    #[arg(long, global = true, value_name = "0..1", env = "DFS_TRACE_SHARE",  value_parser = share, help_heading = "Logging")]
    pub trace_share: Option<f64>,
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "not a number from 0 to 1".to_owned())
}

#[derive(Debug, Args)]
pub struct GatewayArgs {
    /// Where to take requests
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:9000")]
    pub listen: SocketAddr,
    /// The directory whose subdirectories are the buckets, from the root of the cluster
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub root: String,
    /// The region that clients must sign for
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub region: String,
    /// Also serve each bucket as the host BUCKET.NAME
    #[arg(long, value_name = "NAME")]
    pub domain: Option<String>,
    /// Permission bits that new buckets and objects do not get
    #[arg(long, value_name = "OCTAL", default_value = "022", value_parser = umask)]
    pub umask: u32,
    /// Give new buckets mode 700, so that only policies and ACLs open them to others
    #[arg(long)]
    pub private_buckets: bool,
    /// Serve HTTPS with this chain of certificates in PEM. A new one is loaded within ten seconds
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// The private key of that certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// A proxy in front serves HTTPS, so accept bearer tokens and customers' keys over HTTP
    #[arg(long, conflicts_with = "tls_cert")]
    pub behind_tls: bool,
    /// After SIGTERM, how long to go on listening while /_dfs/ready says no
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = grace)]
    pub grace: std::time::Duration,
    /// While fewer credentials have a session with caches, each gets one; beyond, or with over 256
    /// recent users, only busy ones do
    #[arg(long, value_name = "COUNT", default_value_t = 16, value_parser = clap::value_parser!(u8).range(..=128))]
    pub early_sessions: u8,
    #[command(flatten)]
    pub near: NearArgs,
    /// Export metrics for Prometheus at this address
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub metrics: Option<SocketAddr>,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[arg(long, hide = true)]
    pub own_session: bool,
}

/// What lets a gateway or a mount read from nearby.
#[derive(Clone, Debug, Default, Args)]
pub struct NearArgs {
    /// Keep what was read in this directory, encrypted
    #[arg(long, value_name = "DIR")]
    pub cache: Option<PathBuf>,
    /// How large that cache may become [default: 10G]
    #[arg(long, value_name = "SIZE", value_parser = cache_size, requires = "cache")]
    pub cache_size: Option<u64>,
    /// The rack of this machine, so that reads prefer replicas there
    #[arg(long, value_name = "NAME", value_parser = domain_name)]
    pub rack: Option<String>,
    /// The site of this machine, likewise
    #[arg(long, value_name = "NAME", value_parser = domain_name)]
    pub site: Option<String>,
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

pub fn domain_name(text: &str) -> Result<String, String> {
    dfs_common::location::check_domain_name(text)
        .map(|()| text.to_owned())
        .map_err(|error| error.detail)
}

/// The part of the command line that starts servers and mounts.
#[derive(Debug, Parser)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    tracing: TraceArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    Mount(MountArgs),
    #[command(aliases = ["storage", "meta", "keys"])]
    Serve(ServeArgs),
}
