//! Pauses this mount's changes while a snapshot is made, and refuses them where nothing may change.
//!
//! Invariant: when the mount reports its pause, no call that changes anything is in progress, and
//! all that have returned are durable.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::Recalls;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::namespace::{SetAttributes, SetTime};
use dfs_common::wire::snapshots::{PAUSE_MAX_MS, PauseId, Paused};
use dfs_common::{InodeId, Result, SessionId};
use tokio::sync::RwLockReadGuard;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::buffers::Buffers;
use super::session::Session;

#[derive(Debug, thiserror::Error)]
enum ReadOnly {
    #[error("inode {0} is in a snapshot, which nobody can change")]
    Snapshot(InodeId),
    #[error("this cluster is a standby, and read-only until: dfs backup promote")]
    Standby,
}

dfs_common::error_code!(ReadOnly => ReadOnly);

impl Session {
    /// Waits for the end of a pause, and keeps the next from being reported until the result is
    /// dropped. A call must not have two of them.
    pub(crate) async fn unpaused(&self) -> RwLockReadGuard<'_, ()> {
        self.pause.gate.read().await
    }

    /// The atime of a read does not wait: its pages are locked, and another mount may wait for
    /// them.
    pub(crate) async fn unpaused_for(&self, set: &SetAttributes) -> Option<RwLockReadGuard<'_, ()>> {
        let of_read = SetAttributes {
            atime: Some(SetTime::Now),
            ctime: set.ctime,
            ..SetAttributes::default()
        };
        if set.ctime.is_some() && *set == of_read {
            return None;
        }
        Some(self.unpaused().await)
    }

    pub(crate) fn check_writable(&self, inodes: impl IntoIterator<Item = InodeId>) -> Result<()> {
        if let Some(inode) = inodes.into_iter().find(|inode| inode.snapshot().is_some()) {
            return Err(ReadOnly::Snapshot(inode).into());
        }
        if self.pause.is_standby.load(Ordering::Relaxed) {
            return Err(ReadOnly::Standby.into());
        }
        Ok(())
    }

    pub(super) fn follow_pause<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>, session: SessionId, recalls: &Recalls) {
        self.pause.is_standby.store(recalls.is_read_only, Ordering::Relaxed);
        let mut present = self.pause.present.lock();
        if present.as_ref().map(|(id, _)| *id) == recalls.pause {
            return;
        }
        *present = recalls.pause.map(|pause| {
            let (this, buffers, ended) = (Arc::clone(self), Arc::clone(buffers), CancellationToken::new());
            let guard = ended.clone().drop_guard();
            dfs_tasks::spawn(async move {
                let until = Instant::now() + Duration::from_millis(PAUSE_MAX_MS);
                let paused = this.stay_paused(buffers, (session, pause), until);
                let _ = timeout_at(until, ended.run_until_cancelled(paused)).await;
            });
            (pause, guard)
        });
    }

    async fn stay_paused<B: Buffers>(&self, buffers: Arc<B>, (session, pause): (SessionId, PauseId), until: Instant) {
        let _closed = self.pause.gate.write().await;
        // A commit must not be dropped halfway when the pause ends.
        let settled = dfs_tasks::spawn(async move { planted::is(Bug::PauseUnflushed) || buffers.settle(until).await });
        let request = MetaRequest::Paused(Paused {
            session,
            pause,
            is_synced: settled.await.unwrap_or(false),
        });
        let what = || "the pause for a snapshot".to_owned();
        if let Err(error) = self.leader.ask(&request, until, Duration::ZERO, &what).await {
            tracing::info!("{error}");
        }
        std::future::pending::<()>().await;
    }
}
