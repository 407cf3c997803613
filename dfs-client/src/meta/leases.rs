//! The caches of names and attributes that this mount has, and the write leases
//! (see `dfs_lease`). `caching` uses and renews the first, `writing` the others.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{Grant, LEASE_MS};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{InodeId, Result};
use dfs_lease::{ChangeOutcome, NamespaceCache, Sequence, Stamp, WriteLeases};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::name_cache::NameCache;

/// A run of leases begins.
#[derive(Debug, Default)]
pub(super) struct RunStart {
    /// The files whose write lease this mount has asked to keep, since it has buffered writes.
    pub(super) wanted: Option<Vec<InodeId>>,
}

#[derive(Debug)]
pub(super) struct Inner {
    pub(super) cache: NamespaceCache,

    pub(super) writes: WriteLeases,
    pub(super) joining: Option<RunStart>,
}

/// See the module.
pub(crate) struct Leases {
    /// Always locked before `Ahead::inner`.
    pub(super) inner: Mutex<Inner>,
    /// When the last request for recalls was sent that the leader answered, in milliseconds of the
    /// session's clock. 0 stands for never.
    pub(super) contact_ms: AtomicU64,
    /// Ticks when the leader has renewed the leases.
    pub(super) begun: watch::Sender<()>,
    pub(super) above: OnceLock<Arc<dyn NameCache>>,
    /// No other mount was connected when the leader was heard last.
    pub(super) is_alone: AtomicBool,
    /// The leader did not answer a request for a write lease in time, and has not been heard since.
    pub(super) is_away: AtomicBool,
    /// See `Session::recalls`.
    pub(super) recalls: AtomicU64,
    /// See `Session::take_capability_recall`.
    pub(super) capability_recall: AtomicU64,
}

impl Leases {
    pub(super) fn new(sequence: &Sequence) -> Self {
        Self {
            inner: Mutex::new(Inner {
                cache: NamespaceCache::new(sequence.clone()),
                writes: WriteLeases::default(),
                joining: None,
            }),
            contact_ms: AtomicU64::default(),
            begun: watch::Sender::default(),
            above: OnceLock::new(),
            is_alone: AtomicBool::default(),
            is_away: AtomicBool::default(),
            recalls: AtomicU64::default(),
            capability_recall: AtomicU64::default(),
        }
    }

    /// When the leases expire.
    pub(super) fn until_ms(&self) -> u64 {
        match self.contact_ms.load(Ordering::Acquire) {
            0 => 0,
            contact_ms => contact_ms + LEASE_MS,
        }
    }

    /// Whether the leader grants leases.
    pub(super) fn is_on(&self) -> bool {
        self.inner.lock().cache.is_on()
    }

    /// The answer, if it is cached.
    pub(super) fn read(&self, now_ms: u64, read: &NamespaceRead) -> Option<Result<NamespaceAnswer>> {
        if now_ms >= self.until_ms() && !planted::is(Bug::ExpiredCacheAnswers) {
            return None;
        }
        self.inner.lock().cache.read(read)
    }

    pub(super) fn learn(
        &self,
        asked: Stamp,
        grant: &Grant,
        answers: (&[NamespaceRead], &[Result<NamespaceAnswer>]),
        is_held: impl Fn(InodeId) -> bool,
    ) {
        let answers = answers.0.iter().zip(answers.1);
        self.inner.lock().cache.learn(asked, grant, answers, is_held);
    }

    pub(super) fn changed(
        &self,
        asked: Stamp,
        op: &NamespaceOp,
        answer: Option<ChangeOutcome<'_>>,
        is_held: impl Fn(InodeId) -> bool,
    ) {
        self.inner.lock().cache.changed(asked, op, answer, is_held);
        if let Some(above) = self.above.get() {
            above.changed_here(op);
        }
    }

    /// This mount has changed something that it holds, without the leader.
    pub(super) fn changed_here(&self, op: &NamespaceOp) {
        let mut inner = self.inner.lock();
        op.parents()
            .chain(op.subject())
            .for_each(|inode| inner.cache.forget(inode));
        drop(inner);
        if let Some(above) = self.above.get() {
            above.changed_here(op);
        }
    }

    /// Drops what is cached of inodes that this mount holds from now on.
    pub(super) fn forget(&self, inodes: &[InodeId]) {
        let mut inner = self.inner.lock();
        self.recalls.fetch_add(1, Ordering::AcqRel);
        for &inode in inodes {
            inner.cache.forget(inode);
        }
    }

    /// This mount no longer holds these inodes. Answers that are on their way may be older than its
    /// last changes of them.
    pub(super) fn released(&self, inodes: &BTreeSet<InodeId>) {
        let mut inner = self.inner.lock();
        for &inode in inodes {
            inner.cache.forget(inode);
        }
        drop(inner);
        if let Some(above) = self.above.get() {
            above.released(inodes);
        }
    }

    /// Drops everything, as when the session was lost.
    pub(super) fn clear(&self) {
        let mut inner = self.inner.lock();
        inner.cache.clear();
        self.recalls.fetch_add(1, Ordering::AcqRel);
        inner.writes = WriteLeases::default();
        inner.joining = None;
    }
}
