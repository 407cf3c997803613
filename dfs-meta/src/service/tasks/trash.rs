//! Removes entries of the trash whose time is over.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use tracing::{debug, warn};

use crate::service::chore::Chore;
use crate::service::shared::Shared;
use dfs_namespace::command::CommandKind;

/// How late a file may leave the trash.
const EVERY: Duration = Duration::from_secs(5);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

/// Entries in one command.
const BATCH_MAX: usize = 512;

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        if let Err(e) = once(&shared).await {
            warn!(error = %e, "old files could not be removed from the trash; tried again");
        }
    }
}

async fn once(shared: &Shared) -> Result<()> {
    while shared.leads() {
        let now = shared.clock.command_time();
        let entries = shared
            .blocking(move |state| state.outdated_trash(now, BATCH_MAX))
            .await?;
        if entries.is_empty() {
            break;
        }
        debug!(entries = entries.len(), "their time in the trash is over");
        shared.suggest(|| Chore::EmptyTrash(entries.clone()));
        let command = CommandKind::EmptyTrash(entries);
        shared.propose(command, PROPOSE_DEADLINE).await?;
    }
    Ok(())
}
