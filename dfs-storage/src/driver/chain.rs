//! One chain on this node: the pure replica core behind a mutex, and the callers that wait for its
//! answers. `drive` carries out its effects.
//!
//! A step is synchronous and short, so the mutex is never held across an await or during I/O.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_common::wire::meta::ResyncProgress;
use dfs_common::{ChainId, ChainInfo, ChunkId, Epoch, Result};
use dfs_replica::{Answer, Effect, Input, Member, Now, Reports, StoreView, WaiterId, Work};
use parking_lot::Mutex;

/// Interval between two log lines of one chain about chunks that cannot be copied.
const COMPLAIN_EVERY_MS: u64 = 10_000;

struct Inner<C> {
    member: Member,
    waiters: HashMap<WaiterId, C>,
}

/// See the module. `C` is whoever waits for an answer.
pub struct Chain<C> {
    id: ChainId,
    inner: Mutex<Inner<C>>,
    /// The core's epoch, readable without the mutex.
    epoch: AtomicU64,
    /// When the chain last logged that a chunk could not be copied; 0: never.
    complained_ms: AtomicU64,
    next_waiter: AtomicU64,
}

impl<C> std::fmt::Debug for Chain<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Chain")
            .field("id", &self.id)
            .field("epoch", &self.epoch)
            .finish_non_exhaustive()
    }
}

impl<C> Chain<C> {
    pub(super) fn new(id: ChainId, member: Member) -> Self {
        Self {
            id,
            inner: Mutex::new(Inner {
                member,
                waiters: HashMap::new(),
            }),
            epoch: AtomicU64::new(0),
            complained_ms: AtomicU64::new(0),
            next_waiter: AtomicU64::new(1),
        }
    }

    pub const fn id(&self) -> ChainId {
        self.id
    }

    /// Whether another log line about a chunk that cannot be copied is due. They are limited
    /// because some chunks are retried as long as the chain exists.
    pub(super) fn may_complain(&self, now_ms: u64) -> bool {
        let last_ms = self.complained_ms.load(Ordering::Relaxed);
        let due = last_ms == 0 || now_ms.saturating_sub(last_ms) >= COMPLAIN_EVERY_MS;
        if due {
            self.complained_ms.store(now_ms.max(1), Ordering::Relaxed);
        }
        due
    }

    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Ordering::Acquire))
    }

    /// Adds what the next heartbeat reports about this chain.
    pub(super) fn report(&self, config: &ChainInfo, now_ms: u64, reports: &mut Reports) {
        reports.add(config, &self.inner.lock().member, now_ms);
    }

    /// See [`Member::retire`].
    pub(super) fn retire(&self, epoch: Epoch, now_ms: u64) {
        self.inner.lock().member.retire(epoch, now_ms);
    }

    pub(crate) fn progress(&self) -> Option<ResyncProgress> {
        self.inner.lock().member.progress()
    }

    pub(super) fn wants_tick(&self) -> bool {
        self.inner.lock().member.wants_tick()
    }

    pub(crate) fn is_waited_for(&self, chunk: ChunkId) -> bool {
        self.inner.lock().member.is_waited_for(chunk)
    }

    pub fn is_pending(&self, chunk: ChunkId) -> bool {
        self.inner.lock().member.is_pending(chunk)
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.inner.lock().member.is_quiet()
    }

    pub fn is_idle(&self) -> bool {
        self.inner.lock().member.is_idle()
    }

    /// Adds a caller that waits for an answer.
    pub(super) fn wait(&self, caller: C) -> WaiterId {
        let id = WaiterId(self.next_waiter.fetch_add(1, Ordering::Relaxed));
        self.inner.lock().waiters.insert(id, caller);
        id
    }

    /// Removes a caller, if it still waits. The member's answer to it will be dropped.
    pub fn abandon(&self, waiter: WaiterId) -> Option<C> {
        self.inner.lock().waiters.remove(&waiter)
    }

    /// Feeds one event to the member. Returns the answers for callers that still wait, and all
    /// other effects. `now` is called under the mutex, so that the member's time never goes back.
    pub(super) fn step(
        &self,
        input: Input,
        now: impl FnOnce() -> Now,
        store: &dyn StoreView,
    ) -> (Vec<(C, Result<Answer>)>, Work) {
        let mut answers = Vec::new();
        let mut inner = self.inner.lock();
        let mut work = inner.member.step(now(), input, store);
        self.epoch.store(inner.member.epoch().0, Ordering::Release);
        for effect in std::mem::take(&mut work.effects) {
            match effect {
                Effect::Answer { waiter, answer } => {
                    if let Some(caller) = inner.waiters.remove(&waiter) {
                        answers.push((caller, answer));
                    }
                }
                effect => work.effects.push(effect),
            }
        }
        (answers, work)
    }
}
