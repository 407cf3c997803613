//! Removes names: `unlink` those of anything but a directory, `rmdir` that of an empty directory.

use dfs_common::inode_rules::check_unlink;
use dfs_common::wire::namespace::NamespaceChange;
use dfs_common::{ErrorCode, InodeId, ValidName};

use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, InodeRow};
use crate::store::Rows;
use crate::transaction::{LastName, Transaction};

pub(crate) fn unlink<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
) -> OpResult<NamespaceChange> {
    let mut directory = tx.directory(parent)?;
    let found = tx.entry(parent, name)?;
    let row = tx.inode(found.entry.inode)?;
    check_unlink(row.kind())?;
    tx.remove_entry(parent, found.slot);
    tx.count_entries(&mut directory, -1)?;
    tx.put_inode(parent, &directory)?;
    let last = LastName {
        directory: parent,
        name,
        keep: directory.policy.trash,
    };
    let nlink = tx.drop_link(last, found.entry.inode, row)?;
    Ok(NamespaceChange::Removed {
        inode: found.entry.inode,
        nlink,
    })
}

pub(crate) fn rmdir<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    parent: InodeId,
    name: &ValidName,
) -> OpResult<NamespaceChange> {
    let mut directory = tx.directory(parent)?;
    let found = tx.entry(parent, name)?;
    let row = tx.inode(found.entry.inode)?;
    check_empty(found.entry.inode, &row)?;
    tx.remove_entry(parent, found.slot);
    tx.count_entries(&mut directory, -1)?;
    directory.nlink -= 1;
    tx.put_inode(parent, &directory)?;
    let last = LastName {
        directory: parent,
        name,
        keep: directory.policy.trash,
    };
    tx.drop_link(last, found.entry.inode, row)?;
    Ok(NamespaceChange::Removed {
        inode: found.entry.inode,
        nlink: 0,
    })
}

/// `ENOTDIR` if the inode is not a directory, `ENOTEMPTY` if it has entries.
pub(crate) fn check_empty(inode: InodeId, row: &InodeRow) -> OpResult<()> {
    match row.body {
        Body::Directory { entries: 0, .. } => Ok(()),
        Body::Directory { entries, .. } => Err(Refusal::NotEmpty { inode, entries }.into()),
        _ => Err(ErrorCode::NotDirectory.into()),
    }
}
