//! Arguments of `dfs scrub`.

use clap::Subcommand;
use dfs_admin::cluster::scrub::{ScrubRequest, ScrubStart};

use crate::calling::Query;

#[derive(Debug, Subcommand)]
pub(crate) enum ScrubVerb {
    /// Start a round now, faster than the one that always runs
    Start(Query<ScrubStart>),
    /// Show the progress, and how much damage was found and mended
    Status(Query<ScrubRequest>),
    /// List the damage: when and where it was found, and the outcome; also on metadata servers
    Errors(Query<ScrubRequest>),
}
