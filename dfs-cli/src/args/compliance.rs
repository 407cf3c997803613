//! Arguments of `dfs compliance`.

use clap::Subcommand;
use dfs_admin::compliance::ReportRequest;

use crate::calling::Query;

#[derive(Debug, Subcommand)]
pub(crate) enum ComplianceVerb {
    /// Print what the cluster did in a period for each control of a framework, and the command that
    /// shows it, as Markdown or JSON
    Report(Query<ReportRequest>),
}
