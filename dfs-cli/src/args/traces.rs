//! Arguments about traces and logs, and of `dfs top` .

use std::ffi::OsString;

use clap::{Args, Subcommand, ValueEnum};
use dfs_admin::observe::top::TopRequest;
use dfs_command::{ClusterArgs, Moment, ShowArgs};
use dfs_common::TraceId;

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

#[derive(Debug, Args)]
#[command(
    after_help = "WAITING is the mean number of requests in progress; a request counts when it ends. The kernel \
    answers many calls from its own memory, and those are not seen. Chains and nodes show the requests of mounts to \
    storage nodes."
)]
pub(crate) struct TopArgs {
    #[command(flatten)]
    pub(crate) request: TopRequest,
    /// Print once and exit, as with -o json or without a terminal
    #[arg(long)]
    pub(crate) once: bool,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}
