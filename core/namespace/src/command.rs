//! Commands, which go through consensus. The leader puts the time into each command, so that
//! `apply` does the same on every server.

pub use dfs_chain::ClusterEvent;
use dfs_common::clone::BaseId;
use dfs_common::conflict::{ConflictId, Divergence, Resolution, Verdict};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::clones::BaseAge;
use dfs_common::wire::feed::FeedChange;
use dfs_common::wire::gateway::{GatewayToken, Limited, Rate};
use dfs_common::wire::hold::InodeRequest;
use dfs_common::wire::keys::{KeyEvent, KeyReplacement, LogMark};
use dfs_common::wire::members::MemberKey;
use dfs_common::wire::meta::{AllowanceRequest, ChangeRequest, HeldChange, NodeAction, Reservation, UpdateId};
use dfs_common::wire::namespace::{Attributes, NamespaceChange};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{
    ChunkId, Error, ErrorCode, HealthCode, Hold, HoldEpoch, InodeId, KekVersion, Level, MetaId, MetaPlace, NodeName,
    PrincipalChange, Problem, SessionId, Snapshot, SnapshotId, StorageId, Timestamp, Token, TokenId, TokenRequest,
    TrashId, User, UserId, ValidName, VolumeChange, VolumeId, VolumeLimits,
};

use crate::obstacle::{Growing, Obstacle};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The leader's clock when it proposed the command.
    pub time: Timestamp,
    pub kind: CommandKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandKind {
    /// Opens a session with the next free id.
    OpenSession {
        label: String,
    },
    /// Sessions that their owner closed, or that expired.
    EndSessions {
        sessions: Vec<SessionId>,
    },
    /// Only in logs up to format 15: like `CheckedChange`, but it leaves to the caller's kernel
    /// what depends on where a name leads, and on the caller's supplementary groups.
    Change(ChangeRequest),
    /// Only in logs up to format 15: like `HeldChanges`, without premises.
    Changes(Vec<ChangeRequest>),
    /// Reserves inode numbers for a session. The last reservation that it knows ends at `known`.
    Reserve {
        session: SessionId,
        known: InodeId,
        count: u64,
    },
    /// Ends an epoch of holds: the session released them, or they are taken from it.
    Release(Hold),
    /// The length of a file that was left growing. `length_bytes` comes from its chunks.
    FoundLength(Growing),
    /// The chunks of these unlinked inodes are gone from every chain, so their rows are removed
    /// too.
    Purged {
        inodes: Vec<InodeId>,
    },
    /// A member of a chain came back with data that the chain does not have.
    Diverged(Divergence),
    /// That data is now in the chain up to `end_bytes` of the chunk, or saved beside it.
    Reconciled {
        chunk: ChunkId,
        node: StorageId,
        conflict: Option<ConflictId>,
        end_bytes: u32,
    },
    /// How a conflict was resolved, and by whom.
    ResolveConflict {
        inode: InodeId,
        conflict: ConflictId,
        how: Resolution,
        by: String,
    },
    /// An administrator's action on a storage node.
    Administer {
        node: StorageId,
        action: NodeAction,
    },
    /// Whether copying to members that are out of sync is paused.
    PauseResyncs(bool),
    /// The lowest level at which storage nodes acknowledge writes.
    SetWriteFloor(Level),
    /// Events of storage nodes and chains.
    Cluster(Vec<ClusterEvent>),
    /// A metadata server has moved to another address, or another machine takes its place.
    MoveMeta {
        server: MetaId,
        place: MetaPlace,
    },
    /// Only in logs up to format 18: like `Hold`, but not in volumes.
    HoldOutsideVolumes {
        hold: Hold,
        directory: InodeId,
        files: Vec<InodeId>,
    },
    /// Removes these from the trash, for good.
    EmptyTrash(Vec<TrashId>),
    /// Only in logs of format 14, like `SetUser`, `SetVolume` and `Allow`. A log must have the same
    /// effect whenever it is applied, so these keep their rules.
    AddUser {
        user: User,
        secret: [u8; 32],
    },
    /// Changes everything about a user but the name.
    SetUser {
        id: UserId,
        user: User,
    },
    /// Begins another epoch of capabilities, if the present one is old.
    RenewCapabilities,
    /// Opens a session of a user, who may have a token.
    OpenUserSession {
        label: String,
        user: UserId,
        token: Option<TokenId>,
    },
    /// Records a token. `by` is the user who asks (`None`: an administrator), `within` the token
    /// that it narrows, and `signer` a key to sign with if there is none yet (empty if the key
    /// service signs).
    IssueToken {
        id: TokenId,
        by: Option<UserId>,
        within: Option<TokenId>,
        request: TokenRequest,
        signer: Vec<u8>,
    },
    /// Makes a directory a volume, or changes its limits.
    SetVolume {
        directory: InodeId,
        limits: VolumeLimits,
    },
    /// Sets by how much files may grow in a volume before the session reports that.
    Allow {
        session: SessionId,
        volume: VolumeId,
        file: Option<InodeId>,
        needed: u64,
        wanted: u64,
    },
    RevokeToken {
        id: TokenId,
        by: Option<UserId>,
    },
    /// A command that somebody with this certificate has asked for. The audit trail names it.
    By {
        asker: NodeName,
        command: Box<CommandKind>,
    },
    /// Requests that the leader has refused, and the number of those that are not listed.
    Denied {
        denials: Vec<Denial>,
        omitted: u64,
    },
    /// Fixes the root of the audit trail's tree, for signatures.
    Checkpoint,
    SetAudit(AuditSettings),
    Health(HealthCommand),
    Keys(KeyCommand),
    /// Revokes all certificates that were issued for this name.
    Revoke(NodeName),
    /// `secret` becomes the key of capabilities if there is none yet.
    ChangePrincipals {
        change: PrincipalChange,
        secret: [u8; 32],
    },
    ChangeVolume {
        directory: InodeId,
        change: VolumeChange,
    },
    AllowOwner(AllowanceRequest),
    /// Files that were opened for reading, and the number of opens that are not listed.
    Opened(Vec<Open>),
    /// Changes that one session has made under holds, in order.
    HeldChanges(Vec<HeldChange>),
    /// Only in logs up to format 18: like `CheckedChange`, but it grants no hold in a volume.
    ChangeOfFormat18(ChangeRequest),
    /// Like `By`, for a request that may arrive again. Only its first copy is carried out.
    Once {
        id: UpdateId,
        asker: NodeName,
        command: Box<CommandKind>,
    },
    /// Like `MoveMeta`, for a key server.
    MoveKeys {
        server: MetaId,
        place: MetaPlace,
    },
    SetAuditDays(u32),
    /// A change of the namespace. Its answer is remembered under (session, sequence).
    CheckedChange(ChangeRequest),
    /// A session wants to hold a directory that exists already, and files in it.
    Hold {
        hold: Hold,
        directory: InodeId,
        files: Vec<InodeId>,
    },
    AllowInodes(InodeRequest),
    /// Like `Release`, by the mount itself, which has reported all that it made in the epoch.
    ReleaseReported(Hold),
    /// From here on, rows and records have what the feed of changes needs. Earlier commands must
    /// give the same rows whichever program applies them.
    BeginEvents,
    ChangeFeed(FeedChange),
    /// Rows are saved for these snapshots from now on. Nobody sees them before they are confirmed,
    /// and earlier ones that are not confirmed are given up.
    BeginSnapshots(NewSnapshots),
    /// Every storage node keeps the data of these snapshots.
    ConfirmSnapshots(Vec<SnapshotId>),
    AbandonSnapshots,
    ChangeSnapshots(SnapshotChange),
    /// Drops some saved rows of removed snapshots.
    CollectSnapshots,
    KeepBase(Box<NewBase>),
    /// Drops the claims of these files on their bases, unless they show them, and bases without
    /// claims.
    ReleaseBases(Vec<(BaseId, InodeId)>),
    /// Like `IssueToken`, for a token that only gateways accept.
    IssueGatewayToken {
        id: TokenId,
        by: Option<UserId>,
        request: GatewayToken,
        signer: Vec<u8>,
    },
    /// Opens a session of the token's user, which belongs to the asker's certificate.
    OpenGatewaySession {
        label: String,
        token: TokenId,
    },
    SetRate(Limited, Option<Rate>),
    /// Like `Cluster`, but only if the routing table still has this version.
    ClusterAt(dfs_common::RoutingVersion, Vec<ClusterEvent>),
    /// Three servers have checked the proof.
    Ban(dfs_common::wire::byzantine::Ban),
    /// No later command takes effect until the servers have started in the other mode.
    Convert,
    /// Raises the cluster's protocol. Commands and rows of that protocol may follow.
    Finalize(u32),
    /// The same in a cluster that has just been founded, which needs no audit record.
    BeginWith(u32),
    /// The session gives up the rest of the reservation with this end. From protocol 37 on.
    Abandon {
        session: SessionId,
        end: InodeId,
    },
    /// No chain has chunks under these numbers any more.
    Swept(crate::abandoned::Abandoned),
    /// Starts or cancels the removal of the tree at this directory, which has this path.
    Removal(InodeId, String, dfs_common::wire::removal::RemovalAction),
    /// The next step of that removal. It changes only these inodes, whose leases are recalled.
    RemovalStep(InodeId, Vec<InodeId>),
    /// `secret` becomes the key of capabilities if there is none yet.
    ImportUsers {
        users: Vec<dfs_common::wire::import::ImportedUser>,
        secret: [u8; 32],
    },
    /// Like `CheckedChange`, as the user whose S3 key or bearer token this is.
    VisitorChange(TokenId, ChangeRequest),
    /// Like `OpenUserSession`, for a host that is confined to a volume. `secret` becomes the key of
    /// capabilities if there is none yet.
    OpenConfinedSession {
        label: String,
        user: UserId,
        secret: [u8; 32],
    },
    /// From protocol 37 on.
    Tier(dfs_common::wire::tiering::TierChange),
}

/// Keeps the data of a file for a clone. The leader has checked that the source may be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewBase {
    pub source: InodeId,
    pub target: InodeId,
    pub volume: VolumeId,
    /// The command fills in the number of its snapshot.
    pub row: crate::rows::BaseRow,
    pub age: BaseAge,
}

/// Somebody has read a file, or has got the means to, for the audit trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Open {
    pub session: SessionId,
    pub asker: NodeName,
    pub inode: InodeId,
    /// The caller that the mount has stated. `None`: the leader has given out a capability.
    pub uid: Option<u32>,
}

/// What the key service changes in the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyCommand {
    /// Only for the audit trail.
    Record(KeyEvent),
    /// Raises the revision that mounts learn with their keep-alives.
    Announce,
    /// A floor never falls.
    SetFloor {
        volume: VolumeId,
        floor: KekVersion,
    },
    Replace(Vec<KeyReplacement>),
    /// From now on the key service signs tokens, with this key.
    SetTokenKey(MemberKey),
    /// Files may get keys that this version wraps. The highest one is kept.
    Issued {
        volume: VolumeId,
        version: KekVersion,
    },
    /// How far the log of the key servers is committed. It falls after a restore.
    Committed(LogMark),
    /// The keys of these ended volumes are gone. From protocol 37 on.
    Forget(Vec<VolumeId>),
}

/// A request that the leader has refused, for the audit trail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Denial {
    pub asker: NodeName,
    pub session: SessionId,
    /// One word.
    pub action: String,
    pub inode: Option<InodeId>,
    /// Names, and their directories.
    pub places: Vec<(InodeId, ValidName)>,
    pub code: ErrorCode,
    /// For people.
    pub detail: String,
}

impl CommandKind {
    /// Whether the audit trail records who has caused it, although it is no request of its own.
    #[must_use]
    pub const fn needs_asker(&self) -> bool {
        matches!(self, Self::EndSessions { .. })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HealthCommand {
    /// All findings that the leader has at present.
    Observed(Vec<Problem>),
    /// Mutes findings with this code for this time. 0: unmutes them.
    Mute { code: HealthCode, seconds: u32 },
    /// The gateways that should be running. From protocol 37 on.
    Gateways(std::collections::BTreeSet<String>),
}

/// The result of a command; the same bytes on every server. That of a [`CommandKind::Once`] is
/// stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    SessionOpened(SessionId),
    Change(Result<NamespaceChange, Error>),
    /// One for each change.
    Changes(Vec<Result<NamespaceChange, Error>>),
    Reserved(Result<Reservation, Error>),
    /// The session's present epoch.
    Released(HoldEpoch),
    /// The command was not carried out, because an obstacle must be removed first. Of several
    /// changes, only those before the obstructed one were applied.
    Obstructed(Obstacle),
    Verdict(Verdict),
    /// Done, or refused with the reason.
    Administered(Result<(), Error>),
    Done,
    /// The attributes of what is held now: of the directory, then of files. Empty if the directory
    /// cannot be held.
    Held(Vec<Attributes>),
    /// The token, and the user who gives it.
    TokenIssued(Result<(TokenId, Token, User), Error>),
    Allowed(Result<u64, Error>),
    UserAdded(Result<UserId, Error>),
    /// The command has done a part of its list, and lets other commands run. When it is proposed
    /// again, it skips that part.
    Paused,
    /// Certificates are revoked. Sessions from this one on were opened afterwards.
    Revoked(SessionId),
    Snapshots(Result<Vec<Snapshot>, Error>),
    Base(Result<(BaseId, BaseAge), Error>),
    /// The command was not carried out, because the group is being converted.
    Frozen,
    Imported(dfs_common::wire::import::ImportOutcome),
}
