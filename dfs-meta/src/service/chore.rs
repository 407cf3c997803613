//! Background work in Byzantine mode, where a command needs three servers that propose the same
//! bytes.
//!
//! Lists that each server makes at its own time would never be equal. So a server suggests its
//! list, and the others check it against what they know (`tasks/seconding.rs`).

use std::sync::Arc;

use dfs_common::clone::BaseId;
use dfs_common::wire::byzantine::{Ban, MEMBERS};
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::snapshots::{NewSnapshots, Unpaused};
use dfs_common::{InodeId, Problem, SessionId, TrashId, codec};
use serde::{Deserialize, Serialize};

use super::shared::Shared;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Chore {
    Expire(Vec<SessionId>),
    Purge(Vec<InodeId>),
    EmptyTrash(Vec<TrashId>),
    Checkpoint,
    Findings(Vec<Problem>),
    Snapshots(NewSnapshots, Unpaused),
    /// The unused claims that a search finds after this one.
    ReleaseBases(Option<(BaseId, InodeId)>, Vec<(BaseId, InodeId)>),
    Ban(Ban),
    Sweep(dfs_namespace::Abandoned),
    Remove(InodeId, Vec<InodeId>),
}

impl Shared {
    /// Asks the other servers to do what this one is about to do. With Raft there is no need.
    pub(super) fn suggest(&self, chore: impl FnOnce() -> Chore) {
        let Some(byzantine) = &self.byzantine else { return };
        let Ok(request) = codec::encode(&chore()).map(MetaRequest::Chore).map(Arc::new) else {
            return;
        };
        let mut others = self.routing.borrow().meta.clone();
        others.remove(&self.me);
        Arc::clone(&byzantine.colleagues).tell(&others, request);
    }

    /// Whether this server begins the work that is too heavy to do four times. The turn changes
    /// every second, so that no server can keep it from being done.
    pub(super) fn has_turn(&self) -> bool {
        self.byzantine.is_none() || {
            let turn = self.clock.command_time().to_parts().0.unsigned_abs() as usize % MEMBERS;
            self.routing.borrow().meta.keys().nth(turn) == Some(&self.me)
        }
    }
}

#[cfg(test)]
#[test]
fn messages_of_releases_keep_their_bytes() {
    dfs_fuzz::golden::<Chore>("byzantine-chore");
}
