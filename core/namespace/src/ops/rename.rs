//! Rename. The checks are in the kernel's order (`do_renameat2`, then `vfs_rename`), so that errno
//! is the same as on a local file system even if several errors apply.

use dfs_common::inode_rules::{check_rename_target, check_replacement};
use dfs_common::wire::namespace::{FileKind, NamespaceChange, RenameMode};
use dfs_common::{ErrorCode, InodeId, Place};
use rustc_hash::FxHashSet;

use super::create::{Node, mknod};
use super::link::check_room;
use super::unlink::check_empty;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, InodeRow};
use crate::store::keys::Slot;
use crate::store::{Rows, StoreError};
use crate::transaction::{LastName, SlotEntry, Transaction};
use crate::volumes;

/// How many levels a rename of a directory climbs from each of its two places. Without a limit, one
/// deep tree could hold up every other command.
pub(crate) const DEPTH_MAX: usize = 1_024;

const WHITEOUT: Node<'_> = Node {
    kind: FileKind::CharDevice,
    rdev: 0,
    key: None,
};

pub(crate) fn rename<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    from: Place<'_>,
    to: Place<'_>,
    mode: RenameMode,
) -> OpResult<NamespaceChange> {
    volumes::same(&tx.directory(from.0)?, &tx.directory(to.0)?)?;
    let source = tx.entry(from.0, from.1)?;
    let target = tx.find(to.0, to.1)?;
    check_rename_target(mode, target.as_ref())?;
    let moved = tx.inode(source.entry.inode)?;
    // A rename within one directory cannot move a directory into itself.
    if moved.is_directory() && from.0 != to.0 && is_within(tx, to.0, (from.0, source.entry.inode))? {
        return Err(Refusal::IntoItself.into());
    }
    let Some(target) = target else {
        return move_away(tx, from, (source, moved), to, None, mode);
    };
    let replaced = tx.inode(target.entry.inode)?;
    if replaced.is_directory() && from.0 != to.0 && is_within(tx, from.0, (to.0, target.entry.inode))? {
        let code = if mode == RenameMode::Exchange {
            ErrorCode::InvalidArgument
        } else {
            ErrorCode::NotEmpty
        };
        return Err(code.into());
    }
    if source.entry.inode == target.entry.inode {
        // Two names of one inode: POSIX requires that nothing happens and both stay.
        return Ok(NamespaceChange::Renamed { replaced: None });
    }
    if mode == RenameMode::Exchange {
        return exchange(tx, (from, source, moved), (to, target, replaced));
    }
    check_replacement(moved.kind(), replaced.kind())?;
    if replaced.is_directory() {
        check_empty(target.entry.inode, &replaced)?;
    }
    move_away(tx, from, (source, moved), to, Some((target, replaced)), mode)
}

/// Moves a name, and leaves a whiteout in its place if the mode requires that.
fn move_away<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    from: Place<'_>,
    (source, moved): (SlotEntry, InodeRow),
    to: Place<'_>,
    replaced: Option<(SlotEntry, InodeRow)>,
    mode: RenameMode,
) -> OpResult<NamespaceChange> {
    let renamed = move_over(tx, (from.0, source, moved), to, replaced)?;
    if mode.leaves_whiteout() {
        mknod(tx, from.0, from.1, 0.into(), WHITEOUT)?;
    }
    Ok(renamed)
}

/// Moves a name, and replaces the target if there is one.
fn move_over<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, source, mut moved): (InodeId, SlotEntry, InodeRow),
    (new_parent, new_name): Place<'_>,
    replaced: Option<(SlotEntry, InodeRow)>,
) -> OpResult<NamespaceChange> {
    let inode = source.entry.inode;
    let moves_directory = moved.is_directory();
    let replaces_directory = replaced.as_ref().is_some_and(|(_, row)| row.is_directory());
    if moves_directory && parent != new_parent && !replaces_directory {
        check_room(tx, new_parent, &tx.directory(new_parent)?)?;
    }
    // Remove the old entry first: within one directory, its slot may be the best one for the new
    // name.
    tx.remove_entry(parent, source.slot);
    let mut old_directory = tx.directory(parent)?;
    tx.count_entries(&mut old_directory, -1)?;
    old_directory.nlink -= u32::from(moves_directory);
    tx.put_inode(parent, &old_directory)?;

    let slot = match &replaced {
        Some((target, _)) => target.slot,
        None => tx.vacancy(new_parent, new_name)?,
    };
    let mut new_directory = tx.directory(new_parent)?;
    tx.count_entries(&mut new_directory, i64::from(replaced.is_none()))?;
    new_directory.nlink += u32::from(moves_directory);
    new_directory.nlink -= u32::from(replaces_directory);
    tx.put_inode(new_parent, &new_directory)?;
    tx.put_entry(new_parent, slot, (inode, moved.kind()), new_name)?;

    record_move(tx, inode, &mut moved, parent, (new_parent, slot))?;
    let last = LastName {
        directory: new_parent,
        name: new_name,
        keep: new_directory.policy.trash,
    };
    let replaced = match replaced {
        Some((target, row)) => Some((target.entry.inode, tx.drop_link(last, target.entry.inode, row)?)),
        None => None,
    };
    Ok(NamespaceChange::Renamed { replaced })
}

/// Exchanges two names.
fn exchange<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (from, source, mut one): (Place<'_>, SlotEntry, InodeRow),
    (to, target, mut other): (Place<'_>, SlotEntry, InodeRow),
) -> OpResult<NamespaceChange> {
    let (goes, comes) = (u32::from(one.is_directory()), u32::from(other.is_directory()));
    if from.0 != to.0 && goes > comes {
        check_room(tx, to.0, &tx.directory(to.0)?)?;
    }
    if from.0 != to.0 && comes > goes {
        check_room(tx, from.0, &tx.directory(from.0)?)?;
    }
    let mut directory = tx.directory(from.0)?;
    tx.count_entries(&mut directory, 0)?;
    directory.nlink = directory.nlink + comes - goes;
    tx.put_inode(from.0, &directory)?;
    // Read again, since it may be the same directory.
    let mut directory = tx.directory(to.0)?;
    tx.count_entries(&mut directory, 0)?;
    directory.nlink = directory.nlink + goes - comes;
    tx.put_inode(to.0, &directory)?;

    tx.put_entry(from.0, source.slot, (target.entry.inode, other.kind()), from.1)?;
    tx.put_entry(to.0, target.slot, (source.entry.inode, one.kind()), to.1)?;
    record_move(tx, source.entry.inode, &mut one, from.0, (to.0, target.slot))?;
    record_move(tx, target.entry.inode, &mut other, to.0, (from.0, source.slot))?;
    Ok(NamespaceChange::Renamed { replaced: None })
}

/// Updates the ctime of a moved inode, and where it is.
fn record_move<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
    from: InodeId,
    (directory, slot): (InodeId, Slot),
) -> OpResult<()> {
    row.touch_ctime(tx.now());
    if let Body::Directory { parent, place, .. } = &mut row.body {
        (*parent, *place) = (directory, slot.0);
    }
    tx.move_home(row, from, (directory, slot))?;
    tx.put_inode(inode, row)
}

/// Whether `place` is `moved` or below it, where `moved` is a directory in `home`.
///
/// Climbs from `place` and from `home` in turn until their paths meet. Above that point both paths
/// are the same, and `moved` is not on them, since it is directly below `home`. So the cost depends
/// on the distance between the two places, not on their depth.
fn is_within<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    place: InodeId,
    (home, moved): (InodeId, InodeId),
) -> OpResult<bool> {
    let (mut from_place, mut from_home) = (Climb::new(place), Climb::new(home));
    for _ in 0..=DEPTH_MAX {
        if from_place.at == moved {
            return Ok(true);
        }
        if from_place.at == InodeId::ROOT || from_home.has_passed(from_place.at) {
            return Ok(false);
        }
        from_place.step(tx)?;
        if from_place.has_passed(from_home.at) {
            return Ok(false);
        }
        from_home.step(tx)?;
    }
    Err(Refusal::TooFarApart {
        home,
        place,
        levels: DEPTH_MAX,
    }
    .into())
}

/// A climb up the tree.
struct Climb {
    at: InodeId,
    passed: FxHashSet<InodeId>,
}

impl Climb {
    fn new(at: InodeId) -> Self {
        Self {
            at,
            passed: FxHashSet::default(),
        }
    }

    fn has_passed(&self, directory: InodeId) -> bool {
        self.passed.contains(&directory)
    }

    /// Moves up to the parent. At the root it stays there. Holds do not matter, because a mount
    /// never moves a directory to another parent by itself.
    fn step<S: Rows + ?Sized>(&mut self, tx: &mut Transaction<'_, '_, S>) -> OpResult<()> {
        let at = self.at;
        self.passed.insert(at);
        self.at = tx
            .rows
            .parent(at, |rows| match InodeRow::get(rows, at)?.map(|row| row.body) {
                Some(Body::Directory { parent, .. }) => Ok(parent),
                _ => Err(StoreError::Broken(format!(
                    "inode {at} has entries, but is not a directory"
                ))),
            })?;
        Ok(())
    }
}
