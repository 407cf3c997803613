//! The trash. What is removed from a directory whose policy has a time for the trash keeps its
//! inode, and a row of the trash instead of its last name.
//!
//! Invariant: an inode is in the trash, or an orphan, or has a name.

use dfs_common::clone::Layers;
use dfs_common::trash::TrashId;
use dfs_common::wire::namespace::{NamespaceChange, WrappedKey};
use dfs_common::{InodeId, Timestamp, ValidName, VolumeId};

use super::create::check_key;
use super::link::check_room;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, CloneRow, Counters, InodeRow, OrphanRow, XattrRow};
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::{Transaction, forget_inode, get_inode};
use crate::volumes::{self, VolumeRow};

/// Gives a file in the trash a name again. Anything else comes back as a new inode, since kernels
/// that knew the old one consider it removed. A directory is empty then, and stays in the trash
/// too, so that its entries can follow, also after an interruption.
pub(crate) fn restore<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    id: TrashId,
    parent: InodeId,
    name: &ValidName,
    rewrapped: Option<&(VolumeId, WrappedKey)>,
) -> OpResult<NamespaceChange> {
    // What a user of the cluster may restore is checked with all other changes.
    if tx.caller().uid != 0 && tx.context.user.is_none() {
        return Err(Refusal::OnlyRootRestores.into());
    }
    let mut directory = tx.directory(parent)?;
    let slot = tx.vacancy(parent, name)?;
    let gone = || Refusal::NotInTrash(id.inode);
    if tx.rows.get(&keys::trash(id))?.is_none() {
        return Err(gone().into());
    }
    let found = InodeRow::get(tx.rows, id.inode)?;
    let mut row = found.ok_or_else(gone)?;
    // The directory of a volume brings the volume back, unless it would be nested.
    let returning =
        volumes::get(tx.rows, row.volume)?.filter(|it| it.root == id.inode && directory.volume == VolumeId::DEFAULT);
    if returning.is_none() {
        if volumes::existing(tx.rows, row.volume)?.is_none() {
            // Its volume is gone.
            row.volume = directory.volume;
        }
        volumes::same(&row, &directory)?;
    }
    let mut inode = id.inode;
    if matches!(row.body, Body::Regular { .. }) {
        // Its length may have to be found first.
        row = get_inode(tx.rows, tx.session(), inode)?.ok_or_else(gone)?;
        tx.counters.inodes += 1;
        crate::removed::release(tx.rows, &row)?;
        if row.volume != directory.volume
            && let Body::Regular { key, .. } = &mut row.body
        {
            let (bound_to, wrapped) = rewrapped.ok_or(Refusal::KeyOfOtherVolume(directory.volume))?;
            check_key(tx.rows, wrapped, *bound_to, directory.volume)?;
            key.clone_from(wrapped);
            row.volume = directory.volume;
        }
        move_claims(tx, inode, &row)?;
    } else {
        inode = tx.new_inode()?.0;
        copy_xattrs(tx, id.inode, inode)?;
    }
    if let Some(volume) = returning {
        let volume = VolumeRow { root: inode, ..volume };
        tx.rows.put(keys::volume(row.volume), store::encode(&volume)?);
    }
    row.nlink = 1;
    if let Body::Directory {
        parent: above, place, ..
    } = &mut row.body
    {
        (*above, *place) = (parent, slot.0);
        row.nlink = 2;
        check_room(tx, parent, &directory)?;
        directory.nlink += 1;
    } else {
        let last = row.home.directories().next().unwrap_or(parent);
        tx.move_home(&mut row, last, (parent, slot))?;
        tx.rows.delete(keys::trash(id));
        if inode != id.inode {
            keep_access_list(tx, &mut row, (id.inode, inode))?;
            forget_inode(tx.rows, id.inode)?;
        }
    }
    row.hold = None;
    row.touch_ctime(tx.now());
    tx.count_entries(&mut directory, 1)?;
    tx.put_inode(parent, &directory)?;
    tx.put_entry(parent, slot, (inode, row.kind()), name)?;
    tx.put_changed(inode, &row)
}

/// Gives the new inode a copy of the old one's own access list, which may be removed with the old
/// inode.
pub(super) fn keep_access_list<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    row: &mut InodeRow,
    (from, to): (InodeId, InodeId),
) -> OpResult<()> {
    if row.guard == Some(from)
        && let Some(list) = tx.rows.get(&keys::access(from))?
    {
        tx.rows.put(keys::access(to), list);
        row.guard = Some(to);
    }
    Ok(())
}

pub(super) fn copy_xattrs<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    from: InodeId,
    to: InodeId,
) -> OpResult<()> {
    let (first, end) = keys::xattrs(from);
    // The limit on the size of an inode's attributes also bounds their number.
    for (key, value) in tx.rows.scan(&first, &end, usize::MAX)? {
        let row: XattrRow = store::decode(&key, &value)?;
        let hash = tx.hasher.hash(to, &row.name);
        tx.rows.put(keys::xattr(to, &hash), value);
    }
    Ok(())
}

/// Removes an entry of the trash for good.
pub(crate) fn empty<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    id: TrashId,
    now: Timestamp,
) -> Result<(), StoreError> {
    rows.delete(keys::trash(id));
    let row = InodeRow::get(rows, id.inode)?;
    if row.is_some_and(|row| matches!(row.body, Body::Regular { .. })) {
        let orphan = OrphanRow {
            unlinked_at: now,
            linkable: false,
        };
        rows.put(keys::orphan(id.inode), store::encode(&orphan)?);
        counters.orphans += 1;
    } else {
        forget_inode(rows, id.inode)?;
    }
    Ok(())
}

/// A claim names the volume whose snapshots may show its base, and a restore can change the volume.
fn move_claims<S: Rows + ?Sized>(tx: &mut Transaction<'_, '_, S>, inode: InodeId, row: &InodeRow) -> OpResult<()> {
    let claim = CloneRow {
        volume: row.volume,
        since: tx.now(),
    };
    for base in row.layers().into_iter().flat_map(Layers::bases) {
        tx.rows.put(keys::clone(base, inode), store::encode(&claim)?);
    }
    Ok(())
}
