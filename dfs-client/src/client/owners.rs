//! Gives a file another owner or group, and with that moves its bytes to other quotas.

use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes};
use dfs_common::{Result, VolumeId};
use dfs_file::pending::CommitReason;
use tokio::time::Instant;

use crate::data::waiting::exclude_writes;
use crate::leader::mismatch;
use crate::meta::room::with_recalled_room;
use crate::mount::Mount;
use crate::mount::state::FileState;

impl Mount {
    pub(super) fn changes_quotas(file: &FileState, set: &SetAttributes) -> bool {
        let owner = file.owner();
        let is_other = set.uid.is_some_and(|uid| uid != owner.uid) || set.gid.is_some_and(|gid| gid != owner.gid);
        is_other && file.volume != VolumeId::DEFAULT && !planted::is(Bug::ChownLeavesBuffer)
    }

    /// Buffered bytes have drawn the room of the old owner. So the group counts them first, and
    /// then decides whether the new one has room for the whole file.
    pub(super) async fn change_owner(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        set: (Caller, SetAttributes),
        deadline: Instant,
    ) -> Result<Attributes> {
        let _alone = exclude_writes(file, "chown of", deadline).await?;
        self.flush(file, deadline).await?;
        let change = || self.commit(file, CommitReason::Passing, Some(set), deadline);
        with_recalled_room(change).await?.ok_or_else(mismatch)
    }

    /// Whether the group lets this mount set the file's times, as it lets a host or the owner.
    pub(super) fn may_set_times(&self, attributes: &Attributes) -> bool {
        let is_mapped = || {
            self.session
                .host()
                .is_some_and(|host| host.map.uids.covers(attributes.uid))
        };
        attributes
            .rights
            .is_none_or(|rights| rights.uid == attributes.uid || is_mapped())
    }
}
