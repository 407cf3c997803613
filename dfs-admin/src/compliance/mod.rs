//! Evidence for auditors, made from what the cluster has recorded.

pub mod controls;
pub mod evidence;
mod facts;
pub mod gaps;
pub mod history;
pub mod report;

use clap::Args;
use dfs_command::{Failure, Moment, Outcome, now, output};

use crate::admin::Admin;
use crate::compliance::controls::Framework;

#[derive(Debug, Args)]
pub struct ReportRequest {
    /// Begin of the period: how long ago, such as 90d, or a date such as 2026-10-01 or
    /// 2026-10-01T18:00:00Z
    #[arg(long, value_name = "TIME")]
    pub since: Moment,
    /// End of the period, which is not part of it [default: now]
    #[arg(long, value_name = "TIME")]
    pub until: Option<Moment>,
    /// Only the controls of this framework [default: all]
    #[arg(long, value_enum, value_name = "NAME")]
    pub framework: Option<Framework>,
}

pub(crate) async fn report(admin: &Admin, arguments: &ReportRequest) -> Outcome<report::Report> {
    let now = now();
    let since = arguments.since.before(now);
    let until = arguments.until.map_or(now, |until| until.before(now)).min(now);
    if since >= until {
        return Err(Failure::usage(format!(
            "the period from {} to {} is empty",
            output::utc(since),
            output::utc(until)
        )));
    }
    Ok(report::Report::new(
        &facts::gather(admin.loaded()?, since..until).await?,
        arguments.framework,
    ))
}
