//! Proposes the steps of the removals of trees, one for each in turn.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{InodeId, Result, SessionId};
use dfs_namespace::command::CommandKind;
use tokio::time::{Instant, sleep};

use crate::service::chore::Chore;
use crate::service::shared::Shared;

const EVERY: Duration = Duration::from_millis(250);

const STEP_DEADLINE: Duration = Duration::from_secs(2);

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    loop {
        // Half of the time is left to the changes of mounts.
        let began = Instant::now();
        let goes_on = shared.leads() && shared.has_turn() && round(&shared).await.unwrap_or(false);
        if goes_on {
            sleep(began.elapsed().min(EVERY)).await;
        } else {
            dfs_tasks::beat::pause(EVERY).await;
        }
    }
}

/// Returns whether it has made a step.
async fn round(shared: &Arc<Shared>) -> Result<bool> {
    let mut has_stepped = false;
    for root in shared
        .state
        .removals()?
        .iter()
        .filter(|it| it.is_running())
        .map(|it| it.root)
        .collect::<Vec<_>>()
    {
        let inodes = shared
            .blocking(move |state| Result::<_>::Ok(state.next_removed(root)))
            .await?;
        shared.suggest(|| Chore::Remove(root, inodes.clone()));
        match step(shared, root, &inodes).await {
            Ok(()) => has_stepped = true,
            Err(error) => tracing::warn!(%error, %root, "a step of a removal has failed; tried again"),
        }
    }
    Ok(has_stepped)
}
pub(super) async fn step(shared: &Arc<Shared>, root: InodeId, inodes: &[InodeId]) -> Result<()> {
    let (command, until) = (
        CommandKind::RemovalStep(root, inodes.to_vec()),
        Instant::now() + STEP_DEADLINE,
    );
    shared
        .propose_claimed(command, SessionId::SYSTEM, inodes, until)
        .await
        .map(drop)
}

/// A step removes nothing outside its tree, but a lying server could have any leases recalled.
/// This server may be a step ahead, or know of a few later changes.
pub(super) async fn is_plausible(shared: &Shared, root: InodeId, inodes: &[InodeId]) -> Result<bool> {
    const INODES_MAX: usize = 512;

    const OTHERS_MAX: usize = 16;
    if inodes.len() > INODES_MAX
        || !shared
            .state
            .removals()?
            .iter()
            .any(|it| it.root == root && it.is_running())
    {
        return Ok(false);
    }
    let own = shared
        .blocking(move |state| Result::<_>::Ok(state.next_removed(root)))
        .await?;
    let others: Vec<_> = inodes.iter().copied().filter(|it| !own.contains(it)).collect();
    Ok(shared
        .present(SessionId::SYSTEM, &others)
        .iter()
        .filter(|it| it.nlink > 0)
        .count()
        <= OTHERS_MAX)
}
