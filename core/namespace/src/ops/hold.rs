//! Grants holds on inodes that exist already, and takes single ones back.

use dfs_common::wire::hold::HELD_TOGETHER;
use dfs_common::wire::namespace::{Attributes, NamespaceChange};
use dfs_common::{Hold, HoldEpoch, InodeId};

use crate::obstacle::OpResult;
use crate::rows::{Body, InodeRow};
use crate::store::{Overlay, Rows, StoreError, keys};
use crate::transaction::{Transaction, is_valid};

/// Lets a session hold a directory and files in it. Returns their attributes, without those that it
/// cannot hold, and nothing at all without the directory.
pub(crate) fn hold_existing<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    hold: Hold,
    directory: InodeId,
    files: &[InodeId],
) -> Result<Vec<Attributes>, StoreError> {
    let mut held = Vec::new();
    if !is_valid(rows, hold)? {
        return Ok(held);
    }
    for &inode in std::iter::once(&directory).chain(files) {
        let row = InodeRow::get(rows, inode)?;
        // Another name of a file may be in a directory that is not held.
        let is_fit = |row: &InodeRow| match row.body {
            Body::Directory { entries, .. } => inode == directory || entries == 0,
            _ => inode != directory && row.nlink == 1,
        };
        match row.filter(is_fit) {
            Some(mut row) if may_hold(rows, hold, &row)? => {
                row.hold = Some(hold);
                held.push(row.attributes(inode));
                rows.put(keys::inode(inode), row.encode()?);
            }
            _ if inode == directory => break,
            _ => {}
        }
    }
    Ok(held)
}

/// A holder knows everything about an inode from its attributes: the length of a file, and that
/// there are no extended attributes.
fn may_hold<S: Rows + ?Sized>(rows: &Overlay<'_, S>, hold: Hold, row: &InodeRow) -> Result<bool, StoreError> {
    let is_free = match row.hold {
        Some(other) if other.session != hold.session => !is_valid(rows, other)?,
        _ => true,
    };
    Ok(is_free && row.nlink > 0 && row.xattr_bytes == 0 && !row.is_growing())
}

/// A growing file stays held: without its hold, nobody would know that its length is uncertain.
pub(super) fn return_holds<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    epoch: HoldEpoch,
    inodes: &[InodeId],
) -> OpResult<NamespaceChange> {
    let hold = Some(Hold {
        session: tx.session(),
        epoch,
    });
    for &inode in inodes.iter().take(HELD_TOGETHER) {
        if let Some(mut row) = InodeRow::get(tx.rows, inode)?.filter(|row| row.hold == hold && !row.is_growing()) {
            row.hold = None;
            tx.put_inode(inode, &row)?;
        }
    }
    Ok(NamespaceChange::Done)
}
