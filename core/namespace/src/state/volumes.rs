//! Answers questions about volumes.

use dfs_common::actor::Actor;
use dfs_common::volume::QUOTAS_TOGETHER;
use dfs_common::wire::meta::{ChangeRequest, Notices};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{Account, InodeId, Owner, Quota, Role, SessionId, TokenId, UserId, VolumeId, VolumeInfo};

use super::machine::State;
use super::rows::PAGE_ROWS;
use super::users::Sender;
use crate::access::Checker;
use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::rows::InodeRow;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::volumes::{existing, get, quota, recorded, usage};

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
    /// The class whose space `statfs` shows for an inode: that of a directory's new files, or the
    /// one that a file is on.
    pub fn class_at(&self, inode: InodeId) -> Result<Option<dfs_common::ClassName>, StoreError> {
        let cache = self.cache.read();
        let class = |row: &InodeRow| match &row.body {
            crate::rows::Body::Regular { layout, .. } => cache.routing.classes.tier_of(layout.table).class,
            _ => row.policy.class,
        };
        Ok(InodeRow::inspect(&self.store, inode.original(), class)?.flatten())
    }

    /// All of them. [`Self::volume_page`] suits any number.
    pub fn volumes(&self) -> Result<Vec<VolumeInfo>, StoreError> {
        let (mut volumes, all) = (
            Vec::new(),
            (keys::volume(VolumeId(0)), keys::volume(VolumeId(u32::MAX))),
        );
        let mut ids = Vec::new();
        store::for_each_row(&self.store, all, PAGE_ROWS, |(key, _)| {
            ids.extend(keys::volume_of(&key));
            Ok(())
        })?;
        for id in ids {
            volumes.extend(self.volume(id)?);
        }
        Ok(volumes)
    }

    /// `None`: it is removed, or its directory is in the trash.
    pub fn volume(&self, id: VolumeId) -> Result<Option<VolumeInfo>, StoreError> {
        let (row, usage, records_opens) = {
            let _cache = self.cache.read();
            let Some(row) = existing(&self.store, id)? else {
                return Ok(None);
            };
            (row, usage(&self.store, id)?, recorded(&self.store)?.contains(&id))
        };
        Ok(Some(VolumeInfo {
            id,
            root: row.root,
            path: self.path_of(row.root)?,
            limits: row.limits,
            usage,
            records_opens,
        }))
    }

    /// The first accounts after `after` that have limits or files in the volume.
    pub fn quotas(&self, volume: VolumeId, after: Option<Account>) -> Result<Vec<(Account, Quota)>, StoreError> {
        let _cache = self.cache.read();
        let (first, to) = keys::quotas(volume);
        let from = after.map_or(first, |after| [keys::quota(volume, after), vec![0]].concat());
        let decode = |(key, value): (Vec<u8>, Vec<u8>)| {
            let account = keys::account_of(&key).ok_or_else(|| StoreError::Broken("a quota's key is short".into()))?;
            Ok((account, store::decode(&key, &value)?))
        };
        self.store
            .scan(&from, &to, QUOTAS_TOGETHER)?
            .into_iter()
            .map(decode)
            .collect()
    }

    /// They change only together with [`Self::sessions_version`], or when a volume ends.
    pub fn notices(&self) -> Result<Notices, StoreError> {
        let _cache = self.cache.read();
        let mut revoked = super::revoked::read(&self.store)?;
        revoked.retain(|name, _| matches!(name.role, Role::Storage | Role::Keys));
        let recorded = recorded(&self.store)?;
        let key_servers = super::key_servers::moved(&self.store)?;
        Ok(Notices {
            recorded,
            revoked,
            key_servers,
        })
    }

    /// `None`: there is no such inode.
    pub fn volume_of(&self, inode: InodeId) -> Result<Option<VolumeId>, StoreError> {
        Ok(self.row_of(inode)?.map(|row| row.volume))
    }

    /// Whether an inode that this change makes in the directory would exceed a limit now.
    pub fn has_no_inode_left(
        &self,
        directory: InodeId,
        (change, visitor): (&ChangeRequest, Option<TokenId>),
    ) -> Result<bool, StoreError> {
        const SET_GID: u32 = 0o2000;
        let cache = self.cache.read();
        if cache.counters.next_volume == VolumeId::FIRST {
            return Ok(false);
        }
        let Some(row) = InodeRow::get(&self.store, directory)?.filter(|row| row.volume != VolumeId::DEFAULT) else {
            return Ok(false);
        };
        let session = change.session;
        let caller = match super::users::user_of(&self.store, &cache.counters, Sender { session, visitor }) {
            Ok(Some((_, actor))) => actor.caller(change.caller),
            _ => change.caller,
        };
        let (uid, gid) = (caller.uid, if row.mode & SET_GID == 0 { caller.gid } else { row.gid });
        for account in (Owner { uid, gid }).accounts().map(Some).into_iter().chain([None]) {
            let Quota { limits, usage } = quota(&self.store, row.volume, account)?;
            if limits.inodes.is_some_and(|limit| usage.inodes >= limit) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
