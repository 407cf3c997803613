//! Lets only one follower work on a standby: the one with the oldest session.
//!
//! The session of a follower that was killed lasts for another minute. Its successor ends it, which
//! also stops the writes of one that was only paused.

use std::time::Duration;

use dfs_admin::backup::restore::LABEL;
use dfs_backup::Cluster;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::meta::SessionStatus;
use dfs_common::{ErrorCode, Role, SessionId};
use tokio::time::{Instant, sleep};

/// A program that is heard this long after ours began is not about to end.
const ENDING: Duration = Duration::from_secs(1);
/// A live session is heard several times in this time.
const SILENCE: Duration = Duration::from_secs(6);
const ASK_EVERY: Duration = Duration::from_millis(250);
const WATCH_EVERY: Duration = Duration::from_millis(20);

/// Returns the session in which this follower may work.
pub(super) async fn wait_until_alone(cluster: &Cluster) -> Outcome<SessionId> {
    let began = Instant::now();
    loop {
        let own = cluster.client.session();
        let is_rival = |it: &SessionStatus| {
            it.session < own && it.label.ends_with(LABEL) && it.client.is_none_or(|name| name.role == Role::Admin)
        };
        let waited = began.elapsed();
        let Some(rival) = cluster.admin.sessions().await?.into_iter().find(is_rival) else {
            return Ok(own);
        };
        let silence = Duration::from_millis(rival.silent_ms);
        if silence >= SILENCE {
            match cluster.admin.evict_session(rival.session).await {
                Err(error) if error.code != ErrorCode::NotFound => return Err(error.into()),
                _ => {}
            }
        } else if rival.client.is_some() && silence + ENDING < waited {
            return Err(Failure::new(format!(
                "another follower or restore is running in this cluster ({}, session {}); end that one first",
                rival.label, rival.session
            )));
        }
        sleep(ASK_EVERY).await;
    }
}

/// Runs `work` until the session ends.
pub(super) async fn in_session(
    cluster: &Cluster,
    session: SessionId,
    work: impl Future<Output = Outcome<()>>,
) -> Outcome<()> {
    let ended = async {
        while cluster.client.session() == session {
            sleep(WATCH_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = ended => Err(Failure::new("the cluster has ended this follower's session")),
        outcome = work => outcome,
    }
}
