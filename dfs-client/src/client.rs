//! One mount: the calls that an adapter (FUSE, a test, a tool) makes.
//!
//! Every call ends by the mount's deadline. Work that must not be left half done when its caller
//! goes away (a killed process) runs in a task of its own and ends by the same deadline; the caller
//! merely stops waiting for it.

mod attributes;
pub(crate) mod handing_over;
mod io;
mod kernel;
mod listing;
mod locks;
mod names;
mod narrowing;
mod opening;
mod owners;
mod readings;
mod reopening;
mod resuming;
mod snapshots;
mod syncs;
pub(crate) mod tiers;
mod xattrs;

use std::sync::{Arc, Weak};
use std::time::Duration;

use dfs_common::wire::meta::{ClusterStatus, MetaRequest};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead};
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::{ClusterId, InodeId, Result, TokenId};
use dfs_tasks::inline::{self, StartOutcome};
use dfs_tasks::trace;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::disk_cache::DiskCache;
use crate::kernel::Kernel;
use crate::leader::{Leader, mismatch};
use crate::meta::refusals::ReportedUpTo;
use crate::mount::Mount;
use crate::mount::cached::ChunkCache;
use crate::network::ClientNetwork;

/// One mount. Clones share it; the background tasks end with the last clone.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    /// See [`Client::for_visitor`].
    pub(crate) visitor: Option<TokenId>,
}

/// An open directory. Its fsync reports each refused change in it once.
#[derive(Debug)]
pub struct OpenDirectory {
    inode: InodeId,
    reported: Mutex<ReportedUpTo>,
}

pub(crate) struct Shared {
    pub(crate) mount: Arc<Mount>,
    pub(crate) kernel: Arc<Kernel>,
    pub(crate) leader: Arc<Leader>,
    pub(crate) network: ClientNetwork,
    pub(crate) syncs_names: bool,
    /// For [`dfs_common::policy::MOUNT_ATTRIBUTE`].
    pub(crate) identity: (ClusterId, Option<String>),
    /// Ends the background tasks.
    pub(crate) stop: CancellationToken,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// A client for background tasks, which must not keep it alive between their calls.
#[derive(Clone)]
pub(crate) struct WeakClient(Weak<Shared>);

impl WeakClient {
    pub(crate) fn upgrade(&self) -> Option<Client> {
        self.0.upgrade().map(|shared| Client { shared, visitor: None })
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client")
            .field("session", &self.shared.mount.session.id())
            .finish_non_exhaustive()
    }
}

/// Runs `work` to its end even if the caller goes away.
pub(crate) async fn detached<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
    match inline::start(crate::abandoned::follow(dfs_tasks::erased(trace::follow(work)))) {
        StartOutcome::Done(outcome) => outcome?,
        StartOutcome::Waiting(task) => task.await?,
    }
}

impl Client {
    pub(crate) fn new(shared: Shared) -> Self {
        Self {
            shared: Arc::new(shared),
            visitor: None,
        }
    }

    pub(crate) fn downgrade(&self) -> WeakClient {
        WeakClient(Arc::downgrade(&self.shared))
    }

    /// Where this mount begins: [`InodeId::ROOT`], or the directory of its token.
    #[must_use]
    pub fn root(&self) -> InodeId {
        self.mount().session.root()
    }

    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.shared.identity.0
    }

    /// It changes when the cluster has ended the last one.
    #[must_use]
    pub fn session(&self) -> dfs_common::SessionId {
        self.mount().session.id()
    }

    /// The ids that this client speaks for, if it is a mapped host. Callers and owners that it is
    /// given must be translated into those of the cluster.
    #[must_use]
    pub fn mapped_host(&self) -> Option<dfs_common::MappedHost> {
        self.mount().session.host()
    }

    /// Tells the leader what this mount has done, for `dfs top` and others.
    pub async fn report_work(
        &self,
        report: dfs_common::wire::observe::MountReport,
        deadline: tokio::time::Instant,
    ) -> Result<()> {
        self.mount().session.report_work(report, deadline).await
    }

    /// Tells the leader which program this is, for `dfs upgrade status`.
    pub async fn announce_program(&self) -> Result<()> {
        let (session, program) = (self.mount().session.id(), dfs_tasks::program());
        let request = MetaRequest::Upgrade(UpgradeRequest::Announce { session, program });
        let (what, deadline) = (|| "the mount's program".to_owned(), self.mount().deadline());
        self.leader()
            .ask(&request, deadline, Duration::ZERO, &what)
            .await
            .map(drop)
    }

    pub(crate) fn mount(&self) -> &Arc<Mount> {
        &self.shared.mount
    }

    pub(crate) fn leader(&self) -> &Leader {
        &self.shared.leader
    }

    /// The answer, if this mount has it. What the session knows says nothing about a visitor.
    fn known(&self, read: &NamespaceRead) -> Option<Result<NamespaceAnswer>> {
        self.mount().session.known(read).filter(|_| self.visitor.is_none())
    }

    pub(crate) async fn ask(&self, read: NamespaceRead) -> Result<NamespaceAnswer> {
        let (session, deadline) = (&self.mount().session, self.mount().deadline());
        match self.visitor {
            Some(token) => session.ask_for(token, read, deadline).await,
            None => session.ask(read, deadline).await,
        }
    }

    async fn change(&self, caller: Caller, op: NamespaceOp) -> Result<NamespaceChange> {
        let (session, deadline) = (&self.mount().session, self.mount().deadline());
        session.check_writable(op.parents().chain(op.subject()))?;
        let _unpaused = match &op {
            NamespaceOp::SetAttributes { set, .. } => session.unpaused_for(set).await,
            _ => Some(session.unpaused().await),
        };
        let change = self.change_after_write_back(caller, op, deadline).await?;
        if self.shared.syncs_names {
            session.wait_reported(deadline).await?;
        }
        Ok(change)
    }

    async fn entry(&self, caller: Caller, op: NamespaceOp) -> Result<Attributes> {
        match self.change(caller, op).await? {
            NamespaceChange::Entry { attributes, .. } => Ok(self.mount().view(attributes)),
            _ => Err(mismatch()),
        }
    }

    pub async fn status(&self) -> Result<ClusterStatus> {
        self.leader().status(self.mount().deadline()).await
    }

    /// Sends everything that is unsent or unreported, and ends the session. Later calls fail.
    pub async fn close(&self) -> Result<()> {
        let mount = self.mount();
        let deadline = mount.deadline();
        let mut outcome = Ok(());
        for file in mount.busy_files() {
            outcome = outcome.and(mount.flush_at_close(&file, deadline).await);
        }
        outcome = outcome.and(mount.session.wait_accepted(deadline).await);
        self.shared.stop.cancel();
        mount
            .session
            .end(deadline.min(Instant::now() + Duration::from_secs(2)))
            .await;
        self.shared.network.close().await;
        outcome
    }

    /// From now on, reads go through this cache. Only the first call counts.
    pub fn use_cache(&self, cache: Arc<DiskCache>) {
        self.mount()
            .cache
            .get_or_init(|| ChunkCache::new(cache, self.shared.identity.0));
    }

    /// Says where this machine stands, so that reads prefer replicas near it.
    pub fn set_domains(&self, rack: Option<String>, site: Option<String>) {
        self.mount().chunks.set_domains(rack, site);
    }
}
