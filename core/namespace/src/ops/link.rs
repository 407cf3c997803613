//! Gives an inode another name.

use dfs_common::inode_rules::{LinkRefusal, check_link, has_room_for_link};
use dfs_common::wire::namespace::NamespaceChange;
use dfs_common::{ErrorCode, InodeId, ValidName};

use crate::home::Home;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::rows::{InodeRow, OrphanRow};
use crate::store::{self, Rows, keys};
use crate::transaction::{Transaction, get_inode};
use crate::{removed, volumes};

/// Room for a home directory or a bucket of each user. Protocol 36 has the limit of a file's names.
pub(crate) const DIRECTORY_LINKS_MAX: u32 = 1_000_000_002;

/// The checks are in the kernel's order: first the name, then the inode.
pub(crate) fn link<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    parent: InodeId,
    name: &ValidName,
) -> OpResult<NamespaceChange> {
    let mut directory = tx.directory(parent)?;
    let slot = tx.vacancy(parent, name)?;
    let gone = || Refusal::Nameless(inode);
    let mut row = get_inode(tx.rows, tx.session(), inode)?.ok_or_else(gone)?;
    volumes::same(&row, &directory)?;
    if row.nlink == 0 {
        // A file that lost its last name cannot get another, since its chunks may be about to be
        // purged. A file that never had a name is open in the process that names it, so its chunks
        // exist.
        let orphan: Option<OrphanRow> = store::get(tx.rows, &keys::orphan(inode))?;
        orphan.filter(|orphan| orphan.linkable).ok_or_else(gone)?;
        tx.rows.delete(keys::orphan(inode));
        removed::release(tx.rows, &row)?;
        tx.counters.orphans -= 1;
        tx.counters.inodes += 1;
    }
    match check_link((row.kind(), row.nlink), (row.mode, row.uid), tx.caller()) {
        Ok(()) => {}
        Err(LinkRefusal::Directory) => return Err(ErrorCode::NotPermitted.into()),
        Err(LinkRefusal::Privileged) => return Err(Refusal::PrivilegesOfOther(inode).into()),
        Err(LinkRefusal::TooManyNames) => return Err(Refusal::TooManyNames(inode).into()),
    }
    if row.nlink == 0 {
        row.home = tx.home(parent, slot);
    } else if has_protocol_37(tx.rows)? {
        row.home.add_name(parent);
    } else {
        row.home = Home::Unknown;
    }
    row.nlink += 1;
    row.touch_ctime(tx.now());
    tx.count_entries(&mut directory, 1)?;
    tx.put_inode(parent, &directory)?;
    tx.put_entry(parent, slot, (inode, row.kind()), name)?;
    tx.put_changed(inode, &row)
}

/// Checks that a directory may get another subdirectory, whose `..` is a link to it.
pub(super) fn check_room<S: Rows + ?Sized>(
    tx: &Transaction<'_, '_, S>,
    inode: InodeId,
    directory: &InodeRow,
) -> OpResult<()> {
    if has_room_for_link(directory.nlink) || (directory.nlink < DIRECTORY_LINKS_MAX && has_protocol_37(tx.rows)?) {
        return Ok(());
    }
    Err(Refusal::FullDirectory(inode, directory.nlink - 2).into())
}
