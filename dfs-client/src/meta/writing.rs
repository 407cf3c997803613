//! Write leases: the files whose writes this mount may buffer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{
    GrantNumber, GrantOrder, LeaseRun, Recalls, WRITE_LEASES_TOGETHER, WriteGrant, WriteLeaseRequest,
};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Error, ErrorCode, InodeId, Result};
use dfs_lease::RunHeard;
use tokio::time::Instant;

use super::buffers::Buffers;
use super::leases::{Inner, Leases, RunStart};
use super::reason::Reason;
use super::session::Session;
use crate::leader::unexpected;

/// The longest pause before a write lease is requested again, if the leader wants to begin another
/// run of leases first.
const PAUSE: Duration = Duration::from_millis(50);

impl Inner {
    /// Takes in recalls. When another run begins, nothing of the last one counts.
    pub(super) fn recall(&mut self, recalls: &Recalls) -> RunHeard {
        let heard = self.cache.recall(recalls);
        match heard {
            RunHeard::Same => {
                if let Some(joining) = self.joining.take() {
                    let wanted = joining.wanted.unwrap_or_default();
                    self.writes
                        .resume(recalls.run.term, if recalls.kept { &wanted } else { &[] });
                }
            }
            RunHeard::Next => {
                self.writes.pause();
                self.joining = Some(RunStart::default());
            }
            RunHeard::Former => {}
        }
        heard
    }
}

impl Leases {
    /// The leader has answered.
    pub(super) fn began(&self) {
        self.is_away.store(false, Ordering::Release);
        self.begun.send_replace(());
    }
}

impl Session {
    /// If a run of leases begins: the files whose write lease this mount wants to keep.
    pub(super) fn joins<B: Buffers>(&self, buffers: &Arc<B>) -> Option<Vec<InodeId>> {
        if let Some(wanted) = &self.leases.inner.lock().joining.as_ref()?.wanted {
            return Some(wanted.clone());
        }
        // Without the lock, which writers take while they have their file's.
        let written = buffers.written();
        let mut inner = self.leases.inner.lock();
        if self.now_ms() >= self.leases.until_ms() {
            // The last leader may have given them to somebody else.
            inner.writes.expire();
        }
        let is_wanted = |&inode: &InodeId| inner.writes.was_used(inode) && !planted::is(Bug::LeasesUnnamed);
        let wanted: Vec<InodeId> = written
            .into_iter()
            .filter(is_wanted)
            .take(WRITE_LEASES_TOGETHER)
            .collect();
        inner.joining.as_mut()?.wanted = Some(wanted.clone());
        Some(wanted)
    }

    /// Whether a write to this file may be buffered, since nobody else uses it.
    pub(crate) fn may_write(&self, inode: InodeId) -> bool {
        self.now_ms() < self.leases.until_ms() && self.leases.inner.lock().writes.may_write(inode)
    }

    /// Whether this mount holds the file with its data, and nobody can have taken it.
    pub(crate) fn is_holding(&self, inode: InodeId) -> bool {
        self.now_ms() < self.ahead.until_ms() && self.ahead.holds_data(inode)
    }

    /// Whether nobody else can have used this file since writes to it were buffered.
    pub(crate) fn covers(&self, inode: InodeId) -> bool {
        let is_leased = || self.now_ms() < self.leases.until_ms() && self.leases.inner.lock().writes.covers(inode);
        self.is_holding(inode) || is_leased()
    }

    /// Whether the leader did not answer a request for a write lease in time, and has not been
    /// heard since.
    pub(crate) fn is_leader_away(&self) -> bool {
        self.leases.is_away.load(Ordering::Acquire)
    }

    /// A request for a write lease was not answered in time. `false`: the leader has been heard in
    /// the meantime, so the reason is another one.
    pub(crate) fn note_leader_away(&self) -> bool {
        let is_away = self.now_ms() >= self.leases.until_ms();
        self.leases.is_away.fetch_or(is_away, Ordering::AcqRel);
        is_away
    }

    /// Gets the write leases on these files.
    pub(crate) async fn lease_to_write(&self, inodes: &[InodeId], deadline: Instant) -> Result<WriteGrant> {
        self.make_known(inodes, deadline).await?;
        let mut begun = self.leases.begun.subscribe();
        loop {
            let session = self.id();
            let run = self.leases.inner.lock().cache.position().0;
            if self.leases.is_on() {
                let request = MetaRequest::WriteLease(WriteLeaseRequest {
                    session,
                    run,
                    wanted: inodes.to_vec(),
                    returned: Vec::new(),
                });
                let first = inodes.first().copied().unwrap_or_default();
                let what = || format!("write lease on inode {first}");
                let answer = self.leader.ask(&request, deadline, Duration::ZERO, &what).await;
                // A leader that renews this mount's leases is not the one that fails to answer.
                let blame = |error: Error| match error.code {
                    ErrorCode::Timeout if self.now_ms() < self.leases.until_ms() => Reason::LeaseKept(first).into(),
                    _ => error,
                };
                match answer.map_err(blame)? {
                    MetaResponse::WriteLease(Some(grant)) => {
                        let mut inner = self.leases.inner.lock();
                        if inner.cache.position().0 == run && inner.joining.is_none() {
                            let (term, number) = (run.term, grant.number);
                            inner
                                .writes
                                .granted(GrantOrder { term, number }, inodes.iter().copied());
                            return Ok(grant);
                        }
                    }
                    MetaResponse::WriteLease(None) => {}
                    _ => return Err(unexpected("a request for a write lease")),
                }
            }
            if Instant::now() >= deadline {
                return Err(Reason::NoLeases.into());
            }
            let _ = tokio::time::timeout(PAUSE, begun.changed()).await;
        }
    }

    /// What was buffered under an earlier lease may be sent.
    pub(crate) fn note_checked(&self, inode: InodeId, grant: GrantNumber) {
        self.leases.inner.lock().writes.checked(inode, grant);
    }

    /// From now on writes to this file may be buffered.
    pub(crate) fn open_to_write(&self, inode: InodeId, grant: GrantNumber) {
        self.leases.inner.lock().writes.open(inode, grant);
    }

    /// These leases take the place of the hold. If that has expired, what was buffered under it is
    /// checked before it is sent.
    pub(crate) fn replace_hold(&self, inodes: &[InodeId], grant: GrantNumber) {
        let mut inner = self.leases.inner.lock();
        for &inode in inodes {
            if self.is_holding(inode) {
                inner.writes.open(inode, grant);
            } else {
                inner.writes.doubt(inode, grant);
            }
        }
    }

    /// From now on no write to this file is buffered. `false`: nothing was buffered under the
    /// lease.
    pub(crate) fn start_return(&self, run: LeaseRun, inode: InodeId, grant: GrantNumber) -> bool {
        let mut inner = self.leases.inner.lock();
        inner.cache.position().0 == run && inner.writes.start_return(inode, grant)
    }

    /// Starts to return the write leases on files that are not in use.
    pub(crate) fn start_returns(&self, is_used: impl Fn(InodeId) -> bool) -> (LeaseRun, Vec<(InodeId, GrantNumber)>) {
        let mut inner = self.leases.inner.lock();
        let run = inner.cache.position().0;
        (run, inner.writes.start_returns(WRITE_LEASES_TOGETHER, is_used))
    }

    /// Returns write leases of this run. If the leader does not hear of it, it recalls them again.
    pub(crate) async fn return_write_leases(
        &self,
        run: LeaseRun,
        returned: Vec<(InodeId, GrantNumber)>,
        deadline: Instant,
    ) {
        let request = MetaRequest::WriteLease(WriteLeaseRequest {
            session: self.id(),
            run,
            wanted: Vec::new(),
            returned: returned.clone(),
        });
        let what = || format!("return of write leases on {} files", returned.len());
        if let Err(error) = self.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            tracing::debug!("{error}");
        }
        let mut inner = self.leases.inner.lock();
        // A new leader may have let this mount keep the lease in the meantime.
        if inner.cache.position().0 != run {
            return;
        }
        for &(inode, grant) in &returned {
            inner.writes.returned(inode, grant);
        }
    }
}
