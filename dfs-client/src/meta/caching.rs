//! Answers from the caches under caching leases, and the task that renews the leases and carries
//! out recalls.
//!
//! Invariant: a recall is confirmed only after this mount and its kernel have dropped the names and
//! attributes that it is about, and the leader knows which of its files are open here.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::snapshot::may_list_snapshots;
use dfs_common::wire::lease::{LeaseRun, RecallQuestion, Recalls};
use dfs_common::wire::namespace::{Attributes, ListedName, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{AccessEpoch, ErrorCode, InodeId, Place, Result, SessionId, ValidName};
use dfs_lease::{ChangeOutcome, NamespaceCache, RunHeard, Stamp, announced_epoch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ahead::{End, HeldAnswer};
use super::buffers::Buffers;
use super::held::Target;
use super::name_cache::NameCache;

use super::session::Session;

/// How long one request for recalls waits at the leader. Well below the lease that its answer
/// renews.
const RECALL_WAIT: Duration = Duration::from_millis(300);

/// Additional time for the answer to arrive.
const RECALL_DEADLINE: Duration = Duration::from_millis(600);

/// Pause after a request that was not answered.
const PAUSE: Duration = Duration::from_millis(100);

/// How long the next request waits for the reports of changes, after all holds were recalled.
const REPORT_PATIENCE: Duration = Duration::from_millis(300);

/// A change that was sent. However it ends, the cache follows.
pub(super) struct ChangeGuard<'a> {
    session: &'a Session,
    op: &'a NamespaceOp,
    /// `None` once it has ended.
    asked: Option<Stamp>,
}

impl ChangeGuard<'_> {
    pub(super) fn changed(mut self, answer: ChangeOutcome<'_>) {
        if let Some(asked) = self.asked.take() {
            let is_held = |inode| self.session.ahead.is_held(inode);
            self.session.leases.changed(asked, self.op, Some(answer), is_held);
        }
    }

    /// The leader refused it, so it has changed nothing.
    pub(super) fn refused(mut self) {
        self.asked = None;
        self.session.leases.inner.lock().cache.refused(self.op);
    }
}

impl Drop for ChangeGuard<'_> {
    fn drop(&mut self) {
        if let Some(asked) = self.asked {
            let is_held = |inode| self.session.ahead.is_held(inode);
            self.session.leases.changed(asked, self.op, None, is_held);
        }
    }
}

impl Session {
    pub(super) fn beginning<'a>(&'a self, op: &'a NamespaceOp) -> ChangeGuard<'a> {
        ChangeGuard {
            session: self,
            op,
            asked: Some(self.events.now()),
        }
    }

    /// The answer, if this mount can give it by itself.
    pub(crate) fn known(&self, read: &NamespaceRead) -> Option<Result<NamespaceAnswer>> {
        match self.ahead.read(self.now_ms(), read) {
            Some(HeldAnswer::Answer(answer)) => Some(answer),
            Some(HeldAnswer::Inode(inode)) => self.leases.read(self.now_ms(), &NamespaceRead::GetAttributes { inode }),
            None => self.leases.read(self.now_ms(), read),
        }
    }

    /// If this mount knows where a name leads to, only the attributes are left to ask for.
    pub(super) fn shortcut(&self, read: NamespaceRead) -> NamespaceRead {
        match self.ahead.read(self.now_ms(), &read) {
            Some(HeldAnswer::Inode(inode)) => NamespaceRead::GetAttributes { inode },
            _ => read,
        }
    }

    /// All names in a directory that this mount has made and holds.
    pub(crate) fn own_names(&self, directory: InodeId) -> Option<Vec<ListedName>> {
        self.ahead.names(self.now_ms(), directory)
    }

    /// Where a name leads to, as far as the cache knows.
    pub(super) fn leads_to(&self, parent: InodeId, name: &ValidName) -> Target {
        let name = name.clone();
        match self.leases.read(self.now_ms(), &NamespaceRead::Lookup { parent, name }) {
            Some(Ok(NamespaceAnswer::Attributes(attributes))) => Target::Inode(attributes.inode),
            Some(Err(_)) => Target::Nothing,
            _ => Target::Unknown,
        }
    }

    /// Whether these attributes are current, and this mount is told before another one changes
    /// them.
    pub(crate) fn vouches(&self, attributes: &Attributes) -> bool {
        if let Some(change) = self.ahead.change_of(self.now_ms(), attributes.inode) {
            return change == attributes.change;
        }
        self.now_ms() < self.leases.until_ms() && self.leases.inner.lock().cache.vouches(attributes)
    }

    /// For how long a cache above may keep these attributes, and the name that led to them.
    pub(crate) fn vouches_for_ms(&self, place: Option<Place<'_>>, attributes: &Attributes) -> u64 {
        let inode = attributes.inode;
        self.vouches_if(inode, place, |cache| {
            let is_current = match self.ahead.change_of(self.now_ms(), inode) {
                Some(change) => change == attributes.change,
                None => cache.vouches(attributes),
            };
            let child = |(parent, name)| {
                let held = self.ahead.child(self.now_ms(), parent, name);
                held.or_else(|| cache.child(parent, name))
            };
            is_current && place.is_none_or(|place| child(place) == Some(inode))
        })
    }

    /// The same for the absence of a name.
    pub(crate) fn vouches_for_absence_ms(&self, (parent, name): Place<'_>) -> u64 {
        if may_list_snapshots(parent, name) {
            return 0;
        }
        let lookup = NamespaceRead::Lookup {
            parent,
            name: name.clone(),
        };
        self.vouches_if(parent, None, |cache| match self.ahead.read(self.now_ms(), &lookup) {
            Some(own) => matches!(own, HeldAnswer::Answer(Err(_))),
            None => cache.lacks(parent, name),
        })
    }

    fn vouches_if(
        &self,
        inode: InodeId,
        place: Option<Place<'_>>,
        is_current: impl FnOnce(&NamespaceCache) -> bool,
    ) -> u64 {
        let both = || place.map(|(parent, _)| parent).into_iter().chain([inode]);
        if self.is_leaving.load(Ordering::Acquire) || both().any(|inode| self.ahead.is_returning(inode)) {
            return 0;
        }
        let mut until_ms = self.leases.until_ms();
        if both().any(|inode| self.ahead.is_held(inode)) {
            until_ms = until_ms.min(self.ahead.until_ms());
        }
        if !is_current(&self.leases.inner.lock().cache) {
            return 0;
        }
        until_ms.saturating_sub(self.now_ms())
    }

    /// From now on, recalls wait for this cache too.
    pub(crate) fn cached_by(&self, above: impl FnOnce() -> Arc<dyn NameCache>) {
        self.leases.above.get_or_init(above);
    }

    /// Waits until the kernel has dropped what it has of inodes that changed without its knowledge.
    pub(crate) async fn forgotten_by_kernel(&self, inodes: &[InodeId]) {
        if let Some(above) = self.leases.above.get() {
            above.forget(inodes).await;
        }
    }

    pub(crate) async fn all_forgotten_by_kernel(&self) {
        if let Some(above) = self.leases.above.get() {
            above.forget_all().await;
        }
    }

    /// Whether this mount has its leases, so that no callback can have passed it by unnoticed.
    pub(crate) fn has_leases(&self) -> bool {
        self.now_ms() < self.leases.until_ms()
    }

    /// Whether no other mount was connected when the leader was heard last.
    pub(crate) fn is_alone(&self) -> bool {
        self.leases.is_alone.load(Ordering::Acquire)
    }

    /// Renews the leases and carries out recalls, until told to stop.
    pub(crate) async fn keep_leases<B: Buffers>(self: Arc<Self>, buffers: Arc<B>, stop: CancellationToken) {
        let work = async {
            loop {
                if let Err(error) = self.ask_for_recalls(&buffers).await {
                    tracing::debug!(%error, "the leases of this mount are not renewed");
                    self.pause_until_admitted(PAUSE).await;
                }
            }
        };
        stop.run_until_cancelled(work).await;
    }

    async fn ask_for_recalls<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>) -> Result<()> {
        let session = self.id();
        let (run, done) = self.leases.inner.lock().cache.position();
        let joins = self.joins(buffers);
        let wait = if joins.is_some() {
            Duration::ZERO
        } else {
            self.leader.wait_within(RECALL_WAIT)
        };
        let holds = self.ahead.renewable();
        let question = RecallQuestion {
            session,
            run,
            done,
            wait_ms: wait.as_millis() as u32,
            writing: joins.unwrap_or_default(),
            last_grant: self.leases.inner.lock().writes.last_grant(),
            holds,
        };
        let deadline = Instant::now() + RECALL_WAIT + RECALL_DEADLINE;
        let (mut recalls, renewal) = self.leader.recalls(question, RECALL_WAIT, deadline).await?;
        self.extract_capability_recall(run, &mut recalls);
        if let Some(above) = self.leases.above.get() {
            above.recalled(&recalls.inodes);
        }
        let heard = {
            let mut inner = self.leases.inner.lock();
            if self.id() != session {
                return Ok(());
            }

            let heard = inner.recall(&recalls);
            if heard != RunHeard::Same || !recalls.inodes.is_empty() {
                self.leases.recalls.fetch_add(1, Ordering::AcqRel);
            }
            heard
        };
        if heard == RunHeard::Former {
            // A replaced leader stops answering before the leases expire. If they have expired, all
            // servers were restored from an earlier state, so the mount begins anew.
            if self.now_ms() >= self.leases.until_ms() {
                self.leases.clear();
            }
            return Err(ErrorCode::NotLeader.into());
        }
        self.leases.is_alone.store(recalls.alone, Ordering::Release);
        self.renew(
            renewal.leases_ms.filter(|_| heard == RunHeard::Same),
            renewal.holds_ms.filter(|_| holds.is_some() && recalls.renews_holds),
        );
        let mut held_written = Vec::new();
        if let Some(epoch) = holds.filter(|_| !recalls.renews_holds) {
            self.ahead.stop(epoch, End::Recalled);
            held_written = buffers.written();
            held_written.retain(|&inode| self.is_of_user() && !self.may_write(inode));
        }
        self.begin_returns(buffers, session, &recalls);
        self.follow_pause(buffers, session, &recalls);
        // The next request tells the leader that these changes have arrived.
        let reported = async {
            if holds.is_some() && !recalls.renews_holds {
                let until = Instant::now() + REPORT_PATIENCE;
                // The user may be about to lose the permission to write them.
                buffers.flush_files(&held_written, until).await;
                let _ = self.ahead.wait_reported(until).await;
            }
        };
        if heard == RunHeard::Same {
            tokio::join!(
                self.forgotten_by_kernel(&recalls.inodes),
                self.report_opens(&recalls.inodes),
                reported
            );
        } else {
            buffers.leases_ended();
            tokio::join!(self.all_forgotten_by_kernel(), self.report_all_opens(), reported);
        }
        Ok(())
    }

    /// Moves announced access epochs out of the recalled inodes. A new run recalls all
    /// capabilities, because an announcement may have been lost with `own_run`.
    fn extract_capability_recall(&self, own_run: LeaseRun, recalls: &mut Recalls) {
        let newest = recalls.inodes.iter().copied().filter_map(announced_epoch).max();
        recalls.inodes.retain(|&inode| announced_epoch(inode).is_none());
        let below = if recalls.run > own_run {
            u64::MAX
        } else {
            newest.unwrap_or_default().0
        };
        self.leases.capability_recall.fetch_max(below, Ordering::AcqRel);
    }

    /// Capabilities from before the returned epoch were recalled since the last call.
    pub(crate) fn take_capability_recall(&self) -> AccessEpoch {
        AccessEpoch(self.leases.capability_recall.swap(0, Ordering::AcqRel))
    }

    /// Each time is when the request was sent whose answer renews those rights.
    fn renew(&self, leases_ms: Option<u64>, holds_ms: Option<u64>) {
        let since = |sent_ms| {
            if planted::is(Bug::RenewedByAnswer) {
                self.now_ms()
            } else {
                sent_ms
            }
        };
        if let Some(since_ms) = leases_ms.map(since) {
            self.leases.contact_ms.fetch_max(since_ms.max(1), Ordering::AcqRel);
            self.leases.began();
        }
        if let Some(since_ms) = holds_ms.map(since) {
            self.ahead.renew(since_ms);
        }
    }

    /// Starts a task for each recall that needs more than a dropped cache.
    fn begin_returns<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>, session: SessionId, recalls: &Recalls) {
        for &recall in &recalls.write_leases {
            buffers.write_back(recalls.run, recall);
        }
        for volume in recalls
            .inodes
            .iter()
            .copied()
            .filter_map(dfs_common::wire::lease::recalled_room)
        {
            buffers.give_up_room(volume);
            self.report_soon();
        }
        self.return_holds(buffers, &recalls.holds);
        for &inode in &recalls.locks {
            buffers.give_up_locks(session, inode);
        }
        for &callback in &recalls.callbacks {
            buffers.carry_out(recalls.run, callback);
        }
    }

    /// Where a name leads to, if a lease on its directory vouches for that.
    pub(crate) fn known_child(&self, parent: InodeId, name: &ValidName) -> Option<InodeId> {
        let is_leased = self.has_leases() && !self.ahead.is_held(parent);
        is_leased
            .then(|| self.leases.inner.lock().cache.child(parent, name))
            .flatten()
    }

    /// Rises whenever this mount loses a lease.
    pub(crate) fn recalls(&self) -> u64 {
        self.leases.recalls.load(Ordering::Acquire)
    }
}
