//! Removes the chunks of files whose creation was never reported, or was refused.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::SESSION_LEASE_MS;
use dfs_common::{DataId, Layout, Result, Timestamp, VolumeId};
use dfs_namespace::Abandoned;
use dfs_namespace::command::CommandKind;
use tracing::debug;

use super::purge;
use crate::service::chore::Chore;
use crate::service::shared::Shared;

/// No multiple of a second, so that each server of a Byzantine group meets its turn.
const EVERY: Duration = Duration::from_millis(4_300);
const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

/// By then the mount has stopped writing, even if it is cut off.
const AFTER_NS: i64 = 2 * SESSION_LEASE_MS.cast_signed() * 1_000_000;

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        if let Err(error) = all_due(&shared).await {
            debug!(%error, "chunks without a file are not removed yet");
        }
    }
}

async fn all_due(shared: &Arc<Shared>) -> Result<()> {
    while shared.leads()
        && shared.has_turn()
        && let Some(abandoned) = due(shared)?
    {
        shared.suggest(|| Chore::Sweep(abandoned.clone()));
        sweep(shared, abandoned).await?;
    }
    Ok(())
}

pub(super) fn due(shared: &Shared) -> Result<Option<Abandoned>> {
    let before = Timestamp::from_nanos(shared.clock.command_time().nanos - AFTER_NS);
    Ok(shared.state.abandoned_before(before)?)
}

pub(super) async fn sweep(shared: &Arc<Shared>, abandoned: Abandoned) -> Result<()> {
    let tables: Vec<_> = shared.routing.borrow().tables.keys().copied().collect();
    for table in tables {
        let data_ids = abandoned.numbers.clone().map(DataId::numbered);
        let files: Vec<_> = data_ids
            .map(|data| (data, Layout::of(table, data), VolumeId::UNKNOWN))
            .collect();
        for files in files.chunks(purge::BATCH_MAX) {
            purge::remove_everywhere(shared, files).await?;
        }
    }
    shared
        .propose(CommandKind::Swept(abandoned), PROPOSE_DEADLINE)
        .await
        .map(drop)
}
