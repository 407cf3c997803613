//! This mount's session with the metadata group.
//!
//! One task keeps the session alive. Only that task opens a new session when the old one has
//! expired; everybody else notifies it and waits. A change keeps its sequence number over all
//! attempts. If the session expires after an attempt went unanswered, the change is not sent again
//! in the new session, since it may have taken effect.

mod access;
pub(super) mod changes;
mod handover;
mod keep_alive;
mod keys;
mod life;
mod reads;
mod visits;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::Caller;
use dfs_common::{Error, Hold, HoldEpoch, InodeId, Result, SequenceNumber, SessionId};
use dfs_lease::{Prefetcher, Sequence};
use parking_lot::Mutex;
use tokio::sync::{Notify, RwLock, watch};
use tokio::time::Instant;

use super::ahead::{Ahead, Batching};
use super::gate::Pause;
use super::leases::Leases;
use super::losses::Losses;
use super::opens::OpenSet;
use super::reason::Reason;
use super::refusals::ReportedUpTo;
use crate::clock::FileClock;
use crate::handover::SessionState;
use crate::keys::Keys;
use crate::leader::Leader;
use crate::routing::RoutingCache;

pub(crate) use life::Introduction;
use life::{Life, open_session};

/// The mount stops this long before its session's lease ends, since clocks run at different speeds.
const LEASE_MARGIN_MS: u64 = 2_000;

/// How long the leader gives another mount to return the decision about a file's locks, plus a
/// margin.
pub(crate) const LOCKS_RECALLED: Duration = Duration::from_millis(2_200);

/// The caller of changes that the mount makes by itself. Permission was checked when the file was
/// opened, or when the program that asks for them was let in.
pub(crate) const SYSTEM: Caller = Caller { uid: 0, gid: 0 };

/// The current session, and the state that depends on it.
pub(crate) struct Session {
    pub(super) leader: Arc<Leader>,
    pub(super) routing: Arc<RoutingCache>,
    pub(super) ahead: Ahead,
    pub(crate) file_clock: FileClock,
    pub(crate) keys: Keys,
    pub(crate) losses: Losses,
    own: Introduction,
    life: watch::Sender<Arc<Life>>,
    expired: Notify,
    /// Why the group refuses this mount, if it does.
    refused: watch::Sender<Option<Error>>,
    pub(super) opens: Mutex<OpenSet>,
    /// Whether a report is under way, which lacks the inodes that are opened meanwhile.
    reporting: watch::Sender<bool>,
    /// Held by a report, and by creations of files without a name; see [`Session::create_unnamed`].
    reports: RwLock<()>,
    pub(super) leases: Leases,
    pub(super) pause: Pause,
    /// Orders answers against recalls and the changes of this mount.
    pub(super) events: Sequence,
    /// Always locked before `Leases::inner`.
    pub(crate) prefetcher: Mutex<Prefetcher>,
    /// Ticks when a keep-alive is answered.
    heard: watch::Sender<u64>,
    /// See [`Session::was_evicted`].
    evicted: AtomicU64,
    /// Another program is about to take over the session.
    pub(super) is_leaving: AtomicBool,
}

/// A sequence number in use. Dropping it finishes the number, also when the caller was killed.
pub(super) struct Turn {
    life: Arc<Life>,
    number: SequenceNumber,
}

impl Turn {
    pub(super) fn session(&self) -> SessionId {
        self.life.id
    }

    pub(super) const fn number(&self) -> SequenceNumber {
        self.number
    }

    pub(super) fn answered_below(&self) -> SequenceNumber {
        self.life.window.lock().answered_below()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.life.window.lock().finish(self.number);
        self.life.room.notify_waiters();
    }
}

impl Session {
    pub(crate) async fn open(
        leader: Arc<Leader>,
        routing: Arc<RoutingCache>,
        own: Introduction,
        keys: Keys,
        resumed: Option<&SessionState>,
        deadline: Instant,
    ) -> Result<Arc<Self>> {
        let file_clock = FileClock::default();
        let life = match resumed {
            Some(state) => Arc::new(Life::resumed(state, leader.lease_now_ms())),
            None => open_session(&leader, &own, &file_clock, deadline).await?,
        };
        let events = Sequence::default();
        let batching = if leader.is_byzantine() {
            Batching::BYZANTINE
        } else {
            Batching::RAFT
        };
        Ok(Arc::new(Self {
            leader,
            routing,
            ahead: Ahead::new(&events, batching),
            file_clock,
            keys,
            losses: Losses::default(),
            own,
            life: watch::Sender::new(life),
            expired: Notify::new(),
            refused: watch::Sender::new(None),
            opens: Mutex::new(OpenSet::new()),
            reporting: watch::Sender::new(false),
            reports: RwLock::default(),
            leases: Leases::new(&events),
            pause: Pause::default(),
            events,
            prefetcher: Mutex::default(),
            heard: watch::Sender::new(0),
            evicted: AtomicU64::new(0),
            is_leaving: AtomicBool::new(false),
        }))
    }

    pub(crate) fn id(&self) -> SessionId {
        self.life.borrow().id
    }

    /// Whether the group checks the permissions of this mount.
    pub(crate) const fn is_of_user(&self) -> bool {
        self.own.is_user
    }

    /// Storage nodes demand none from a gateway, and a shared session could get none.
    pub(crate) const fn shows_capabilities(&self) -> bool {
        self.own.is_user && !self.own.is_shared
    }

    pub(crate) const fn has_token(&self) -> bool {
        self.own.token.is_some()
    }

    /// Where this mount begins: the root, or the directory of its token.
    pub(crate) fn root(&self) -> InodeId {
        self.life.borrow().root
    }

    /// Whether the lease is valid: the group has not ended the session yet, so what it has open
    /// still exists.
    pub(crate) fn is_leased(&self) -> bool {
        let life = self.life.borrow();
        let heard_ms = life.heard_ms.load(Ordering::Acquire);
        self.now_ms().saturating_sub(heard_ms) < life.lease_ms.saturating_sub(LEASE_MARGIN_MS)
    }

    /// Waits for [`Session::is_leased`] until the deadline. The machine may just have woken up from
    /// a suspend.
    pub(crate) async fn leased(&self, deadline: Instant) -> Result<()> {
        let mut heard = self.heard.subscribe();
        while !self.is_leased() && !planted::is(Bug::LeaseUnheeded) {
            self.lockout().map_or(Ok(()), Err)?;
            self.expired.notify_one();
            if tokio::time::timeout_at(deadline, heard.changed()).await.is_err() {
                return Err(Reason::Silent {
                    silent_s: self.life.borrow().lease_ms / 1000,
                    session: self.id(),
                }
                .into());
            }
        }
        Ok(())
    }

    /// Registers an inode as open. Must be done before its attributes are read: whoever unlinks the
    /// inode later waits for a report that this session makes after that, and the report will
    /// contain the inode. [`Session::unreported`] must follow.
    pub(crate) fn hold(&self, inode: InodeId) -> Result<()> {
        if !self.opens.lock().open(inode) {
            return Err(Reason::TooManyOpen(inode).into());
        }
        Ok(())
    }

    /// Waits for the end of a report that is under way. It lacks what was opened meanwhile, and
    /// could overtake the read of the attributes.
    pub(crate) async fn unreported(&self, deadline: Instant) {
        let mut reporting = self.reporting.subscribe();
        let _ = tokio::time::timeout_at(deadline, reporting.wait_for(|busy| !busy)).await;
    }

    /// Registers an inode that was just created, without waiting.
    pub(crate) fn hold_new(&self, inode: InodeId) {
        self.opens.lock().open(inode);
    }

    pub(crate) fn let_go(&self, inode: InodeId) {
        let mut opens = self.opens.lock();
        opens.close(inode);
        // Under the same lock, so that an open in between cannot find a removed file in the table.
        if !opens.is_open(inode) {
            self.ahead.closed(inode);
        }
    }

    /// How many handles and calls have the inode open.
    pub(crate) fn openers(&self, inode: InodeId) -> usize {
        self.opens.lock().count(inode)
    }

    async fn renewed(&self, old: SessionId, deadline: Instant) -> Result<()> {
        let mut life = self.life.subscribe();
        self.expired.notify_one();
        let mut refused = self.refused.subscribe();
        let in_time = async {
            tokio::select! {
                biased;
                life = life.wait_for(|life| life.id != old) => life.map(|_| ()).ok(),
                refused = refused.wait_for(Option::is_some) => return refused.ok().and_then(|error| error.clone()).map(Err),
            }
            .map(Ok)
        };
        match tokio::time::timeout_at(deadline, in_time).await {
            Ok(Some(outcome)) => outcome,
            _ => Err(Reason::NotRenewed(old).into()),
        }
    }

    pub(super) async fn turn(&self, deadline: Instant) -> Result<Turn> {
        loop {
            let life = self.life.borrow().clone();
            let room = life.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            if let Some(number) = life.window.lock().begin() {
                return Ok(Turn {
                    life: Arc::clone(&life),
                    number,
                });
            }
            if tokio::time::timeout_at(deadline, room).await.is_err() {
                return Err(Reason::TooManyUnanswered.into());
            }
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.leader.lease_now_ms()
    }

    /// The hold under which this file may be written and synced without a report to the group. Must
    /// be checked again after the data has arrived.
    pub(crate) fn may_grow(&self, inode: InodeId) -> Option<Hold> {
        let inner = self.ahead.valid(self.now_ms())?;
        let may = |_: &HoldEpoch| !inner.yielding && !inner.is_returning(inode) && inner.held.holds_data(inode);
        let epoch = inner.held.epoch().filter(may)?;
        // Read under the lock: a new session begins only after what is held was dropped.
        let session = self.id();
        Some(Hold { session, epoch })
    }

    /// Whether writes to this file are made locally.
    pub(crate) fn holds(&self, inode: InodeId) -> bool {
        self.may_grow(inode).is_some()
    }

    /// Waits until the group has answered every change that this mount made locally.
    pub(crate) async fn wait_reported(&self, deadline: Instant) -> Result<()> {
        self.ahead.wait_reported(deadline).await
    }

    /// Like [`Session::wait_reported`], but fails if one was refused and no handle has reported
    /// that.
    pub(crate) async fn wait_accepted(&self, deadline: Instant) -> Result<()> {
        self.ahead.wait_reported(deadline).await?;
        self.ahead.unreported().map_or(Ok(()), Err)
    }

    /// The newest refused change, for a sync of the whole mount, which reports each once.
    pub(crate) fn unreported_since_sync(&self) -> Option<Error> {
        self.ahead.unreported_since_sync()
    }

    /// The starting point for [`Session::refused`] of a handle that is opened now.
    pub(crate) fn open_handle(&self, inode: InodeId) -> ReportedUpTo {
        self.ahead.open(inode)
    }

    /// Fails if the group refused a change of this inode, or in this directory, that this mount had
    /// acknowledged, and the handle has not reported that yet. Covers only changes that the group
    /// has answered (see [`Session::wait_reported`]).
    pub(crate) fn refused(&self, inode: InodeId, handle: &mut ReportedUpTo) -> Result<()> {
        self.ahead.refused(inode, handle)
    }

    /// How many changes had another outcome at the group than this mount had shown.
    pub(crate) fn mispredictions(&self) -> u64 {
        self.ahead.mispredictions()
    }

    pub(crate) async fn ask_leader(
        &self,
        request: &MetaRequest,
        deadline: Instant,
        patience: Duration,
        what: &(dyn Fn() -> String + Sync),
    ) -> Result<MetaResponse> {
        self.leader.ask(request, deadline, patience, what).await
    }
}
