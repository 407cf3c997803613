//! Announces that users may do less than before: storage nodes then refuse capabilities of earlier
//! epochs, and mounts drop what they have cached. Changes in quick succession are announced
//! together.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{AccessEpoch, Result};
use tokio::time::Instant;
use tracing::warn;

use crate::service::access::users;
use crate::service::shared::Shared;
use dfs_namespace::command::CommandKind;

/// A revocation has to reach every storage node within a second.
const EVERY: Duration = Duration::from_millis(200);

/// Shortest time between two drops of the mounts' caches, which are expensive.
const CACHES_EVERY: Duration = Duration::from_secs(1);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

/// What has been announced.
#[derive(Default)]
struct Announcements {
    /// `None`: another server led, or nothing has been announced yet.
    changes: Option<u64>,
    at: Option<Instant>,
    epoch: AccessEpoch,
    /// When the sessions were last checked.
    searched: Option<Instant>,
}

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    let mut announced = Announcements::default();
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        if let Err(e) = once(&shared, &mut announced).await {
            warn!(error = %e, "not every storage node and mount knows yet what users may no longer do; tried again");
        }
    }
}

async fn once(shared: &Shared, announced: &mut Announcements) -> Result<()> {
    if !shared.leads() {
        *announced = Announcements::default();
        return Ok(());
    }
    if shared.state.has_old_capabilities(shared.clock.command_time())? {
        shared.propose(CommandKind::RenewCapabilities, PROPOSE_DEADLINE).await?;
    }
    let (_, _, epoch, _) = shared.state.sessions_version();
    if announced.epoch != epoch {
        shared.recall_capabilities(epoch)?;
        announced.epoch = epoch;
    }
    let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < CACHES_EVERY);
    let changes = shared.state.access_changes();
    let has_news = announced.changes != Some(changes) && changes > 0 && !is_recent(announced.at);
    if has_news {
        shared.renew_caches_of_users()?;
    }
    // Tokens expire without a command.
    if has_news || (shared.state.has_tokens() && !is_recent(announced.searched)) {
        announced.searched = Some(Instant::now());
        users::end_sessions(shared, Instant::now() + PROPOSE_DEADLINE).await?;
    }
    if has_news {
        (announced.changes, announced.at) = (Some(changes), Some(Instant::now()));
    }
    Ok(())
}
