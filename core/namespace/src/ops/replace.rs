//! Gives a name the content of another file. The file takes the place of the one that was there, so
//! whoever has the old one open keeps reading it whole.

use dfs_common::inode_rules::{MODE_BITS, new_gid};
use dfs_common::wire::namespace::{NamespaceChange, NewMode, RenameMode};
use dfs_common::{InodeId, Place};

use super::{acl, link, rename, trash, unlink, xattr};
use crate::access::SET_ID;
use crate::acl::CAPABILITY;
use crate::obstacle::OpResult;
use crate::rows::InodeRow;
use crate::store::{Rows, keys};
use crate::transaction::{LastName, Transaction};

/// `from` is the name of `inode`, if it has one. `old` is the regular file at `to`.
pub(crate) fn replace<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, from): (InodeId, Option<Place<'_>>),
    (to, old): (Place<'_>, Option<(InodeId, &InodeRow)>),
    mode: NewMode,
) -> OpResult<NamespaceChange> {
    let (mut row, directory) = (tx.inode(inode)?, tx.directory(to.0)?);
    inherit(tx, (inode, &mut row), (to.0, &directory), old, mode)?;
    tx.put_inode(inode, &row)?;
    if let Some(from) = from {
        rename::rename(tx, from, to, RenameMode::Replace)?;
    } else {
        if old.is_some() {
            unlink::unlink(tx, to.0, to.1)?;
        }
        link::link(tx, inode, to.0, to.1)?;
    }
    Ok(tx.inode(inode)?.existing_entry(inode))
}

/// The same for a new file whose row is not stored yet. Each row is written once.
pub(crate) fn install<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, mut row): (InodeId, InodeRow),
    ((parent, name), old): (Place<'_>, Option<(InodeId, &InodeRow)>),
    mode: NewMode,
) -> OpResult<NamespaceChange> {
    let mut directory = tx.directory(parent)?;
    inherit(tx, (inode, &mut row), (parent, &directory), old, mode)?;
    let slot = if let Some((old, before)) = old {
        let last = LastName {
            directory: parent,
            name,
            keep: directory.policy.trash,
        };
        tx.count_entries(&mut directory, -1)?;
        tx.drop_link(last, old, before.clone())?;
        tx.entry(parent, name)?.slot
    } else {
        tx.vacancy(parent, name)?
    };
    row.home = tx.home(parent, slot);
    row.touch_ctime(tx.now());
    tx.count_entries(&mut directory, 1)?;
    tx.put_inode(parent, &directory)?;
    tx.put_entry(parent, slot, (inode, row.kind()), name)?;
    tx.put_changed(inode, &row)
}

/// Gives a file the owner, permissions and attributes of `old`, or else those of a new file.
fn inherit<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, row): (InodeId, &mut InodeRow),
    (parent, directory): (InodeId, &InodeRow),
    old: Option<(InodeId, &InodeRow)>,
    mode: NewMode,
) -> OpResult<()> {
    // What it has inherited where it was made does not count here.
    if std::mem::take(&mut row.xattr_bytes) > 0 {
        let (first, end) = keys::xattrs(inode);
        for (key, _) in tx.rows.scan(&first, &end, usize::MAX)? {
            tx.rows.delete(key);
        }
    }

    if let Some((old, before)) = old {
        (row.uid, row.gid, row.mode) = (before.uid, before.gid, before.mode);
        (row.policy, row.guard, row.crtime) = (before.policy, before.guard, before.crtime);
        trash::keep_access_list(tx, row, (old, inode))?;
        if before.xattr_bytes > 0 {
            trash::copy_xattrs(tx, old, inode)?;
        }
        row.xattr_bytes = before.xattr_bytes;
        xattr::delete(tx, inode, row, CAPABILITY)?;
        xattr::revoke_grants(tx, inode, row)?;
    } else {
        (row.policy, row.guard) = (directory.policy.for_new(row.kind()), directory.guard);
        row.gid = new_gid((directory.mode, directory.gid), tx.caller());
        acl::inherit(tx, (parent, directory), (inode, row), mode)?;
        tx.route.settle(row, directory, mode);
    }
    row.mode &= MODE_BITS & !SET_ID;

    Ok(())
}
