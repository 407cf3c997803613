//! Lets open files follow their moves to another tier (docs/internals/tiering.md).
//!
//! Invariant: a mount that has a file open when it is swapped knows that it was leaving. So only
//! such a file has to be asked about before its holes are believed.

use dfs_common::inline::Placement;
use dfs_common::wire::callback::FileUse;
use dfs_common::{DataId, InodeId, Result};
use tokio::time::Instant;

use super::looking::PATIENCE;
use crate::mount::Mount;
use crate::mount::state::FileState;

impl Mount {
    /// Answers the leader's question whether a leaving file may be swapped: `Closed` if everything
    /// that has it open here is a handle for reading.
    pub(super) async fn note_leaving(&self, inode: InodeId) -> FileUse {
        self.wait_for_takeover(|| false).await;
        if let Some(file) = self.open_file(inode) {
            let is_known = self.refresh(&file, Instant::now() + PATIENCE).await.is_ok();
            let inner = file.inner.lock();
            if !is_known || !inner.is_quiet() || inner.kept().entries().next().is_some() {
                return FileUse::Open;
            }
        }
        // Under the lock, no handle comes or goes between the two counts.
        let files = self.files.lock();
        let handles = files.handles.values();
        let readers =
            handles.filter(|it| it.file.inode == inode && !it.mode.write && it.file.session == self.session.id());
        if readers.count() >= self.session.openers(inode) {
            FileUse::Closed
        } else {
            FileUse::Open
        }
    }

    /// Whether the known attributes of a cold or leaving file are the present ones. Asks the group
    /// if no lease says so.
    pub(super) async fn confirm_placement(&self, file: &FileState, deadline: Instant) -> bool {
        if file.inode.snapshot().is_some() || self.hears_of_changes(file) {
            return true;
        }
        let until = deadline.min(Instant::now() + PATIENCE);
        !self.session.is_leader_away() && self.refresh(file, until).await.is_ok()
    }

    /// Whether the file has left this data id, whose chunks may then be purged.
    pub(super) async fn has_left(&self, file: &FileState, data: DataId, deadline: Instant) -> Result<bool> {
        if file.placement() == Placement::Leaving && file.inode.snapshot().is_none() && !self.hears_of_changes(file) {
            self.refresh(file, deadline).await?;
        }
        Ok(file.follow().0.data != data)
    }
}
