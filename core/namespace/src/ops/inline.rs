//! Inline files: their creation within a commit, and the steps of their move to a chain.

use dfs_common::inline::{InlineContent, Placement};
use dfs_common::planted::{self, Bug};
use dfs_common::units::SEAL_SIZE_BYTES;
use dfs_common::wire::namespace::{NamespaceChange, NewData, NewKey};
use dfs_common::{ActorId, ErrorCode, InodeId, Level};

use super::create::new_regular;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::rows::{Body, InodeRow};
use crate::store::{Rows, keys};
use crate::transaction::Transaction;
use crate::volumes;

/// Makes the row of a complete file, for [`super::install`]. It is to replace `old`, or to be new
/// in `parent`.
pub(crate) fn create<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (parent, old): (InodeId, Option<&InodeRow>),
    content: &InlineContent,
    length: u64,
) -> OpResult<(InodeId, InodeRow)> {
    if length == 0 || content.block.0.len().checked_sub(SEAL_SIZE_BYTES) != Some(length as usize) {
        return Err(ErrorCode::BadMessage.into());
    }
    if content.data.origin != tx.session() {
        return Err(Refusal::DataInUse(content.data).into());
    }
    let key = NewKey {
        volume: content.volume,
        data: NewData::OfSession(content.data.number),
        wrapped: content.key.clone(),
    };
    let (inode, mut row) = new_regular(tx, parent, 0o600.into(), &key)?;
    // A command is acknowledged from two disks.
    let levels = [
        Some(row.policy.write),
        old.map(|old| old.policy.write),
        tx.context.routing.write_floor,
    ];
    if levels.contains(&Some(Level::All))
        || length > volumes::inline_limit(tx.rows, row.volume)?.into()
        || !has_protocol_37(tx.rows)?
    {
        return Err(Refusal::NotInline.into());
    }
    if let Body::Regular {
        length_bytes,
        versions,
        backing,
        ..
    } = &mut row.body
    {
        (*length_bytes, backing.placement) = (length, Placement::Inline);
        versions.bump(ActorId(tx.session().0));
    }
    tx.rows.put(keys::inline_block(inode), content.block.0.clone());
    Ok((inode, row))
}

/// The content stays the same, and so do its times and versions.
pub(super) fn place<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    placement: Placement,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    let Body::Regular { backing, .. } = &mut row.body else {
        return Err(Refusal::NotRegular(inode).into());
    };
    match (backing.placement, placement) {
        (Placement::Inline, Placement::Moving) | (Placement::Leaving | Placement::Cold, Placement::Chains) => {}
        (Placement::Inline, Placement::Chains) => return Err(Refusal::Inline(inode).into()),
        (Placement::Moving, Placement::Chains) if planted::is(Bug::MovedRowKept) => {}
        (Placement::Moving, Placement::Chains) => tx.rows.delete(keys::inline_block(inode)),
        _ => return Ok(row.existing_entry(inode)),
    }
    backing.placement = placement;
    row.change += 1;
    tx.put_changed(inode, &row)
}
