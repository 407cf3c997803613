//! Reads the blocks of inline files.

use dfs_common::inline::SealedBlock;
use dfs_common::{InodeId, SessionId, VolumeId};

use super::machine::State;
use super::users::user_of;
use crate::access::{Checker, data_rights};
use crate::obstacle::{Obstacle, OpResult, answer_or_obstacle};
use crate::refusal::Refusal;
use crate::rows::InodeRow;
use crate::store::{Overlay, Rows, Store, StoreError, keys};
use crate::volumes;

fn block_of(rows: &dyn Rows, inode: InodeId) -> OpResult<Option<SealedBlock>> {
    let block = rows.get(&keys::inline_block(inode))?;
    // Its chain would show a hole.
    if block.is_none()
        && InodeRow::get(rows, inode)?
            .ok_or(Refusal::Gone(inode))?
            .placement()
            .is_in_metadata()
    {
        return Err(StoreError::Broken(format!("the block of inode {inode} is gone")).into());
    }
    Ok(block.map(SealedBlock))
}

impl<S: Store> State<S> {
    /// The longest new file that the volume keeps in the metadata.
    pub fn inline_limit(&self, volume: VolumeId) -> Result<u32, StoreError> {
        let _cache = self.cache.read();
        volumes::inline_limit(&self.store, volume)
    }

    /// A user needs what a capability needs. `None`: the file is on its chains.
    ///
    /// # Errors
    /// An obstacle that must be removed first.
    pub fn inline_block(
        &self,
        session: SessionId,
        inode: InodeId,
    ) -> Result<dfs_common::Result<Option<SealedBlock>>, Obstacle> {
        answer_or_obstacle((|| {
            let cache = self.cache.read();
            let user = user_of(&self.store, &cache.counters, session)?;
            if inode.snapshot().is_some() {
                drop(cache);
                if let Some((_, user)) = &user {
                    self.snapshot_data(session, user, inode)?;
                }
                return self.in_snapshot(inode, |_, rows| block_of(rows, inode.original()));
            }
            if let Some((_, user)) = &user {
                let rows = Overlay::new(&self.store);
                data_rights(&Checker::new(&rows, self.hasher.as_ref(), session, user), inode)?;
            }
            block_of(&self.store, inode)
        })())
    }
}
