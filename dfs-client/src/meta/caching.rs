//! Answers from the caches under caching leases, what the kernel may keep of them, and the task
//! that renews the leases and carries out recalls.
//!
//! Invariant: a recall is confirmed only after this mount and its kernel have dropped the names and
//! attributes that it is about, and the leader knows which of its files are open here.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{RecallQuestion, Recalls};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, ListedName, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result, SessionId, ValidName};
use dfs_lease::{Asked, Changed, NamespaceCache, Outdated, RunHeard};
use parking_lot::RwLockReadGuard;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ahead::{End, Own};
use super::buffers::Buffers;
use super::held::Target;

use super::reason::unexpected;
use super::session::Session;
use crate::kernel::KernelCache;

/// How long one request for recalls waits at the leader. Well below the lease that its answer
/// renews.
const RECALL_WAIT: Duration = Duration::from_millis(300);

/// Additional time for the answer to arrive.
const RECALL_DEADLINE: Duration = Duration::from_millis(600);

/// Pause after a request that was not answered.
const PAUSE: Duration = Duration::from_millis(100);

/// How long the next request waits for the reports of changes, after all holds were recalled.
const REPORT_PATIENCE: Duration = Duration::from_millis(300);

/// How long the kernel may keep an answer. After that it asks this process again, which usually
/// needs no request to the leader.
const KERNEL_KEEPS: Duration = Duration::from_millis(20);

/// The same while no other mount is connected. The first change by a new one may have to wait for
/// that time.
const KERNEL_KEEPS_ALONE: Duration = Duration::from_millis(600);

/// The kernel counts in ticks of up to 10 ms, and rounds up.
const KERNEL_TICKS: Duration = Duration::from_millis(20);

/// Answers on their way to the kernel. They must be sent before this is dropped.
pub struct Showing<'a> {
    session: &'a Session,
    /// Inodes, with the directories of the names that led to them, and how long the kernel keeps
    /// that.
    shown: Vec<(InodeId, Option<InodeId>, Duration)>,
    _replies: RwLockReadGuard<'a, ()>,
}

impl std::fmt::Debug for Showing<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Showing")
            .field("shown", &self.shown)
            .finish_non_exhaustive()
    }
}

impl Showing<'_> {
    /// How long the kernel may keep these attributes, and the name that led to them.
    pub fn may_keep(&mut self, name: Option<(InodeId, &ValidName)>, attributes: &Attributes) -> Duration {
        let (session, inode) = (self.session, attributes.inode);
        self.may((inode, name.map(|(parent, _)| parent)), |cache| {
            let is_current = match session.ahead.attributes(session.now_ms(), inode) {
                Some(held) => held.change == attributes.change,
                None => cache.vouches(attributes),
            };
            is_current && name.is_none_or(|(parent, name)| session.child(cache, parent, name) == Some(inode))
        })
    }

    /// How long the kernel may remember that a name does not exist. Beside other mounts it may not,
    /// since each name that they create in the directory would have to wait for that.
    pub fn may_keep_missing(&mut self, parent: InodeId, name: &ValidName) -> Duration {
        let session = self.session;
        if !session.leases.is_alone.load(Ordering::Acquire) {
            return Duration::ZERO;
        }
        let lookup = NamespaceRead::Lookup {
            parent,
            name: name.clone(),
        };
        // Any change of the directory may have created the name.
        self.may((parent, Some(parent)), |cache| {
            match session.ahead.read(session.now_ms(), &lookup) {
                Some(own) => matches!(own, Own::Answer(Err(_))),
                None => cache.lacks(parent, name),
            }
        })
    }

    fn may(&mut self, shown: (InodeId, Option<InodeId>), is_current: impl FnOnce(&NamespaceCache) -> bool) -> Duration {
        let (leases, ahead) = (&self.session.leases, &self.session.ahead);
        if ahead.is_returning(shown.0) || shown.1.is_some_and(|parent| ahead.is_returning(parent)) {
            return Duration::ZERO;
        }
        let mut until_ms = leases.until_ms();
        if ahead.is_held(shown.0) || shown.1.is_some_and(|parent| ahead.is_held(parent)) {
            until_ms = until_ms.min(ahead.until_ms());
        }
        let left_ms = until_ms.saturating_sub(self.session.now_ms() + KERNEL_TICKS.as_millis() as u64);
        let left = Duration::from_millis(left_ms);
        if left < KERNEL_KEEPS || !is_current(&leases.inner.lock().cache) {
            return Duration::ZERO;
        }
        let keeps = if leases.is_alone.load(Ordering::Acquire) {
            KERNEL_KEEPS_ALONE.min(left)
        } else {
            KERNEL_KEEPS
        };
        self.shown.push((shown.0, shown.1, keeps));
        keeps
    }
}

impl Drop for Showing<'_> {
    fn drop(&mut self) {
        if self.shown.is_empty() {
            return;
        }
        let now_ms = self.session.now_ms();
        let mut inner = self.session.leases.inner.lock();
        for &(inode, parent, keeps) in &self.shown {
            let until_ms = now_ms + (keeps + KERNEL_TICKS).as_millis() as u64;
            inner.shown.note(now_ms, until_ms, inode, parent);
        }
    }
}

/// A change that was sent. However it ends, the cache follows.
pub(super) struct InProgress<'a> {
    session: &'a Session,
    op: &'a NamespaceOp,
    /// `None` once it has ended.
    asked: Option<Asked>,
}

impl InProgress<'_> {
    pub(super) fn changed(mut self, answer: Changed<'_>) {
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

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        if let Some(asked) = self.asked {
            let is_held = |inode| self.session.ahead.is_held(inode);
            self.session.leases.changed(asked, self.op, None, is_held);
        }
    }
}

impl Session {
    pub(super) fn beginning<'a>(&'a self, op: &'a NamespaceOp) -> InProgress<'a> {
        InProgress {
            session: self,
            op,
            asked: Some(self.leases.asking()),
        }
    }

    /// The answer, if this mount can give it by itself.
    pub(crate) fn known(&self, read: &NamespaceRead) -> Option<Result<NamespaceAnswer>> {
        match self.ahead.read(self.now_ms(), read) {
            Some(Own::Answer(answer)) => Some(answer),
            Some(Own::Inode(inode)) => self.leases.read(self.now_ms(), &NamespaceRead::GetAttributes { inode }),
            None => self.leases.read(self.now_ms(), read),
        }
    }

    /// If this mount knows where a name leads to, only the attributes are left to ask for.
    pub(super) fn shortcut(&self, read: NamespaceRead) -> NamespaceRead {
        match self.ahead.read(self.now_ms(), &read) {
            Some(Own::Inode(inode)) => NamespaceRead::GetAttributes { inode },
            _ => read,
        }
    }

    /// All names in a directory that this mount has made and holds.
    pub(crate) fn own_names(&self, directory: InodeId) -> Option<Vec<ListedName>> {
        self.ahead.names(self.now_ms(), directory)
    }

    /// To be called before an answer is sent that the kernel may keep.
    pub(crate) fn showing(&self) -> Showing<'_> {
        Showing {
            session: self,
            shown: Vec::new(),
            _replies: self.leases.replies.read(),
        }
    }

    fn child(&self, cache: &NamespaceCache, parent: InodeId, name: &ValidName) -> Option<InodeId> {
        self.ahead
            .child(self.now_ms(), parent, name)
            .or_else(|| cache.child(parent, name))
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

    async fn sleep_until_ms(&self, until_ms: u64) {
        let left_ms = until_ms.saturating_sub(self.now_ms());
        if left_ms > 0 {
            tokio::time::sleep(Duration::from_millis(left_ms)).await;
        }
    }

    /// From now on, this mount can make the kernel drop attributes and pages.
    pub(crate) fn connect_kernel(&self, kernel: Arc<dyn KernelCache>) {
        let _ = self.leases.kernel.set(kernel);
    }

    /// Waits until the kernel has dropped what it has of inodes that changed without its knowledge.
    pub(crate) async fn forgotten_by_kernel(&self, inodes: &[InodeId]) {
        let Outdated {
            attributes,
            names_until_ms,
        } = self.leases.outdated(self.now_ms(), inodes);
        let attributes_until_ms = attributes.iter().map(|(_, until_ms)| *until_ms).max().unwrap_or(0);
        let dropped = async {
            let Some(kernel) = self.leases.kernel.get().filter(|_| !attributes.is_empty()).cloned() else {
                return attributes_until_ms;
            };
            let drop = move || {
                let left = attributes.iter().filter(|(inode, _)| !kernel.drop_attributes(*inode));
                left.map(|(_, until_ms)| *until_ms).max().unwrap_or(0)
            };
            tokio::task::spawn_blocking(drop).await.unwrap_or(attributes_until_ms)
        };
        // If the kernel takes longer than that, it has forgotten them by itself.
        let left_until_ms = tokio::select! {
            left_until_ms = dropped => left_until_ms,
            () = self.sleep_until_ms(attributes_until_ms) => 0,
        };
        self.sleep_until_ms(left_until_ms.max(names_until_ms)).await;
    }

    /// Whether these attributes are current, and this mount is told before another one changes
    /// them.
    pub(crate) fn vouches(&self, attributes: &Attributes) -> bool {
        if let Some(change) = self.ahead.change_of(self.now_ms(), attributes.inode) {
            return change == attributes.change;
        }
        self.now_ms() < self.leases.until_ms() && self.leases.inner.lock().cache.vouches(attributes)
    }

    /// Whether this mount has its leases, so that no callback can have passed it by unnoticed.
    pub(crate) fn has_leases(&self) -> bool {
        self.now_ms() < self.leases.until_ms()
    }

    /// Whether no other mount was connected when the leader was heard last.
    pub(crate) fn is_alone(&self) -> bool {
        self.leases.is_alone.load(Ordering::Acquire)
    }

    /// The kernel that has cached answers of this mount.
    pub(crate) fn kernel(&self) -> Option<Arc<dyn KernelCache>> {
        self.leases.kernel.get().cloned()
    }

    /// Waits until the kernel has forgotten everything.
    pub(crate) async fn all_forgotten_by_kernel(&self) {
        self.sleep_until_ms(self.leases.all_forgotten_ms()).await;
    }

    /// Renews the leases and carries out recalls, until told to stop.
    pub(crate) async fn keep_leases<B: Buffers>(self: Arc<Self>, buffers: Arc<B>, stop: CancellationToken) {
        let work = async {
            loop {
                if let Err(error) = self.ask_for_recalls(&buffers).await {
                    tracing::debug!(%error, "the leases of this mount are not renewed");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        };
        stop.run_until_cancelled(work).await;
    }

    async fn ask_for_recalls<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>) -> Result<()> {
        let sent_ms = self.now_ms();
        let session = self.id();
        let (run, done) = self.leases.inner.lock().cache.position();
        let joins = self.joins(buffers);
        let wait = if joins.is_some() {
            Duration::ZERO
        } else {
            self.leader.wait_within(RECALL_WAIT)
        };
        let holds = self.ahead.renewable();
        let request = MetaRequest::Recalls(RecallQuestion {
            session,
            run,
            done,
            wait_ms: wait.as_millis() as u32,
            writing: joins.unwrap_or_default(),
            last_grant: self.leases.inner.lock().writes.last_grant(),
            holds,
        });
        let what = || "renewal of the leases on cached attributes".to_owned();
        let deadline = Instant::now() + RECALL_WAIT + RECALL_DEADLINE;
        let MetaResponse::Recalls(recalls) = self.leader.ask(&request, deadline, RECALL_WAIT, &what).await? else {
            return Err(unexpected("a request for recalls"));
        };
        let heard = {
            let mut inner = self.leases.inner.lock();
            if self.id() != session {
                return Ok(());
            }
            inner.recall(&recalls)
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
        let since_ms = if planted::is(Bug::RenewedByAnswer) {
            self.now_ms()
        } else {
            sent_ms
        };
        if heard == RunHeard::Same {
            self.leases.contact_ms.fetch_max(since_ms.max(1), Ordering::AcqRel);
            self.leases.began();
        }
        match holds {
            Some(_) if recalls.renews_holds => self.ahead.renew(since_ms),
            Some(epoch) => self.ahead.stop(epoch, End::Recalled),
            None => {}
        }
        self.begin_returns(buffers, session, &recalls);
        // The next request tells the leader that these changes have arrived.
        let reported = async {
            if holds.is_some() && !recalls.renews_holds {
                let _ = self.ahead.wait_reported(Instant::now() + REPORT_PATIENCE).await;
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

    /// Starts a task for each recall that needs more than a dropped cache.
    fn begin_returns<B: Buffers>(self: &Arc<Self>, buffers: &Arc<B>, session: SessionId, recalls: &Recalls) {
        for &recall in &recalls.write_leases {
            buffers.write_back(recalls.run, recall);
        }
        self.return_holds(buffers, &recalls.holds);
        for &inode in &recalls.locks {
            buffers.give_up_locks(session, inode);
        }
        for &callback in &recalls.callbacks {
            buffers.carry_out(recalls.run, callback);
        }
    }
}
