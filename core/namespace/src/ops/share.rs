//! Appends bytes of a base to a file.

use dfs_common::InodeId;
use dfs_common::clone::{Holes, Layer, Layers};
use dfs_common::inode_rules::drops_privileges;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::clones::Share;
use dfs_common::wire::namespace::NamespaceChange;

use super::create::KEY_MAX_BYTES;
use super::length::{clear_privileges, note_holes, stale_cut, write_to};
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{BaseRow, Body, Growth};
use crate::store::{self, Rows, keys};
use crate::transaction::Transaction;

pub(crate) fn share<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    share: &Share,
) -> OpResult<NamespaceChange> {
    let (mut row, range) = (tx.inode(inode)?, &share.range);
    let Body::Regular {
        length_bytes,
        cut,
        backing,
        ..
    } = &mut row.body
    else {
        return Err(Refusal::NotRegular(inode).into());
    };
    if share.cut != *cut || cut.is_cutting() {
        return Err(stale_cut(inode, *length_bytes, *cut));
    }
    let refused = |why| Refusal::NotShared(inode, why);
    // A cold base is shared only below a base that has the key to it.
    if share.base.is_cold() {
        return Err(refused("its base is gone").into());
    }
    let BaseRow { layer, below, .. } =
        store::get(tx.rows, &keys::base(share.base))?.ok_or(refused("its base is gone"))?;
    // These rows are also the proof that the source was open to whoever has asked for them.
    for base in below.bases().chain([share.base]) {
        tx.rows
            .get(&keys::clone(base, inode))?
            .ok_or(refused("its base is gone"))?;
    }
    // A block of the file's own would hide the base.
    let is_appended = range.start >= *length_bytes && range.start.is_multiple_of(BLOCK_SIZE_BYTES as u64);
    if !is_appended || range.is_empty() || range.end > layer.length_bytes {
        return Err(refused("the range is not beyond its end, or not within the source").into());
    }
    if share.key.bytes.len() > KEY_MAX_BYTES {
        return Err(Refusal::KeyTooLong.into());
    }
    let mut ranges = match backing.layers.top() {
        Some(top) if top.base != share.base => return Err(refused("it is a clone of other data").into()),
        top => top.map_or_default(|top| top.ranges.clone()),
    };
    ranges.insert(range.clone());
    let has_holes = range.start > *length_bytes || layer.holes == Holes::Possible;
    let top = Layer {
        key: share.key.clone(),
        ranges,
        ..layer
    };
    backing.layers = Layers(std::iter::once(top).chain(below.0).collect());
    if backing.layers.has_too_many_ranges() {
        return Err(Refusal::Fragmented(inode).into());
    }
    if has_holes {
        note_holes(&mut row, Holes::Possible);
    }
    write_to(tx, inode, &mut row, Some(share.mtime), |_| range.end)?;
    if drops_privileges(tx.caller()) {
        clear_privileges(tx, inode, &mut row)?;
    }
    row.growth = Growth::Reported;
    tx.put_changed(inode, &row)
}
