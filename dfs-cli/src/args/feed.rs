//! Arguments of `dfs watch`, `dfs feed` and `dfs du`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use dfs_admin::feeds::{FeedLag, FeedRemoval, FeedRequest};
use dfs_command::args::seconds_in;
use dfs_command::{ClusterArgs, ShowArgs};
use dfs_common::wire::feed::FeedName;

use crate::calling::Action;

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// A directory on a mount, with everything below it; or the name of a file there
    pub(crate) path: PathBuf,
    /// Begin after the event with this id [default: now]
    #[arg(long, value_name = "ID")]
    pub(crate) after: Option<u64>,
    /// With --after: exit when all events so far are printed
    #[arg(long, requires = "after")]
    pub(crate) once: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DuArgs {
    /// Files or directories on a mount
    #[arg(value_name = "PATH", default_value = ".")]
    pub(crate) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FeedVerb {
    /// Add a feed; it begins with the next event
    Add(Action<FeedRequest>),
    /// Deliver a feed's events to NATS JetStream, hourly files or a command, until interrupted
    Run(FeedRunArgs),
    /// List the feeds, and how far each is behind
    List(ShowArgs),
    /// Change how far a feed may be behind
    Set(Action<FeedLag>),
    /// Remove a feed and its position
    Remove(Action<FeedRemoval>),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("receiver").required(true).args(["nats", "files", "command"]))]
pub(crate) struct FeedRunArgs {
    /// From `dfs feed list`
    pub(crate) name: FeedName,
    /// A NATS server with JetStream, such as nats://host:4222 or tls://host; several with commas
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) nats: Vec<String>,
    /// The subject in NATS [default: dfs.events.NAME]
    #[arg(long, conflicts_with_all = ["files", "command"])]
    pub(crate) subject: Option<String>,
    /// A file with USER:PASSWORD, or with a token, for NATS
    #[arg(long, value_name = "FILE", conflicts_with_all = ["files", "command"])]
    pub(crate) nats_auth_file: Option<PathBuf>,
    /// The authority of the NATS server's certificate [default: those of this machine]
    #[arg(long, value_name = "FILE", conflicts_with_all = ["files", "command"])]
    pub(crate) nats_ca: Option<PathBuf>,
    /// Append to one file of JSON lines for each hour in this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) files: Option<PathBuf>,
    /// How long the command may take for one batch
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = seconds_in(1..=86_400))]
    pub(crate) timeout: u32,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Runs for each batch, with JSON lines on stdin. Exit code 0 means that it has stored them
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}
