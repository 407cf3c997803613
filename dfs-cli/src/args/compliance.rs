//! Arguments of `dfs compliance`.

use clap::{Args, Subcommand};
use dfs_admin::compliance::controls::Framework;
use dfs_command::{Moment, ShowArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum ComplianceVerb {
    /// Print what the cluster did in a period for each control of a framework, and the command that
    /// shows it, as Markdown or JSON
    Report(ReportArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// Begin of the period: how long ago, such as 90d, or a date such as 2026-10-01 or
    /// 2026-10-01T18:00:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Moment,
    /// End of the period, which is not part of it [default: now]
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<Moment>,
    /// Only the controls of this framework [default: all]
    #[arg(long, value_enum, value_name = "NAME")]
    pub(crate) framework: Option<Framework>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}
