//! What sessions want from each other: holds and delegated locks. The leader keeps this in memory
//! and notifies the session that has them.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::{Hold, HoldEpoch, InodeId, SessionId};
use tokio::sync::watch;

use super::clock::Moment;

/// A hold that is wanted, and since when in this term.
#[derive(Clone, Copy, Debug)]
struct Want {
    epoch: HoldEpoch,
    term: u64,
    since: Moment,
}

/// The holds that are wanted, at most one for each session.
#[derive(Debug)]
pub(super) struct Wants(watch::Sender<BTreeMap<SessionId, Want>>);

impl Wants {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(BTreeMap::new()))
    }

    /// Records that the hold is wanted, and returns since when.
    pub(super) fn note(&self, hold: Hold, term: u64, now: Moment) -> Moment {
        let mut since = now;
        self.0.send_if_modified(|wants| {
            let known = wants
                .get(&hold.session)
                .filter(|want| want.term == term && want.epoch >= hold.epoch);
            if let Some(want) = known {
                since = want.since;
                return false;
            }
            let want = Want {
                epoch: hold.epoch,
                term,
                since: now,
            };
            wants.insert(hold.session, want);
            true
        });
        since
    }

    pub(super) fn forget(&self, hold: Hold) {
        self.0.send_if_modified(|wants| {
            let over = wants.get(&hold.session).is_some_and(|want| want.epoch <= hold.epoch);
            if over {
                wants.remove(&hold.session);
            }
            over
        });
    }

    /// Waits until another session wants the hold. `false`: this server stops.
    pub(super) async fn until_wanted(&self, hold: Hold) -> bool {
        let is_wanted = |want: &Want| want.epoch >= hold.epoch;
        let mut wants = self.0.subscribe();
        let wanted = wants.wait_for(|wants| wants.get(&hold.session).is_some_and(is_wanted));
        wanted.await.is_ok()
    }
}

/// How many requests wait for the locks of each file, by the session that decides about them.
#[derive(Debug)]
pub(super) struct LockWants(watch::Sender<BTreeMap<(SessionId, InodeId), u32>>);

/// One request that waits for a delegation to be returned.
pub(super) struct LockWant<'a> {
    wants: &'a LockWants,
    of: (SessionId, InodeId),
}

impl Drop for LockWant<'_> {
    fn drop(&mut self) {
        // Nobody waits for a want to end, so nobody is notified.
        self.wants.0.send_if_modified(|wants| {
            if let Some(count) = wants.get_mut(&self.of) {
                *count -= 1;
                if *count == 0 {
                    wants.remove(&self.of);
                }
            }
            false
        });
    }
}

impl LockWants {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(BTreeMap::new()))
    }

    pub(super) fn note(&self, session: SessionId, inode: InodeId) -> LockWant<'_> {
        let of = (session, inode);
        self.0.send_modify(|wants| *wants.entry(of).or_default() += 1);
        LockWant { wants: self, of }
    }

    /// Waits until others want to lock files whose locks this session decides about, and returns
    /// these files. `None`: this server stops.
    pub(super) async fn until_wanted(&self, session: SessionId) -> Option<BTreeSet<InodeId>> {
        let of_session = (session, InodeId(0))..=(session, InodeId(u64::MAX));
        let mut wants = self.0.subscribe();
        let wanted = wants.wait_for(|wants| wants.range(of_session.clone()).next().is_some());
        let wanted = wanted.await.ok()?;
        Some(wanted.range(of_session).map(|((_, inode), _)| *inode).collect())
    }
}
