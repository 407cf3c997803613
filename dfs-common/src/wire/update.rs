//! Requests that change something and have no number within a session.
//!
//! Callers repeat requests, also to several servers at once, and a copy can arrive late. So such a
//! request exists only inside [`Once`]: the group records its id and its outcome together with the
//! change, and answers every further copy from that record.

use std::hash::BuildHasher;

use serde::{Deserialize, Serialize};

use super::audit::AuditSettings;
use super::keys::KeyEvent;
use super::meta::{AllowanceRequest, MetaRequest, NodeAction};
use crate::chain::MetaPlace;
use crate::conflict::{ConflictId, Resolution};
use crate::health::HealthCode;
use crate::id::{InodeId, NodeName, SessionId, StorageId};
use crate::level::Level;
use crate::principal::PrincipalChange;
use crate::token::{TokenId, TokenRequest};
use crate::trash::TrashId;
use crate::volume::VolumeChange;

/// The same in all copies of one request, and in no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UpdateId(pub [u8; 16]);

impl UpdateId {
    /// The standard library keys each hasher with 128 random bits from the system.
    #[must_use]
    #[expect(clippy::disallowed_types, reason = "no decision depends on the value")]
    pub fn fresh() -> Self {
        let keyed = std::hash::RandomState::new();
        let number = u128::from(keyed.hash_one(0)) << 64 | u128::from(keyed.hash_one(1));
        Self(number.to_le_bytes())
    }

    /// The id of a request that nothing but these bytes identifies.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        let hash = blake3::hash(bytes);
        Self(std::array::from_fn(|at| hash.as_bytes()[at]))
    }

    /// The id of one of the steps that this request takes.
    #[must_use]
    pub fn step(self, number: u32) -> Self {
        Self::of(&[&self.0[..], &number.to_le_bytes()].concat())
    }
}

/// A request that takes effect once, however often it arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Once<T> {
    pub id: UpdateId,
    pub what: T,
}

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
}

impl Update {
    /// A new request. To repeat it, send the result again.
    #[must_use]
    pub fn once(self) -> MetaRequest {
        let id = UpdateId::fresh();
        MetaRequest::Update(Once { id, what: self })
    }
}
