//! Ends sessions whose clients did not renew them.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{Result, SessionId};
use tokio::time::Instant;
use tracing::{info, warn};

use crate::service::ask::Ask;
use crate::service::chore::Chore;
use crate::service::files::sessions::forget_ended;
use crate::service::shared::Shared;
use dfs_namespace::command::CommandKind;

/// Short compared with the lease of a session.
const EVERY: Duration = Duration::from_secs(1);

/// A sweep reads all sessions, and rarely finds anything.
const ROUNDS_PER_SWEEP: u64 = 3;

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

/// Sessions in one command.
const BATCH_MAX: usize = 256;

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    for round in 1..=u64::MAX {
        dfs_tasks::beat::pause(EVERY).await;
        if let Err(e) = once(&shared, round).await {
            warn!(error = %e, "sessions could not be ended or cleaned up; tried again");
        }
    }
}

async fn once(shared: &Shared, round: u64) -> Result<()> {
    if !shared.leads() {
        return Ok(());
    }
    let expired: Vec<SessionId> = shared.ask(Ask::ExpiredSessions).await?;
    for sessions in expired.chunks(BATCH_MAX) {
        shared.suggest(|| Chore::Expire(sessions.to_vec()));
        end(shared, sessions.to_vec()).await?;
    }
    if round.is_multiple_of(ROUNDS_PER_SWEEP) {
        forget_ended(shared, Instant::now() + EVERY).await?;
    }
    Ok(())
}

pub(super) async fn end(shared: &Shared, sessions: Vec<SessionId>) -> Result<()> {
    info!(?sessions, "sessions end: their clients did not renew them");
    let command = CommandKind::EndSessions {
        sessions: sessions.clone(),
    };
    shared.propose(command, PROPOSE_DEADLINE).await?;
    shared.end_leases(&sessions);
    shared.ask(|reply| Ask::SessionsEnded(sessions, reply)).await
}
