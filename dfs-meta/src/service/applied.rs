//! What the service reads from the applied state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use dfs_audit::Checkpoint;
use dfs_common::conflict::{ConflictEntry, ConflictId};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::health::HealthEvents;
use dfs_common::wire::keys::{Announcement, KekRange, KeyOfFile, KeyServerAnswer, LogMark};
use dfs_common::wire::members::{Addresses, MemberKey, Revoked};
use dfs_common::wire::meta::{ChangeRequest, LiveSessions, Notices, UpdateId};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{
    AccessList, Account, Capability, CertificateIssue, DataId, Hold, InodeId, KekVersion, MappedHost, NodeName,
    Principals, Quota, Result, SequenceNumber, SessionId, Timestamp, Token, TokenId, TokenInfo, TrashId, User, UserId,
    ValidName, VolumeId, VolumeInfo,
};
use dfs_namespace::Obstacle;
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
    fn trash(
        &self,
        below: (SessionId, InodeId),
        after: Option<TrashId>,
        limit: usize,
    ) -> Result<(Vec<TrashEntry>, Option<TrashId>)>;
    fn outdated_trash(&self, now: Timestamp, limit: usize) -> Result<Vec<TrashId>>;
    fn locate(&self, top: InodeId, path: &[ValidName]) -> Result<Option<(InodeId, Option<SessionId>)>>;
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
    fn kek_range(&self, volume: VolumeId) -> Result<KekRange>;
    fn kek_ranges(&self) -> Result<BTreeMap<VolumeId, KekRange>>;
    fn key_log(&self) -> Result<LogMark>;
    fn moved_key_servers(&self) -> Result<Addresses>;
    fn has_outcome(&self, id: UpdateId) -> Result<bool>;
    fn audit_days(&self) -> Result<u32>;
    fn audit_cut_at(&self) -> Result<Option<Timestamp>>;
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
    fn layouts_of(&self, inodes: &[InodeId]) -> Result<Vec<(DataId, dfs_common::Layout)>>;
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

    fn trash(
        &self,
        below: (SessionId, InodeId),
        after: Option<TrashId>,
        limit: usize,
    ) -> Result<(Vec<TrashEntry>, Option<TrashId>)> {
        Self::trash(self, below, after, limit)
    }

    fn outdated_trash(&self, now: Timestamp, limit: usize) -> Result<Vec<TrashId>> {
        Ok(Self::outdated_trash(self, now, limit)?)
    }

    fn locate(&self, top: InodeId, path: &[ValidName]) -> Result<Option<(InodeId, Option<SessionId>)>> {
        Ok(Self::locate(self, top, path)?)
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

    fn kek_range(&self, volume: VolumeId) -> Result<KekRange> {
        Ok(Self::kek_range(self, volume)?)
    }

    fn kek_ranges(&self) -> Result<BTreeMap<VolumeId, KekRange>> {
        Ok(Self::kek_ranges(self)?)
    }

    fn key_log(&self) -> Result<LogMark> {
        Ok(Self::key_log(self)?)
    }

    fn moved_key_servers(&self) -> Result<Addresses> {
        Ok(Self::moved_key_servers(self)?)
    }

    fn has_outcome(&self, id: UpdateId) -> Result<bool> {
        Ok(Self::has_outcome(self, id)?)
    }

    fn audit_days(&self) -> Result<u32> {
        Ok(Self::audit_days(self)?)
    }

    fn audit_cut_at(&self) -> Result<Option<Timestamp>> {
        Ok(Self::audit_cut_at(self)?)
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

    fn layouts_of(&self, inodes: &[InodeId]) -> Result<Vec<(DataId, dfs_common::Layout)>> {
        Ok(Self::layouts_of(self, inodes)?)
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
