//! Sets the access list that governs an inode.

use dfs_common::InodeId;
use dfs_common::wire::namespace::{NamespaceChange, SetAccess};

use crate::obstacle::{OpError, OpResult};
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::store::{self, Rows, keys};
use crate::transaction::Transaction;

/// New inodes inherit the list of their directory, and a changed list counts at once for all that
/// inherited it. Inodes that are older than the first list of their directory do not inherit it by
/// themselves: the caller must set it for each.
pub(crate) fn set<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    access: &SetAccess,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    // The kernel only asks for write permission. Users have been checked in `access::changes`, but
    // those of a mapped host only together.
    let is_stranger = match tx.context.user {
        None => tx.caller().uid != 0 && tx.caller().uid != row.uid,
        Some(actor) => actor.is_neighbour(tx.caller(), row.uid),
    };
    if is_stranger {
        return Err(Refusal::AccessOfOther(inode).into());
    }
    let known = tx.rows.get(&keys::access(inode))?;
    let (guard, list) = match access {
        SetAccess::Own(list) => {
            list.check().map_err(OpError::Answer)?;
            (Some(inode), Some(store::encode(list)?))
        }
        // Nothing is above the root.
        SetAccess::Inherit(InodeId::ROOT) if inode == InodeId::ROOT && has_protocol_37(tx.rows)? => (None, None),
        SetAccess::Inherit(from) => (tx.directory(*from)?.guard, None),
        SetAccess::Adopt { from, before } if row.guard == *before => (tx.directory(*from)?.guard, None),
        SetAccess::Adopt { .. } => (row.guard, None),
    };
    if guard == row.guard && (list.is_none() || list == known) {
        return Ok(row.existing_entry(inode));
    }
    if let Some(list) = list {
        tx.rows.put(keys::access(inode), list);
    } else if row.guard == Some(inode) && !row.is_directory() {
        // A directory's list stays, since other inodes may have inherited it.
        tx.rows.delete(keys::access(inode));
    }
    row.guard = guard;
    row.touch_ctime(tx.now());
    tx.restricts(&row);
    tx.put_changed(inode, &row)
}
