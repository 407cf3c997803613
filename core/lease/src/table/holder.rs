//! What the table knows of one session.

use std::collections::{BTreeMap, VecDeque};

use dfs_common::planted::{self, Bug};
use dfs_common::wire::callback::{CallbackKind, FileUse};
use dfs_common::wire::lease::{GrantOrder, HoldRecall, LEASE_MS, LEASE_OVER_MS, WriteRecall};
use dfs_common::wire::meta::SESSION_LEASE_MS;
use dfs_common::{InodeId, SessionId};

/// Bound on the leases of one session, and on recalls that it has not confirmed. Beyond it, the
/// session has to start a new run, which drops them all. A mount caches half as many inodes, and
/// does not report which it has dropped.
pub(super) const SESSION_LEASES_MAX: usize = 1 << 17;

/// One session in this term.
#[derive(Debug, Default)]
pub(super) struct Holder {
    pub(super) run: u64,
    /// The session uses this run: it has dropped everything from before.
    pub(super) joined: bool,
    /// It has too many leases and is to start the next run.
    pub(super) is_full: bool,
    pub(super) answered_ms: u64,
    pub(super) leases: usize,
    /// Number of the last recall for it.
    pub(super) recalls: u64,
    /// Recalls that it has not confirmed, in the order of their numbers.
    pub(super) open: VecDeque<Recall>,
    /// Whether it kept the write leases of the run before.
    pub(super) kept: bool,
    /// The last write lease that it had got when it asked to keep them.
    pub(super) last_grant: GrantOrder,
    /// The last run that ended because the session was silent, and until when it may still have
    /// writes on their way.
    pub(super) silent: Option<(u64, u64)>,
    /// Its answers to callbacks, by number, until their callers take them.
    pub(super) answers: BTreeMap<u64, FileUse>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Recall {
    pub(super) number: u64,
    pub(super) inode: InodeId,
    pub(super) kind: RecallKind,
    /// When it was sent first.
    pub(super) sent_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecallKind {
    Cache,
    /// A session that confirms it promises to return the lease.
    Write(WriteRecall),
    /// The same for a hold, and for the delegation of locks.
    Hold(HoldRecall),
    Locks,
    /// A session that confirms it promises to answer.
    Callback(CallbackKind),
}

impl Holder {
    pub(super) fn new(session: SessionId) -> Self {
        Self {
            run: first_run(session),
            ..Self::default()
        }
    }

    pub(super) const fn wanted_run(&self) -> u64 {
        self.run + self.is_full as u64
    }

    /// When its leases are over, unless it is answered again.
    pub(super) fn over_ms(&self) -> u64 {
        match () {
            () if planted::is(Bug::SilenceTooShort) => self.answered_ms + LEASE_MS / 3,
            () if planted::is(Bug::SilenceEndless) => self.answered_ms + SESSION_LEASE_MS,
            () => self.answered_ms + LEASE_OVER_MS,
        }
    }

    /// Begins the next run: none of its leases counts any more.
    pub(super) fn reset(&mut self) {
        self.run += 1;
        self.joined = false;
        self.is_full = false;
        self.leases = 0;
        self.open.clear();
        self.kept = false;
    }

    pub(super) fn recall(&mut self, inode: InodeId, kind: RecallKind) -> u64 {
        self.recalls += 1;
        self.open.push_back(Recall {
            number: self.recalls,
            inode,
            kind,
            sent_ms: None,
        });
        // An inode can be leased and recalled again and again, so the number of leases does not
        // bound the recalls.
        self.is_full |= self.open.len() >= SESSION_LEASES_MAX;
        self.recalls
    }
}

/// The runs of each session have numbers of their own, so that a mount cannot take an answer to its
/// last session for one to its present session.
pub(super) const fn first_run(session: SessionId) -> u64 {
    (session.0 << 32) + 1
}
