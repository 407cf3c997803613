//! Arguments of `dfs health` and `dfs events`.

use clap::{Args, Subcommand};
use dfs_admin::cluster::health::{MuteRequest, UnmuteRequest};
use dfs_command::{Format, ShowArgs};
use dfs_common::HealthCode;

use crate::calling::Action;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct HealthArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<HealthVerb>,
    /// `detail` after an option, where clap does not look for a verb
    #[arg(value_parser = ["detail"], hide = true)]
    pub(crate) detail: Option<String>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum HealthVerb {
    /// Print everything that is wrong, and what to do about it
    Detail(ShowArgs),
    /// Explain a code: causes, consequences, and what to do
    Explain {
        /// Such as CHAIN_DEGRADED
        code: HealthCode,
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// List all codes
    List {
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Do not count findings with a code for some time: they are shown, but change neither the
    /// exit code nor the health of the cluster
    Mute(Action<MuteRequest>),
    /// Count findings with a code again
    Unmute(Action<UnmuteRequest>),
}
