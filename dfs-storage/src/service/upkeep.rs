//! The store's upkeep: compaction and checkpoints, a small step at a time.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::storage::FoundBy;

use super::damage::Rot;
use super::node::Node;
use crate::store::MaintainReport;

/// Pause between two steps of upkeep when nothing is left to do, and the shortest pause while there
/// is work.
const UPKEEP_IDLE: Duration = Duration::from_millis(500);
const UPKEEP_BUSY: Duration = Duration::from_millis(20);

/// Unless space is short, upkeep runs for about 1/`UPKEEP_SHARE` of the time.
const UPKEEP_SHARE: u32 = 10;

/// The longest pause between two parts of an upkeep step.
const UPKEEP_PAUSE_MAX: Duration = Duration::from_secs(1);

fn upkeep_pause(took: Duration) -> Duration {
    (took * (UPKEEP_SHARE - 1)).clamp(UPKEEP_BUSY, UPKEEP_PAUSE_MAX)
}

/// Runs compaction and checkpoints, a small step at a time.
pub(super) async fn run(node: Arc<Node>) {
    loop {
        let store = node.store.clone();
        let stopping = node.stopping.clone();
        let step = move || {
            let since_pause = Cell::new(Duration::ZERO);
            store.maintain(&|took| {
                // Short parts are added up, so that not every one of them costs a pause.
                let work = since_pause.get() + took;
                let pauses = work > UPKEEP_BUSY / UPKEEP_SHARE;
                since_pause.set(if pauses { Duration::ZERO } else { work });
                let pause = if pauses { upkeep_pause(work) } else { Duration::ZERO };
                (!stopping.is_cancelled()).then_some(pause)
            })
        };
        let start = std::time::Instant::now();
        let stepped = dfs_tasks::spawn_blocking(step).await;
        if let Ok(Ok(MaintainReport {
            rotten: Some(chunk), ..
        })) = stepped
        {
            node.note_damage(chunk, FoundBy::Compaction, &Rot::Unmovable.into());
        }
        let pause = match stepped {
            Ok(Ok(report)) if report.more && report.urgent => UPKEEP_BUSY,
            Ok(Ok(report)) if report.more => upkeep_pause(start.elapsed()),
            Ok(Ok(_)) => UPKEEP_IDLE,
            Ok(Err(error)) => {
                if node.current_fault().is_none() {
                    tracing::warn!(%error, "upkeep of the store makes no progress");
                }
                UPKEEP_IDLE * 10
            }
            Err(error) => {
                tracing::error!(%error, "upkeep of the store was interrupted and is retried");
                UPKEEP_IDLE * 10
            }
        };
        // The rests between steps must not be shortened.
        let pause = if pause == UPKEEP_IDLE {
            dfs_tasks::beat::pause(pause)
        } else {
            tokio::time::sleep(pause)
        };
        tokio::select! {
            () = node.stopping.cancelled() => return,
            () = pause => {}
        }
    }
}
