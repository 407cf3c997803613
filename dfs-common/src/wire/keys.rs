//! Messages of the key service, and what key servers ask of the metadata group
//! (docs/internals/access.md).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::backup::{BackupLock, BackupPlan, BackupRecord, KnownBackups};
pub use super::key_parts::{Envelope, LogMark, PublicKey, WrapperKind};
pub use super::key_report::{CheckIn, KEY_REPORT_MS, KeyReport};
use super::machines::{Census, MachineInvitation};
use super::members::{Invitation, LoginChange, MemberEvent, MemberKey, Provider, ProviderOptions, Validity};
use super::namespace::WrappedKey;
use super::once::{Once, UpdateId};
use crate::access::{PrincipalName, UserId};
use crate::chain::MetaPlace;
use crate::error::Error;
use crate::id::{CertificateIssue, DataId, InodeId, KekVersion, KeyRevision, MetaId, NodeName, SessionId, StorageId};
use crate::time::Timestamp;
use crate::token::TokenId;
use crate::volume::VolumeId;

/// Most files in one [`KeyServerRequest::Replace`]. Until the upgrade to protocol 37 is finalized,
/// the answer to a [`KeyServerRequest::Scan`] has no more.
pub const FILE_KEYS_MAX: usize = 128;

/// Most volumes in one message. Until the upgrade to protocol 37 is finalized, no more have keys.
pub const VOLUMES_TOGETHER: usize = 4_096;

/// Most versions of one volume's KEK that exist at a time.
pub const KEK_VERSIONS_MAX: usize = 2_048;

/// Names a master key. Each destruction of keys begins a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[display("{generation}-{:032x}", u128::from_be_bytes(self.fingerprint))]
pub struct MasterId {
    pub generation: u64,
    /// A hash of the key. Two leaders may each have made a key of one generation.
    pub fingerprint: [u8; 16],
}

/// A master key, and the custodians for whom each key server keeps a copy of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Master {
    pub id: MasterId,
    pub custodians: Option<PublicKey>,
}

/// Why a client wants the keys of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyUse {
    Open,
    /// Begins a new version if the current one is a day old.
    Create,
}

/// The keys that a session asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyClaim {
    pub session: SessionId,
    pub volume: VolumeId,
    /// Something in the volume that the session's user may read or write. Hosts need none.
    pub inode: InodeId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyRequest {
    // Clients and administrators.
    /// All versions of a volume's KEK.
    Fetch {
        claim: KeyClaim,
        purpose: KeyUse,
        to: PublicKey,
    },
    /// Signs a token that the metadata group has recorded. Every server answers.
    SignToken(TokenId),

    // Administrators.
    /// What this server knows. Every server answers, also without a quorum. Key servers ask too.
    Status,
    Update(Once<KeyUpdate>),
    /// A piece of a backup. The first request with this id makes it.
    Backup {
        id: UpdateId,
        lock: BackupLock,
        offset: u64,
    },
    /// The backups that are known, with what they have of this volume.
    Backups(VolumeId),
    /// A master key for this server, sealed to [`KeyServerStatus::recipient`]. It comes from the
    /// leader before it is used, or from the custodians.
    Store {
        master: Master,
        key: Envelope,
    },

    // Key servers.
    /// Asks for a master key that the sender lacks.
    Lend {
        id: MasterId,
        to: PublicKey,
    },
    Consensus {
        kind: u8,
        #[serde(with = "crate::codec::in_bulk")]
        body: Vec<u8>,
    },

    /// A new certificate for the sender. Every server answers, also without a quorum.
    Renew(MemberKey),
    /// For administrators.
    Observe(super::observe::Question),
    /// The secret of an S3 key, for hosts and administrators. Every server answers.
    S3Secret(TokenId),
    /// The join tokens that can still be used. From protocol 37 on.
    JoinTokens,
    /// A short certificate with which an administrator acts for a member. From protocol 37 on.
    Delegate(super::members::Delegation),
    /// Whose this ID token of the cluster's provider is, for hosts and administrators. From
    /// protocol 37 on.
    WebIdentity(super::members::Confidential),
    /// Like `Status`, with at most `limit` volumes from `first` on. From protocol 37 on.
    StatusFrom {
        first: VolumeId,
        limit: u32,
    },
}

/// A change that an administrator asks the key service for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyUpdate {
    /// Begins a new version, and retires all earlier ones.
    Rotate(VolumeId),
    /// Erases a file's wrapped key, and retires the version that has wrapped it.
    Shred(InodeId),
    /// Erases the wrapped keys of all files in a volume, and retires all its versions.
    ShredVolume(VolumeId),
    /// Begins a new master key, with a copy for these custodians.
    SetCustodians(PublicKey),
    Invite(Invitation),
    SetLogin {
        user: UserId,
        name: PrincipalName,
        change: LoginChange,
    },
    SetProvider(Option<Provider>, ProviderOptions),
    /// Rotates the keys of all volumes that this member has fetched.
    RotateHeld(NodeName),
    /// This backup is durable.
    BackupStored(BackupRecord),
    /// The backup at this place no longer exists.
    ForgetBackup(String),
    /// `None` ends the automatic backups.
    AutomateBackups(Option<BackupPlan>),
    InviteMachines(MachineInvitation),
    /// By the hash of its secret. From protocol 37 on, like the next two.
    RevokeJoinToken([u8; 32]),
    /// The machine with this name has `admin-1` and `client-1`.
    NoteFounder(String),
    /// Revokes the certificates of administrator and host that a machine has got before this time.
    Dismiss(String, crate::Timestamp),
    /// The claim of an ID token that has the name of its user. A new provider ends it.
    SetUserClaim(String),
}

impl KeyUpdate {
    /// A new request. To repeat it, send the result again.
    #[must_use]
    pub fn once(self) -> KeyRequest {
        let id = UpdateId::fresh();
        KeyRequest::Update(Once { id, what: self })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyResponse {
    Keks(VolumeKeks),
    Status(Box<KeyServerStatus>),
    /// These versions of that volume's KEK will be destroyed.
    Retiring(VolumeId, BTreeSet<KekVersion>),
    Lent(Envelope),
    /// A JSON Web Token.
    Token(String),
    Done,
    Consensus {
        #[serde(with = "crate::codec::in_bulk")]
        body: Vec<u8>,
    },
    /// Key servers are numbered like metadata servers, in a group of their own.
    NotLeader {
        leader: Option<(MetaId, SocketAddr)>,
    },
    Failed(Error),
    /// In PEM.
    Certificate(String),
    Invited(NodeName),
    Rotating(BTreeSet<VolumeId>),
    Observed(super::observe::Answer),
    /// An empty piece ends it.
    Backup(Vec<u8>),
    Backups(KnownBackups),
    S3Secret(super::members::Confidential),
    JoinTokens(Vec<super::machines::JoinToken>),
    Dismissed(Vec<NodeName>),
    WebIdentity(UserId),
}

/// The KEKs of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeKeks {
    /// Each version with its key, in ascending order. New files use the last one.
    pub keks: Envelope,
    /// After this time, a client that creates files should ask again.
    pub current_for_s: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyServerStatus {
    pub report: KeyReport,
    pub leads: bool,
    /// The key of this process, for [`KeyRequest::Store`].
    pub recipient: PublicKey,
    /// The present master key, as far as this server knows.
    pub master: Option<Master>,
    pub has_master: bool,
    /// Its copy of that key for the custodians.
    pub for_custodians: Option<Envelope>,
    /// Generations of master keys that its wrapper may be able to open, or that are in its
    /// automatic backup.
    pub generations: BTreeSet<u64>,
    /// It has `files.key`, so the cluster had files before it had a key service.
    pub has_files_key: bool,
    /// A message has at most [`VOLUMES_TOGETHER`].
    pub volumes: BTreeMap<VolumeId, VolumeKeyStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeKeyStatus {
    pub current: KekVersion,
    pub current_since: Timestamp,
    pub versions: u32,
    /// Versions that will be destroyed once they wrap no key any more.
    pub retiring: BTreeSet<KekVersion>,
    pub destroyed: Option<Destruction>,
    /// Only the leader knows it.
    pub progress: Option<Progress>,
}

/// The last time that versions of a volume's KEK were destroyed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destruction {
    pub versions: BTreeSet<KekVersion>,
    pub at: Timestamp,
    pub by: NodeName,
    /// The first master key under which they never existed.
    pub generation: u64,
    /// Files whose keys were wrapped again, or erased, under the leader that finished it.
    pub files: u64,
    /// See [`Progress::skipped`].
    pub skipped: u64,
    /// The audit trail has it, and the mounts of hosts have dropped those versions.
    pub is_announced: bool,
}

/// How far the leader is with the retiring versions of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Progress {
    pub files: u64,
    /// Files whose keys did not open.
    pub skipped: u64,
    /// What it waits for, for people.
    pub waits_for: Option<String>,
    /// It goes on only after somebody has made a backup.
    pub needs_backup: bool,
}

/// What a key server asks of the metadata leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyServerRequest {
    Report(Box<CheckIn>),
    /// What a token says that `asker` wants to have signed.
    Claims {
        asker: NodeName,
        token: TokenId,
    },
    /// Whether `asker` may have these keys. The audit trail records the answer.
    Permit {
        asker: NodeName,
        claim: KeyClaim,
    },
    /// The key server has refused a request.
    Refused {
        asker: NodeName,
        detail: String,
    },
    /// Tells all mounts to fetch their keys again.
    Announce,
    /// A mount of a host that has not followed this announcement yet.
    Behind(Announcement),
    /// From now on, no file in the volume gets a key that is wrapped by a lower version.
    SetFloor {
        volume: VolumeId,
        floor: KekVersion,
    },
    /// The first files among `inodes` whose keys are wrapped by one of these versions.
    Scan {
        volume: VolumeId,
        versions: BTreeSet<KekVersion>,
        inodes: Range<InodeId>,
    },
    KeyOf(InodeId),
    Replace(Vec<KeyReplacement>),
    /// The issue that a new certificate of this name needs. Refused for a disabled user.
    Issue(NodeName),
    /// A caller without a certificate was refused.
    RefusedGuest(String),
    /// Files may get keys that this version wraps. No later report lowers it.
    Issued {
        volume: VolumeId,
        version: KekVersion,
    },
    /// The [`KekRange`] of every volume that has had keys.
    Ranges,
    Census,
    /// A machine that joins takes the place of this server, also if that still runs.
    Succeed {
        server: NodeName,
        place: MetaPlace,
    },
    Retire(BTreeSet<StorageId>),
    /// `meta.key`, sealed for a machine that becomes a metadata server.
    MetaKey(PublicKey),
    /// Revokes certificates of this issue, unless that is done. From protocol 37 on.
    Revoke(NodeName, crate::CertificateIssue),

    // From protocol 37 on.
    /// Like `Ranges`, for at most `limit` volumes from `first` on.
    RangesFrom {
        first: VolumeId,
        limit: u32,
    },
    /// Some removed volumes that have keys, but no file any more, not even in the trash.
    /// Refused until the upgrade is finalized.
    EndedVolumes,
    /// The key servers have dropped the keys of these ended volumes.
    ForgetVolumes(Vec<VolumeId>),
    /// The number of the person with this name.
    Person(PrincipalName),
    Fill(VaultFill),
}

/// How near the key servers are to their limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VaultFill {
    /// An estimate.
    pub backup_bytes: u64,
    pub backup_max_bytes: u64,
    /// Trusted hosts that were ever invited.
    pub hosts: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyServerAnswer {
    Done,
    Announced(Announcement),
    /// As JSON.
    Claims(String),
    /// Its session and label.
    Behind(Option<(SessionId, String)>),
    Files {
        files: Vec<KeyOfFile>,
        /// The inodes that are left to scan, if any.
        next: Option<Range<InodeId>>,
    },
    /// `None`: it is not a regular file.
    KeyOf(Option<KeyOfFile>),
    /// The answer to a report.
    Validity(Validity),
    Issue(CertificateIssue),
    /// The answer to a permit, a new floor and an issued version.
    Range(KekRange),
    Ranges(BTreeMap<VolumeId, KekRange>),
    Census(Census),
    MetaKey(Envelope),
    EndedVolumes(Vec<VolumeId>),
    Person(Option<UserId>),
}

/// What the metadata group knows about the versions of a volume's KEK. It outlasts the key servers,
/// so they notice by it that they have lost versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KekRange {
    /// No further file gets a lower version. 0: the volume has never had keys.
    pub floor: KekVersion,
    /// No file has a higher one.
    pub highest: KekVersion,
}

/// Sessions below `later` must reach this revision. Later ones have never had older keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    pub revision: KeyRevision,
    pub later: SessionId,
}

/// A file's wrapped key, and what it is bound to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOfFile {
    pub inode: InodeId,
    pub volume: VolumeId,
    pub data: DataId,
    pub key: WrappedKey,
}

/// Replaces a file's wrapped key, if it is still `old`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyReplacement {
    pub inode: InodeId,
    pub old: WrappedKey,
    /// `None` erases it. The inode keeps the number of the version that has wrapped it.
    pub new: Option<WrappedKey>,
}

/// What the audit trail records about keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyEvent {
    Fetch(VolumeId),
    Rotate(VolumeId),
    Shred(InodeId),
    ShredVolume(VolumeId),
    Destroy(VolumeId, BTreeSet<KekVersion>),
    SetCustodians,
    Recover,
    Member(MemberEvent),
    /// Says what was done with backups.
    Backup(String),
}

/// Writes versions for people: `2, 5 to 9`.
#[must_use]
pub fn list_versions(versions: &BTreeSet<KekVersion>) -> String {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for version in versions.iter().map(|version| version.0) {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == version => *last = version,
            _ => runs.push((version, version)),
        }
    }
    let text = |(first, last): (u32, u32)| match last - first {
        0 => first.to_string(),
        _ => format!("{first} to {last}"),
    };
    runs.into_iter().map(text).collect::<Vec<_>>().join(", ")
}
