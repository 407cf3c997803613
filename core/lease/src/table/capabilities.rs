//! Tells mounts of a new access epoch, so that they send no capability that a node would refuse.
//!
//! The epoch travels among the recalled inodes, as a number that no inode has. A mount of protocol
//! 36 ignores it. Nobody waits for a confirmation, because storage nodes enforce the epoch.

use dfs_common::{AccessEpoch, InodeId, SessionId};

use super::LeaseTable;
use super::holder::RecallKind;

/// The two highest bits are 01 for inodes in snapshots, 11 for recalls of room, and 10 for epochs.
const EPOCH_TAG: u64 = 1 << 63;
const EPOCH_MASK: u64 = u64::MAX >> 2;

/// The access epoch that an entry among the recalled inodes announces, if it does.
#[must_use]
pub fn announced_epoch(entry: InodeId) -> Option<AccessEpoch> {
    ((entry.0 & !EPOCH_MASK) == EPOCH_TAG).then_some(AccessEpoch(entry.0 & EPOCH_MASK))
}

impl LeaseTable {
    /// Recalls the session's capabilities from before `epoch`. A session that begins a new run
    /// misses this, and drops all its capabilities instead.
    pub fn recall_capabilities(&mut self, session: SessionId, epoch: AccessEpoch) {
        if let Some(holder) = self.sessions.get_mut(&session).filter(|holder| holder.joined) {
            holder.recall(InodeId(EPOCH_TAG | (epoch.0 & EPOCH_MASK)), RecallKind::Cache);
        }
    }
}
