//! Requests that change something and have no number within a session.
//!
//! Callers repeat requests, also to several servers at once, and a copy can arrive late. So such a
//! request exists only inside `Once`: the group records its id and its outcome together with the
//! change, and answers every further copy from that record.

use serde::{Deserialize, Serialize};

use super::audit::AuditSettings;
use super::feed::FeedChange;
use super::keys::KeyEvent;
use super::snapshots::{NewSnapshots, SnapshotChange, Unpaused};
use crate::chain::MetaPlace;
use crate::conflict::{ConflictId, Resolution};
use crate::health::HealthCode;
use crate::id::{InodeId, NodeName, SessionId, StorageId};
use crate::level::Level;
use crate::principal::PrincipalChange;
use crate::token::{TokenId, TokenRequest};
use crate::trash::TrashId;
use crate::volume::VolumeChange;
use crate::volume::{Owner, VolumeId};

/// A change that the metadata group is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    // Mounts and users.
    /// `label` is for people (host and mount point). The sender must be the holder of the token (a
    /// JWT), if there is one.
    OpenSession {
        label: String,
        token: Option<String>,
    },
    Allow(AllowanceRequest),
    /// `within` is the token that the new one is to narrow.
    IssueToken {
        request: TokenRequest,
        within: Option<String>,
    },
    RevokeToken(TokenId),

    // Hosts and administrators.
    /// Records how a conflict was resolved, and by whom.
    ResolveConflict {
        inode: InodeId,
        conflict: ConflictId,
        how: Resolution,
        by: String,
    },
    /// Removes these from the trash, for good.
    EmptyTrash(Vec<TrashId>),

    // Administrators.
    /// An action on a storage node. It is refused, with the reason, if it would endanger data.
    Administer {
        node: StorageId,
        action: NodeAction,
    },
    /// Pauses or resumes copying to members that are out of sync.
    PauseResyncs(bool),
    /// Sets the lowest level at which storage nodes acknowledge writes.
    SetWriteFloor(Level),
    /// A metadata or key server has a new address, or (with a higher issue) another machine takes
    /// its place. The response is sent once the rest of its group refuses the previous machine.
    MoveServer {
        server: NodeName,
        place: MetaPlace,
    },
    /// Ends the session of a mount that may still be running. Others can write to its files once
    /// every storage node refuses it.
    EvictSession(SessionId),
    SetVolume {
        directory: InodeId,
        change: VolumeChange,
    },
    /// Ends the sessions of a principal that it disables or removes.
    ChangePrincipals(PrincipalChange),
    /// Revokes all certificates that were issued for this name, and ends their sessions.
    Revoke(NodeName),
    /// Mutes findings with this code for this time. 0: unmutes them.
    Mute {
        code: HealthCode,
        seconds: u32,
    },
    SetAudit(AuditSettings),
    /// Sets how many days the audit trail should reach back.
    SetAuditDays(u32),

    // Key servers.
    /// Adds a record to the audit trail.
    RecordKeyEvent {
        asker: NodeName,
        event: KeyEvent,
    },

    // Administrators.
    ChangeFeed(FeedChange),
    CreateSnapshots(NewSnapshots, Unpaused),
    ChangeSnapshots(SnapshotChange),
    // Mounts and users.
    KeepBase(super::clones::BaseRequest),
    /// Users may ask for bearer tokens, administrators for both kinds.
    IssueGatewayToken(super::gateway::GatewayToken),
    // Hosts and administrators.
    /// A session of the user whose token it is. The gateway has checked the caller's proof.
    OpenGatewaySession {
        label: String,
        token: TokenId,
    },
    // Administrators.
    /// `None` removes the override.
    SetRate(super::gateway::Limited, Option<super::gateway::Rate>),
    /// Administrators. Freezes the state, so that the servers can start in the other mode.
    Convert,
    /// Administrators.
    Finalize(super::upgrade::Finalize),
    /// Hosts and administrators.
    Removal(InodeId, super::removal::RemovalAction),
    /// Administrators.
    ImportUsers(Vec<super::import::ImportedUser>),
    Tier(super::tiering::TierChange),
}

/// Asks for an allowance: by how much the files of one owner in a volume may grow before the
/// session reports their lengths. It replaces the one that the session has for that owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowanceRequest {
    pub session: SessionId,
    pub volume: VolumeId,
    pub owner: Owner,
    /// One of the files that grow. Without one, or if it has another owner by now, the allowance
    /// can only become smaller.
    pub file: Option<InodeId>,
    /// With less, the request fails.
    pub needed: u64,
    pub wanted: u64,
}

/// What an administrator may request for a storage node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeAction {
    /// Move its chains to other nodes.
    Drain,
    /// Keep its chains after all.
    Undrain,
    /// It may be away for a long time; no other node takes its place.
    BeginMaintenance,
    EndMaintenance,
    /// Forget the node. Allowed only when it is away and in no chain.
    Remove,
    /// Chains that wait for this node's disk, which has their only complete copy, continue with the
    /// data that the other members have.
    AcceptDataLoss,
    /// The disk is sound despite the errors it reported: the node opens the store that it had
    /// condemned. Only the present leader tells it so.
    Trust,
    /// Drain it, then revoke its certificate and forget it.
    Retire,
}
