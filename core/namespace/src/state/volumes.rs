//! Answers questions about volumes.

use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{InodeId, SessionId, UserId, VolumeId, VolumeInfo};

use super::machine::State;
use crate::access::Checker;
use crate::access::actor::Actor;
use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::rows::InodeRow;
use crate::store::{Rows, Store, StoreError};
use crate::volumes::{get, usage};

/// Size and free space for an inode: those of its volume if that has a limit, or else the
/// cluster's.
pub(super) fn stat_fs<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    (session, asker): (SessionId, Option<&(UserId, Actor)>),
    inode: InodeId,
    cluster: StatFs,
) -> OpResult<NamespaceAnswer> {
    if let Some((_, asker)) = asker {
        Checker::new(rows, hasher, session, asker).check_read(&NamespaceRead::StatFs { inode })?;
    }
    let row = InodeRow::get(rows, inode)?;
    let volume = row.map_or(VolumeId::DEFAULT, |row| row.volume);
    let Some(known) = get(rows, volume)? else {
        return Ok(NamespaceAnswer::StatFs(cluster));
    };
    let (used, mut shown) = (usage(rows, volume)?, cluster);
    shown.inodes = used.inodes;
    if let Some(limit) = known.limits.bytes {
        shown.total_bytes = limit;
        shown.free_bytes = limit.saturating_sub(used.bytes).min(cluster.free_bytes);
    }
    shown.free_inodes = known.limits.inodes.map(|limit| limit.saturating_sub(used.inodes));
    Ok(NamespaceAnswer::StatFs(shown))
}

impl<S: Store> State<S> {
    pub fn volumes(&self) -> Result<Vec<VolumeInfo>, StoreError> {
        let mut volumes = Vec::new();
        let next = self.cache.read().counters.next_volume;
        for id in (VolumeId::FIRST.0..next.0).map(VolumeId) {
            let (found, usage) = {
                let _cache = self.cache.read();
                (get(&self.store, id)?, usage(&self.store, id)?)
            };
            if let Some(row) = found {
                volumes.push(VolumeInfo {
                    id,
                    root: row.root,
                    path: self.path_of(row.root)?,
                    limits: row.limits,
                    usage,
                });
            }
        }
        Ok(volumes)
    }

    /// Whether a new inode in this directory would exceed its volume's limit now.
    pub fn has_no_inode_left(&self, directory: InodeId) -> Result<bool, StoreError> {
        let cache = self.cache.read();
        if cache.counters.next_volume == VolumeId::FIRST {
            return Ok(false);
        }
        let row = InodeRow::get(&self.store, directory)?;
        let volume = row.map_or(VolumeId::DEFAULT, |row| row.volume);
        let limit = get(&self.store, volume)?.and_then(|row| row.limits.inodes);
        let used = usage(&self.store, volume)?.inodes;
        Ok(limit.is_some_and(|limit| used >= limit))
    }
}
