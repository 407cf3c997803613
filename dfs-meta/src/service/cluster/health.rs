//! Answers requests for the history of findings.

use dfs_common::wire::health::HealthRequest;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{Result, Timestamp};

use crate::service::shared::Shared;

pub(crate) async fn events(shared: &Shared, request: HealthRequest) -> Result<MetaResponse> {
    let HealthRequest::Events { from, within_seconds } = request;
    shared.consensus.read_barrier().await?;
    let age = i64::from(within_seconds) * 1_000_000_000;
    let since = Timestamp::from_nanos(shared.clock.command_time().nanos.saturating_sub(age));
    let events = shared.blocking(move |state| state.health_events(from, since)).await?;
    Ok(MetaResponse::HealthEvents(events))
}
