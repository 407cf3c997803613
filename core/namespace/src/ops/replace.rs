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
use crate::transaction::Transaction;

/// `from` is the name of `inode`, if it has one. `old` is the regular file at `to`.
pub(crate) fn replace<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, from): (InodeId, Option<Place<'_>>),
    (to, old): (Place<'_>, Option<(InodeId, &InodeRow)>),
    mode: NewMode,
) -> OpResult<NamespaceChange> {
    let (mut row, directory) = (tx.inode(inode)?, tx.directory(to.0)?);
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
        trash::keep_access_list(tx, &mut row, (old, inode))?;
        if before.xattr_bytes > 0 {
            trash::copy_xattrs(tx, old, inode)?;
        }
        row.xattr_bytes = before.xattr_bytes;
        xattr::delete(tx, inode, &mut row, CAPABILITY)?;
        xattr::revoke_grants(tx, inode, &mut row)?;
    } else {
        (row.policy, row.guard) = (directory.policy, directory.guard);
        row.gid = new_gid((directory.mode, directory.gid), tx.caller());
        acl::inherit(tx, (to.0, &directory), (inode, &mut row), mode)?;
        tx.route.settle(&mut row, &directory, mode);
    }
    row.mode &= MODE_BITS & !SET_ID;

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
