//! Evidence for auditors, made from what the cluster has recorded.

pub mod controls;
pub mod evidence;
mod facts;
pub(crate) mod gaps;
pub(crate) mod history;
pub mod report;

use dfs_command::{ClusterFile, Outcome};
use dfs_common::Timestamp;

use crate::compliance::controls::Framework;

pub fn make_report(
    loaded: &ClusterFile,
    period: std::ops::Range<Timestamp>,
    framework: Option<Framework>,
) -> futures_util::future::LocalBoxFuture<'_, Outcome<report::Report>> {
    Box::pin(async move { Ok(report::Report::new(&facts::gather(loaded, period).await?, framework)) })
}
