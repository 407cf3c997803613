//! Whom a storage node serves.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::members::{Addresses, Revoked};
use crate::access::AccessKey;
use crate::id::SessionId;
use crate::snapshot::LiveSnapshots;

/// The sessions that may read and write. Session numbers are never reused, so a session that is
/// below `next` and not in `live` has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveSessions {
    /// Sessions from this number on were opened after the list was made.
    pub next: SessionId,
    pub live: BTreeSet<SessionId>,
    /// The key of users' capabilities. `None`: the cluster has no users.
    pub access: Option<AccessKey>,
    pub revoked: Revoked,
    /// Key servers that have moved.
    pub key_servers: Addresses,
    pub snapshots: Arc<LiveSnapshots>,
}

impl LiveSessions {
    /// Whether this session may still be served, according to this list.
    #[must_use]
    pub fn admits(&self, session: SessionId) -> bool {
        session >= self.next || self.live.contains(&session)
    }

    /// A hash that distinguishes two lists (FNV-1a, 64 bits). It does not resist deliberate
    /// collisions; both ends trust each other.
    #[must_use]
    pub fn mark(&self) -> u64 {
        let epoch = self.access.map(|access| access.epoch.0);
        let numbers = epoch.into_iter().chain([self.next.0, self.snapshots.revision]);
        numbers
            .chain(self.live.iter().map(|session| session.0))
            .chain(self.revoked.values().map(|issue| issue.0.into()))
            .flat_map(u64::to_le_bytes)
            .chain(self.key_servers.values().flat_map(|at| at.to_string().into_bytes()))
            .fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            })
    }
}
