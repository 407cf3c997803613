//! Arguments about traces and logs, and of `dfs top` and `dfs console`.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use dfs_common::TraceId;

use super::show::{ClusterArgs, ShowArgs, seconds_in};
use crate::moment::Moment;

/// What servers and mounts do with their spans.
#[derive(Debug, Args)]
pub(crate) struct TraceArgs {
    /// For servers and mounts: send spans to this OpenTelemetry collector, such as
    /// <http://127.0.0.1:4318>
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "OTEL_EXPORTER_OTLP_ENDPOINT",
        help_heading = "Logging"
    )]
    pub(crate) otlp: Option<String>,
    /// For mounts: the share of requests that are traced although they neither fail nor are slow
    /// [default: 0.01, or as OTEL_TRACES_SAMPLER says]
    #[arg(long, global = true, value_name = "0..1", env = "DFS_TRACE_SHARE",  value_parser = share, help_heading = "Logging")]
    pub(crate) trace_share: Option<f64>,
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "not a number from 0 to 1".to_owned())
}

#[derive(Debug, Args)]
#[command(
    after_help = "Processes keep their last few thousand slow and failed requests in memory. What the kernel \
    refuses by itself, such as an open against a host's permission bits, never reaches dfs."
)]
pub(crate) struct WhyArgs {
    /// A trace, as logs and `dfs trace list` show it, or a path on a mount of this machine
    #[arg(
        value_name = "ID|PATH",
        required_unless_present = "last_error",
        conflicts_with = "last_error"
    )]
    pub(crate) what: Option<PathBuf>,
    /// The last request that failed, apart from errors such as "no such file"
    #[arg(long)]
    pub(crate) last_error: bool,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TraceVerb {
    /// List the recent requests that failed or took 50 ms or more
    List(ShowArgs),
    /// Show which process calls which, from the spans that servers have kept
    Graph {
        /// Print it for Graphviz
        #[arg(long, conflicts_with = "output")]
        dot: bool,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Run a command, and trace all that it asks of the mounts here; continues TRACEPARENT if that
    /// is set
    Run {
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Level {
    Info,
    Warn,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Each process keeps the last MiB of its log in memory. Mounts on other machines pass on only \
    warnings and errors. The logs of a process that is down are in its files."
)]
pub(crate) struct LogsArgs {
    /// Then print new lines as they come, until interrupted
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Only the lines about the request with this trace
    #[arg(long, value_name = "ID")]
    pub(crate) id: Option<TraceId>,
    /// Only the lines of this server or mount, such as storage-2
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
    /// The lowest level
    #[arg(long, value_enum, default_value = "info")]
    pub(crate) level: Level,
    /// How far to go back, such as 30m or "2026-10-01 18:00" [default: to the oldest line]
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<Moment>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Dimension {
    User,
    Mount,
    Directory,
    Operation,
    Chain,
    Node,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    Waiting,
    Requests,
    Read,
    Written,
    Errors,
}

#[derive(Debug, Args)]
#[command(
    after_help = "WAITING is the mean number of requests in progress; a request counts when it ends. The kernel \
    answers many calls from its own memory, and those are not seen. Chains and nodes show the requests of mounts to \
    storage nodes."
)]
pub(crate) struct TopArgs {
    /// What a row is
    #[arg(long, value_enum, default_value = "user")]
    pub(crate) by: Dimension,
    #[arg(long, value_enum, default_value = "waiting")]
    pub(crate) sort: Order,
    /// Count only this, such as user=alice or directory=/data; may be given several times
    #[arg(long, value_name = "KIND=NAME", value_parser = condition)]
    pub(crate) filter: Vec<(Dimension, String)>,
    /// The figures are those of this many seconds
    #[arg(long, default_value_t = 5, value_parser = seconds_in(1..=60))]
    pub(crate) seconds: u32,
    /// Print once and exit, as with -o json or without a terminal
    #[arg(long)]
    pub(crate) once: bool,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

fn condition(text: &str) -> Result<(Dimension, String), String> {
    let parts = text.split_once('=');
    let found = parts.and_then(|(kind, name)| Some((Dimension::from_str(kind, true).ok()?, name.to_owned())));
    found.ok_or_else(|| "not like user=alice; the kinds are those of --by".to_owned())
}

#[derive(Debug, Args)]
pub(crate) struct ConsoleArgs {
    /// Without --tls-cert it speaks plain HTTP, so reach it through SSH or a proxy with TLS
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7480")]
    pub(crate) listen: SocketAddr,
    /// Speak HTTPS with this certificate chain, in PEM; it is read again when it changes
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<std::path::PathBuf>,
    /// The certificate's private key, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<std::path::PathBuf>,
    /// Users with this role may log in and do everything, with the console's credentials
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    pub(crate) operators: Vec<String>,
    /// Users with this role may log in and see everything
    #[arg(long, value_name = "ROLE", value_delimiter = ',')]
    pub(crate) viewers: Vec<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PeriodArg {
    /// In steps of 10 seconds
    Hour,
    /// In steps of 5 minutes
    Day,
    /// 30 days, in steps of 3 hours
    Month,
}

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// How far back
    #[arg(long, value_enum, ignore_case = true, default_value = "hour")]
    pub(crate) period: PeriodArg,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}
