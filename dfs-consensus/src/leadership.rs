//! Who leads, as this server sees it, and the heartbeats of an idle leader.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::MetaId;
use openraft::RaftMetrics;
use openraft::error::Fatal;
use openraft::impls::EmptyNode;
use tokio::sync::watch;

use super::confirm::HEARTBEAT_EVERY_MS;
use super::engine::Leadership;
use super::joining::JoinState;
use super::types::Raft;

pub(super) async fn end_joining(joining: &Arc<JoinState>) {
    let ending = joining.clone();
    let _ = dfs_tasks::spawn_blocking(move || ending.end()).await;
}

fn leadership_of(metrics: &RaftMetrics<u64, EmptyNode>, me: MetaId) -> Leadership {
    if metrics.running_state.is_err() {
        return Leadership {
            term: metrics.current_term,
            ..Leadership::default()
        };
    }
    let leads = metrics.current_leader == Some(me.0) && metrics.state == openraft::ServerState::Leader;
    let applied_own = metrics
        .last_applied
        .is_some_and(|id| (id.leader_id.term, id.leader_id.node_id) == (metrics.current_term, me.0));
    Leadership {
        leader: metrics.current_leader.map(MetaId),
        term: metrics.current_term,
        is_self: leads && applied_own,
    }
}

/// Keeps `leadership` up to date, and ends joining when this server is elected.
pub(super) async fn watch_leadership(
    raft: Raft,
    me: MetaId,
    joining: Arc<JoinState>,
    sender: watch::Sender<Leadership>,
) {
    let mut metrics = raft.metrics();
    let mut reported = false;
    loop {
        let (now, state) = {
            let metrics = metrics.borrow_and_update();
            if let Err(error) = &metrics.running_state
                && !matches!(error, Fatal::Stopped)
                && !reported
            {
                tracing::error!(%error, "consensus stopped on this server");
                reported = true;
            }
            (leadership_of(&metrics, me), metrics.state)
        };
        if joining.is_active() && state == openraft::ServerState::Leader {
            end_joining(&joining).await;
        }
        sender.send_if_modified(|old| std::mem::replace(old, now) != now);
        if metrics.changed().await.is_err() {
            sender.send_replace(Leadership::default());
            return;
        }
    }
}

/// Sends heartbeats, so that followers hear from an idle leader.
pub(super) async fn beat(raft: Raft, leadership: watch::Receiver<Leadership>) {
    let mut ticks = dfs_tasks::beat::interval(Duration::from_millis(HEARTBEAT_EVERY_MS));
    loop {
        ticks.tick().await;
        if leadership.borrow().is_self && raft.trigger().heartbeat().await.is_err() {
            return;
        }
    }
}
