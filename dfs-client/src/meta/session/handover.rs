//! Passes a session on to the program that replaces this one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Hold, InodeId, Result};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::Session;
use super::life::Life;
use crate::handover::{COUNTER_GAP, SessionState};
use crate::leader::unexpected;
use crate::meta::refusals::ReportedUpTo;
use crate::meta::sequence::SequenceWindow;

impl Life {
    pub(super) fn resumed(state: &SessionState, now_ms: u64) -> Self {
        Self {
            id: state.id,
            root: state.root,
            host: state.host.clone(),
            recorded: Mutex::new(state.recorded.clone()),
            lease_ms: state.lease_ms,
            heard_ms: AtomicU64::new(now_ms),
            window: Mutex::new(SequenceWindow::beginning_at(state.next_change)),
            room: Notify::new(),
        }
    }
}

impl Session {
    pub(crate) fn begin_leaving(&self) {
        self.is_leaving.store(true, Ordering::Release);
    }

    pub(crate) fn stay(&self) {
        self.is_leaving.store(false, Ordering::Release);
    }

    /// Like [`Session::refused`], but the refusal does not count as reported.
    pub(crate) fn is_refused(&self, inode: InodeId, reported: ReportedUpTo) -> bool {
        self.ahead.inner.lock().refusals.has_news(inode, reported)
    }

    pub(crate) fn has_unreported(&self) -> bool {
        self.ahead.inner.lock().refusals.has_unreported()
    }

    /// The next sync of the whole mount reports it, and so does the next removal.
    pub(crate) fn inherit_refusal(&self, error: &dfs_common::Error) {
        let root = self.root();
        self.ahead.inner.lock().refusals.record([root], error);
    }

    pub(crate) fn state(&self) -> SessionState {
        let life = self.life.borrow().clone();
        SessionState {
            id: life.id,
            root: life.root,
            host: life.host.clone(),
            recorded: life.recorded.lock().clone(),
            lease_ms: life.lease_ms,
            next_change: life.window.lock().next() + COUNTER_GAP,
            reserved_end: self.ahead.known_end(),
        }
    }

    /// Releases what the earlier program held, which this one does not know.
    pub(crate) async fn release_earlier_holds(&self, state: &SessionState, deadline: Instant) -> Result<()> {
        let (session, known) = (state.id, state.reserved_end);
        let what = || "what the earlier program held".to_owned();
        let request = MetaRequest::Reserve { session, known };
        let MetaResponse::Reserved(reserved) = self.leader.ask(&request, deadline, Duration::ZERO, &what).await? else {
            return Err(unexpected("a reservation"));
        };
        // These numbers stay unused, and the next reservation gets them again.
        let epoch = reserved.reservation.epoch;
        let request = MetaRequest::Release(Hold { session, epoch });
        self.leader
            .ask(&request, deadline, Duration::ZERO, &what)
            .await
            .map(drop)
    }
}
