//! What all requests and background tasks of this server share.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dfs_audit::Checkpoint;
use dfs_common::conflict::{ConflictEntry, ConflictId};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::health::HealthEvents;
use dfs_common::wire::keys::{Announcement, KeyOfFile, KeyServerAnswer};
use dfs_common::wire::members::{MemberKey, Revoked};
use dfs_common::wire::meta::{ChangeRequest, LiveSessions, MetaDamage, MetaResponse, Notices};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{
    AccessEpoch, AccessList, Account, Capability, CertificateIssue, ClusterId, DataId, Error, Hold, Incarnation,
    InodeId, KekVersion, MappedHost, MetaId, NodeName, Principals, Quota, Result, RoutingTable, SequenceNumber,
    SessionId, StorageId, Timestamp, Token, TokenId, TokenInfo, TrashId, User, UserId, ValidName, VolumeId, VolumeInfo,
    codec,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use super::ask::Ask;
use super::asker;
use super::clock::Clock;
use super::contested::Contested;
use super::deadlocks::Waits;
use super::denials::Denials;
use super::expiring::Expiring;
use super::key_reports::KeyReports;
use super::leases::Caching;
use super::lock_queue::LockQueue;
use super::opens::Opens;
use super::reports::Reports;
use super::request_error::RequestError;
use super::running::Running;
use super::silences::Silences;
use super::wants::{LockWants, Wants};
use super::witness::Witness;
use dfs_consensus::Consensus;
use dfs_namespace::Obstacle;
use dfs_namespace::command::{Command, CommandKind, Outcome};
use dfs_namespace::state::{Counts, HealthRow, Paths, SessionInfo, SessionsVersion, State};
use dfs_namespace::store::Store;

/// What the service reads from the applied state, whichever store is below. Calls may block on a
/// disk read.
pub(super) trait Applied: Send + Sync + 'static {
    /// Answers all reads from one version of the state, or returns the obstacle that prevents it.
    fn read(
        &self,
        asker: SessionId,
        reads: &[NamespaceRead],
        usage: StatFs,
    ) -> std::result::Result<Vec<Result<NamespaceAnswer>>, Obstacle>;
    fn is_held(&self, hold: Hold) -> Result<bool>;
    fn names(&self, directory: InodeId, from: Option<&ValidName>, limit: usize) -> Result<Vec<(ValidName, InodeId)>>;
    fn find(&self, directory: InodeId, names: &[ValidName]) -> Result<Vec<(ValidName, InodeId)>>;
    fn trash(&self, after: Option<TrashId>, limit: usize) -> Result<(Vec<TrashEntry>, Option<TrashId>)>;
    fn outdated_trash(&self, now: Timestamp, limit: usize) -> Result<Vec<TrashId>>;
    fn locate(&self, path: &[ValidName]) -> Result<Option<(InodeId, Option<SessionId>)>>;
    fn above(&self, inode: InodeId) -> Result<Option<InodeId>>;
    fn decides_about_locks(&self, session: SessionId, inode: InodeId) -> Result<bool>;
    fn sessions(&self) -> Result<Vec<SessionInfo>>;
    fn has_session(&self, session: SessionId) -> Result<bool>;
    fn is_answered(&self, session: SessionId, sequence: SequenceNumber) -> Result<bool>;
    fn sessions_version(&self) -> SessionsVersion;
    /// The live sessions, and the version of that list.
    fn live_sessions(&self) -> Result<(SessionsVersion, LiveSessions)>;
    fn owner_of(&self, session: SessionId) -> Result<Option<NodeName>>;
    fn capability(&self, session: SessionId, inode: InodeId) -> std::result::Result<Result<Capability>, Obstacle>;
    fn check_change(&self, change: &ChangeRequest) -> std::result::Result<Result<()>, Obstacle>;
    fn has_old_capabilities(&self, now: Timestamp) -> Result<bool>;
    fn access_changes(&self) -> u64;
    fn refused_sessions(&self, now: Timestamp) -> Result<Vec<SessionId>>;
    fn revoked(&self) -> Result<Revoked>;
    fn issue_of(&self, name: NodeName) -> Result<CertificateIssue>;
    fn has_users(&self) -> bool;
    fn has_tokens(&self) -> bool;
    fn volumes(&self) -> Result<Vec<VolumeInfo>>;
    fn has_no_inode_left(&self, directory: InodeId, change: &ChangeRequest) -> Result<bool>;
    fn key_announcement(&self) -> Result<Announcement>;
    fn has_had_volume(&self, volume: VolumeId) -> bool;
    fn kek_floor(&self, volume: VolumeId) -> Result<KekVersion>;
    fn key_of(&self, inode: InodeId) -> Result<Option<KeyOfFile>>;
    fn wrapped_by(
        &self,
        volume: VolumeId,
        versions: &BTreeSet<KekVersion>,
        inodes: Range<InodeId>,
    ) -> Result<KeyServerAnswer>;
    fn token(&self, id: TokenId) -> Result<Option<Token>>;
    fn tokens(&self, of: Option<UserId>) -> Result<Vec<TokenInfo>>;
    fn token_signer(&self) -> Result<Option<Vec<u8>>>;
    fn path_of(&self, directory: InodeId) -> Result<String>;
    fn principals(&self) -> Result<Principals>;
    fn mapped_host(&self, id: UserId) -> Result<Option<MappedHost>>;
    fn enabled_user(&self, id: UserId) -> Result<User>;
    fn check_roles(&self, list: &AccessList) -> Result<()>;
    fn token_key(&self) -> Result<Option<MemberKey>>;
    fn quotas(&self, volume: VolumeId, after: Option<Account>) -> Result<Vec<(Account, Quota)>>;
    fn notices(&self) -> Result<Notices>;
    fn volume_of(&self, inode: InodeId) -> Result<Option<VolumeId>>;
    fn audit_segments(&self, from: Option<u64>) -> Result<(u64, Vec<Vec<u8>>)>;
    fn audit_settings(&self) -> Result<AuditSettings>;
    fn audit_checkpoint(&self) -> Result<Option<Checkpoint>>;
    fn audit_has_grown(&self) -> Result<bool>;
    fn audit_continues(&self, signed: Option<&Checkpoint>, next: &Checkpoint) -> Result<bool>;
    fn paths_of(&self, inodes: &[InodeId]) -> Result<Vec<Option<Vec<u8>>>>;
    fn data_owners(&self, data: &[DataId]) -> Result<Vec<Option<InodeId>>>;
    fn data_of(&self, inodes: &[InodeId]) -> Result<Vec<DataId>>;
    fn orphans(&self, after: Option<InodeId>, limit: usize) -> Result<Vec<InodeId>>;
    fn counts(&self) -> Counts;
    fn health(&self) -> Result<HealthRow>;
    fn health_events(&self, from: u64, since: Timestamp) -> Result<HealthEvents>;
    /// Conflicts after the given one, and whether the list ends there.
    fn conflicts(
        &self,
        after: Option<(InodeId, ConflictId)>,
        limit: usize,
        paths: Paths,
    ) -> Result<(Vec<ConflictEntry>, bool)>;
}

impl<S: Store> Applied for State<S> {
    fn read(
        &self,
        asker: SessionId,
        reads: &[NamespaceRead],
        usage: StatFs,
    ) -> std::result::Result<Vec<Result<NamespaceAnswer>>, Obstacle> {
        Self::read(self, asker, reads, usage)
    }

    fn health(&self) -> Result<HealthRow> {
        Ok(Self::health(self)?)
    }

    fn health_events(&self, from: u64, since: Timestamp) -> Result<HealthEvents> {
        Ok(Self::health_events(self, from, since)?)
    }

    fn is_held(&self, hold: Hold) -> Result<bool> {
        Ok(Self::is_held(self, hold)?)
    }

    fn names(&self, directory: InodeId, from: Option<&ValidName>, limit: usize) -> Result<Vec<(ValidName, InodeId)>> {
        Ok(Self::names(self, directory, from, limit)?)
    }

    fn find(&self, directory: InodeId, names: &[ValidName]) -> Result<Vec<(ValidName, InodeId)>> {
        Ok(Self::find(self, directory, names)?)
    }

    fn trash(&self, after: Option<TrashId>, limit: usize) -> Result<(Vec<TrashEntry>, Option<TrashId>)> {
        Ok(Self::trash(self, after, limit)?)
    }

    fn outdated_trash(&self, now: Timestamp, limit: usize) -> Result<Vec<TrashId>> {
        Ok(Self::outdated_trash(self, now, limit)?)
    }

    fn locate(&self, path: &[ValidName]) -> Result<Option<(InodeId, Option<SessionId>)>> {
        Ok(Self::locate(self, path)?)
    }

    fn above(&self, inode: InodeId) -> Result<Option<InodeId>> {
        Ok(Self::above(self, inode)?)
    }

    fn decides_about_locks(&self, session: SessionId, inode: InodeId) -> Result<bool> {
        Ok(Self::decides_about_locks(self, session, inode)?)
    }

    fn sessions(&self) -> Result<Vec<SessionInfo>> {
        Ok(Self::sessions(self)?)
    }

    fn has_session(&self, session: SessionId) -> Result<bool> {
        Ok(Self::has_session(self, session)?)
    }

    fn is_answered(&self, session: SessionId, sequence: SequenceNumber) -> Result<bool> {
        Ok(Self::is_answered(self, session, sequence)?)
    }

    fn sessions_version(&self) -> SessionsVersion {
        Self::sessions_version(self)
    }

    fn live_sessions(&self) -> Result<(SessionsVersion, LiveSessions)> {
        Ok(Self::live_sessions(self)?)
    }

    fn owner_of(&self, session: SessionId) -> Result<Option<NodeName>> {
        Ok(Self::owner_of(self, session)?)
    }

    fn capability(&self, session: SessionId, inode: InodeId) -> std::result::Result<Result<Capability>, Obstacle> {
        Self::capability(self, session, inode)
    }

    fn check_change(&self, change: &ChangeRequest) -> std::result::Result<Result<()>, Obstacle> {
        Self::check_change(self, change)
    }

    fn has_old_capabilities(&self, now: Timestamp) -> Result<bool> {
        Ok(Self::has_old_capabilities(self, now)?)
    }

    fn access_changes(&self) -> u64 {
        Self::access_changes(self)
    }

    fn refused_sessions(&self, now: Timestamp) -> Result<Vec<SessionId>> {
        Ok(Self::refused_sessions(self, now)?)
    }

    fn revoked(&self) -> Result<Revoked> {
        Ok(Self::revoked(self)?)
    }

    fn issue_of(&self, name: NodeName) -> Result<CertificateIssue> {
        Self::issue_of(self, name)
    }

    fn has_users(&self) -> bool {
        Self::has_users(self)
    }

    fn has_tokens(&self) -> bool {
        Self::has_tokens(self)
    }

    fn volumes(&self) -> Result<Vec<VolumeInfo>> {
        Ok(Self::volumes(self)?)
    }

    fn has_no_inode_left(&self, directory: InodeId, change: &ChangeRequest) -> Result<bool> {
        Ok(Self::has_no_inode_left(self, directory, change)?)
    }

    fn key_announcement(&self) -> Result<Announcement> {
        Ok(Self::key_announcement(self)?)
    }

    fn kek_floor(&self, volume: VolumeId) -> Result<KekVersion> {
        Ok(Self::kek_floor(self, volume)?)
    }

    fn has_had_volume(&self, volume: VolumeId) -> bool {
        Self::has_had_volume(self, volume)
    }

    fn key_of(&self, inode: InodeId) -> Result<Option<KeyOfFile>> {
        Ok(Self::key_of(self, inode)?)
    }

    fn wrapped_by(
        &self,
        volume: VolumeId,
        versions: &BTreeSet<KekVersion>,
        inodes: Range<InodeId>,
    ) -> Result<KeyServerAnswer> {
        let (files, next) = Self::wrapped_by(self, volume, versions, inodes)?;
        Ok(KeyServerAnswer::Files { files, next })
    }

    fn token(&self, id: TokenId) -> Result<Option<Token>> {
        Ok(Self::token(self, id)?)
    }

    fn tokens(&self, of: Option<UserId>) -> Result<Vec<TokenInfo>> {
        Ok(Self::tokens(self, of)?)
    }

    fn token_signer(&self) -> Result<Option<Vec<u8>>> {
        Ok(Self::token_signer(self)?)
    }

    fn path_of(&self, directory: InodeId) -> Result<String> {
        Ok(Self::path_of(self, directory)?)
    }

    fn principals(&self) -> Result<Principals> {
        Ok(Self::principals(self)?)
    }

    fn mapped_host(&self, id: UserId) -> Result<Option<MappedHost>> {
        Ok(Self::mapped_host(self, id)?)
    }

    fn enabled_user(&self, id: UserId) -> Result<User> {
        Self::enabled_user(self, id)
    }

    fn check_roles(&self, list: &AccessList) -> Result<()> {
        Self::check_roles(self, list)
    }

    fn token_key(&self) -> Result<Option<MemberKey>> {
        Ok(Self::token_key(self)?)
    }

    fn quotas(&self, volume: VolumeId, after: Option<Account>) -> Result<Vec<(Account, Quota)>> {
        Ok(Self::quotas(self, volume, after)?)
    }

    fn notices(&self) -> Result<Notices> {
        Ok(Self::notices(self)?)
    }

    fn volume_of(&self, inode: InodeId) -> Result<Option<VolumeId>> {
        Ok(Self::volume_of(self, inode)?)
    }

    fn audit_segments(&self, from: Option<u64>) -> Result<(u64, Vec<Vec<u8>>)> {
        Ok(Self::audit_segments(self, from)?)
    }

    fn audit_settings(&self) -> Result<AuditSettings> {
        Ok(Self::audit_settings(self)?)
    }

    fn audit_checkpoint(&self) -> Result<Option<Checkpoint>> {
        Ok(Self::audit_checkpoint(self)?)
    }

    fn audit_has_grown(&self) -> Result<bool> {
        Ok(Self::audit_has_grown(self)?)
    }

    fn audit_continues(&self, signed: Option<&Checkpoint>, next: &Checkpoint) -> Result<bool> {
        Ok(Self::audit_continues(self, signed, next)?)
    }

    fn paths_of(&self, inodes: &[InodeId]) -> Result<Vec<Option<Vec<u8>>>> {
        Ok(Self::paths_of(self, inodes)?)
    }

    fn data_owners(&self, data: &[DataId]) -> Result<Vec<Option<InodeId>>> {
        Ok(Self::data_owners(self, data)?)
    }

    fn data_of(&self, inodes: &[InodeId]) -> Result<Vec<DataId>> {
        Ok(Self::data_of(self, inodes)?)
    }

    fn orphans(&self, after: Option<InodeId>, limit: usize) -> Result<Vec<InodeId>> {
        // Commits wait while a page is read, and readers wait behind them.
        const PAGE: usize = 256;
        let mut inodes = Vec::new();
        loop {
            let wanted = PAGE.min(limit - inodes.len());
            let page = Self::orphans(self, inodes.last().copied().or(after), wanted)?;
            inodes.extend(page.iter().map(|orphan| orphan.inode));
            if page.len() < PAGE {
                return Ok(inodes);
            }
        }
    }

    fn counts(&self) -> Counts {
        Self::counts(self)
    }

    fn conflicts(
        &self,
        after: Option<(InodeId, ConflictId)>,
        limit: usize,
        paths: Paths,
    ) -> Result<(Vec<ConflictEntry>, bool)> {
        Ok(Self::conflicts(self, after, limit, paths)?)
    }
}

/// Calls to storage nodes.
#[async_trait]
pub(super) trait StorageCaller: Send + Sync + 'static {
    async fn call(
        &self,
        node: StorageId,
        address: SocketAddr,
        request: &StorageRequest,
        deadline: Duration,
    ) -> Result<StorageResponse>;

    /// Returns when that process is certainly dead. Usually it never returns.
    async fn death(&self, node: StorageId, address: SocketAddr, incarnation: Incarnation);
}

pub(super) struct Shared {
    pub(super) cluster: ClusterId,
    pub(super) me: MetaId,
    pub(super) clock: Arc<Clock>,
    pub(super) consensus: Arc<dyn Consensus>,
    pub(super) state: Arc<dyn Applied>,
    /// The routing table as last applied here, with the addresses of the metadata servers.
    pub(super) routing: watch::Receiver<Arc<RoutingTable>>,
    pub(super) usage: watch::Receiver<StatFs>,
    pub(super) caching: Caching,
    pub(super) silences: Silences,
    pub(super) denials: Denials,
    pub(super) opens: Opens,
    pub(super) reports: Mutex<Reports>,
    pub(super) expiring: Mutex<Expiring>,
    /// As of that access epoch. Every keep-alive needs them.
    pub(super) notices: Mutex<Option<(AccessEpoch, Notices)>>,
    /// `None`: this server has no key, in tests.
    pub(super) witness: Option<Arc<Witness>>,
    pub(super) key_reports: Mutex<KeyReports>,
    pub(super) wants: Wants,
    pub(super) contested: Mutex<Contested>,
    pub(super) running: Running,
    pub(super) lock_wants: LockWants,
    pub(super) lock_waits: Mutex<Waits>,
    pub(super) lock_queue: Mutex<LockQueue>,
    pub(super) owner: mpsc::Sender<Ask>,
    pub(super) storage: Arc<dyn StorageCaller>,
    /// Damage that this server found on its disk when it started.
    pub(super) damage: Vec<MetaDamage>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("me", &self.me).finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn leads(&self) -> bool {
        self.consensus.leadership().borrow().is_self
    }

    pub(super) fn notices(&self) -> Result<Notices> {
        let (_, _, epoch) = self.state.sessions_version();
        let mut known = self.notices.lock();
        if let Some((_, notices)) = known.as_ref().filter(|(of, _)| *of == epoch) {
            return Ok(notices.clone());
        }
        let notices = self.state.notices()?;
        *known = Some((epoch, notices.clone()));
        Ok(notices)
    }

    /// Proposes a command and returns its outcome.
    pub(super) async fn propose(&self, kind: CommandKind, deadline: Duration) -> Result<Outcome> {
        let command = Command {
            time: self.clock.command_time(),
            kind: asker::signed(kind),
        };
        let until = tokio::time::Instant::now() + deadline;
        let mut left = deadline;
        loop {
            let outcome = codec::decode(&self.consensus.propose(codec::encode(&command)?, left).await?)?;
            if !matches!(outcome, Outcome::Paused) {
                return Ok(outcome);
            }
            left = until.duration_since(tokio::time::Instant::now());
        }
    }

    /// Proposes an administrator's command, which is done or refused with a reason.
    pub(super) async fn administer(&self, command: CommandKind, time: Duration) -> Result<MetaResponse> {
        match self.propose(command, time).await? {
            Outcome::Administered(done) => done.map(|()| MetaResponse::Administered),
            other => Err(unexpected(&other)),
        }
    }

    /// Sends a request to the owner of the leader's soft state. Returns `NotLeader` if this server
    /// does not lead.
    pub(super) async fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Result<T> {
        let (reply, answer) = oneshot::channel();
        self.owner.try_send(ask(reply)).map_err(|e| match e {
            mpsc::error::TrySendError::Full(_) => RequestError::TooManyWait.into(),
            mpsc::error::TrySendError::Closed(_) => not_leader(),
        })?;
        answer.await.map_err(|_| not_leader())
    }

    /// Runs a read that may block on the disk, on a thread that may block.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        what: impl FnOnce(&dyn Applied) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let state = Arc::clone(&self.state);
        tokio::task::spawn_blocking(move || what(state.as_ref()))
            .await
            .map_err(RequestError::CutOff)?
    }
}

pub(super) fn not_leader() -> Error {
    RequestError::NotLeader.into()
}

pub(super) fn unexpected(outcome: &Outcome) -> Error {
    RequestError::OtherOutcome(outcome).into()
}
