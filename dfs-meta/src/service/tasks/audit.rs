//! Records refused requests and opens in the audit trail, and makes checkpoints of the trail.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_namespace::command::CommandKind;
use tokio::time::Instant;
use tracing::warn;

use crate::service::audit::trail;
use crate::service::chore::Chore;
use crate::service::shared::{AppliedState, Shared};

/// How long refusals gather.
const GATHER: Duration = Duration::from_millis(20);

/// Pause after a full batch, so that a flood of refused requests does not fill the trail.
const FLOOD_PAUSE: Duration = Duration::from_secs(1);

/// Between two checkpoints, if there is something new.
const CHECKPOINT_EVERY: Duration = Duration::from_mins(1);

/// How soon a server signs a checkpoint.
const LOOK_EVERY: Duration = Duration::from_secs(1);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

pub(in crate::service) async fn record_refusals(shared: Arc<Shared>) {
    loop {
        shared.denials.wait().await;
        tokio::time::sleep(GATHER).await;
        let Some((command, is_full)) = shared.denials.take() else {
            continue;
        };
        if shared.byzantine.is_some()
            && let CommandKind::Denied { denials, .. } = command
        {
            // Each server has other batches, but the same refusals.
            for denial in denials {
                let (shared, denials) = (Arc::clone(&shared), vec![denial]);
                dfs_tasks::spawn(async move {
                    shared
                        .propose(CommandKind::Denied { denials, omitted: 0 }, FLOOD_PAUSE)
                        .await
                });
            }
        } else if let Err(e) = shared.propose(command, PROPOSE_DEADLINE).await {
            warn!(error = %e, "refused requests are missing in the audit trail; this log has them");
        }
        if is_full {
            tokio::time::sleep(FLOOD_PAUSE).await;
        }
    }
}

pub(in crate::service) async fn record_opens(shared: Arc<Shared>) {
    loop {
        shared.opens.wait().await;
        let (opens, answers) = shared.opens.take();
        if opens.is_empty() {
            continue;
        }
        let recorded = shared
            .propose(CommandKind::Opened(opens), PROPOSE_DEADLINE)
            .await
            .map(drop);
        for answer in answers {
            let _ = answer.send(recorded.clone());
        }
    }
}

pub(in crate::service) async fn make_checkpoints(shared: Arc<Shared>) {
    let mut last = Instant::now();
    loop {
        dfs_tasks::beat::pause(LOOK_EVERY).await;
        // A server that imports a snapshot says that it does not lead.
        if let Err(e) = once(&shared, &mut last).await
            && e.code != dfs_common::ErrorCode::NotLeader
        {
            warn!(error = %e, "the audit trail gets no signed checkpoint; tried again");
        }
    }
}

async fn once(shared: &Shared, last: &mut Instant) -> Result<()> {
    if shared.leads() && last.elapsed() >= CHECKPOINT_EVERY {
        *last = Instant::now();
        if shared.blocking(AppliedState::audit_has_grown).await? {
            shared.suggest(|| Chore::Checkpoint);
            shared.propose(CommandKind::Checkpoint, PROPOSE_DEADLINE).await?;
        }
    }
    trail::sign_last(shared).await.map(drop)
}
