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

    /// A hash that distinguishes two lists. A metadata server that lies must not be able to find
    /// another list with the same one.
    #[must_use]
    pub fn mark(&self) -> u64 {
        let epoch = self.access.map(|access| access.epoch);
        let parts = (
            epoch,
            self.next,
            self.snapshots.revision,
            &self.live,
            &self.revoked,
            &self.key_servers,
        );
        let mut hasher = blake3::Hasher::new();
        // Only a list that no message could carry fails to encode.
        hasher.update(
            &crate::codec::encode_within::<{ crate::units::MAX_ANSWER_SIZE_BYTES }, _>(&parts).unwrap_or_default(),
        );
        let hash = hasher.finalize();
        u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
    }
}
