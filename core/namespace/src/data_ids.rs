//! Data ids: which are free, and which inode points to one (docs/internals/chains.md).
//!
//! Invariant: no id is given out twice. A number of the group is unique like an inode number. A
//! number of a session has an owner's row until its file is purged, and from then on the session
//! may use only higher numbers.

use dfs_common::clone::BaseId;
use dfs_common::wire::namespace::NewData;
use dfs_common::{DataId, InodeId, SnapshotId};

use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::InodeRow;
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::Transaction;

/// Gives a new file the data id that its creator asks for.
pub(crate) fn assign<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    wanted: NewData,
    inode: InodeId,
) -> OpResult<DataId> {
    let data = wanted.id(tx.session(), inode);
    if let NewData::OfSession(number) = wanted {
        let key = keys::data_owner(data);
        if number <= tx.context.purged_data || tx.rows.get(&key)?.is_some() {
            return Err(Refusal::DataInUse(data).into());
        }
        tx.rows.put(key, store::encode(&inode)?);
    }
    Ok(data)
}

/// The data id of an inode, if it is a regular file.
pub(crate) fn of_inode<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<Option<DataId>, StoreError> {
    Ok(InodeRow::inspect(rows, inode, InodeRow::data)?.flatten())
}

/// Data that is numbered like its inode needs no row that names the inode. This saves a row for
/// each file that is created in a held directory.
pub(crate) fn has_owner_row(data: DataId, inode: InodeId) -> bool {
    data != DataId::numbered(inode.0)
}

/// The inode that points to this data, if any does.
pub(crate) fn owner<R: Rows + ?Sized>(rows: &R, data: DataId) -> Result<Option<InodeId>, StoreError> {
    let inode = store::get(rows, &keys::data_owner(data))?.unwrap_or(InodeId(data.number));
    Ok((of_inode(rows, inode)? == Some(data)).then_some(inode))
}

/// Like [`owner`], but for a cold base it is a file that has a claim on it.
pub(crate) fn user<R: Rows + ?Sized>(rows: &R, data: DataId) -> Result<Option<InodeId>, StoreError> {
    if let Some(inode) = owner(rows, data)? {
        return Ok(Some(inode));
    }
    let [from, to] = [0, u64::MAX].map(|inode| keys::clone(BaseId::cold(data), InodeId(inode)));
    let claims = rows.scan(&from, &to, 1)?;
    Ok(claims.first().and_then(|(key, _)| Some(keys::clone_of(key)?.1)))
}

/// Whether the data has a base of clones, other than a cold one.
fn has_base<R: Rows + ?Sized>(rows: &R, data: DataId) -> Result<bool, StoreError> {
    let [from, to] = [1, u32::MAX].map(|id| {
        keys::base(BaseId {
            data,
            snapshot: SnapshotId(id),
        })
    });
    Ok(!rows.scan(&from, &to, 1)?.is_empty())
}

/// Remembers that the file has left this data, as long as that has a base. Shredding names a file's
/// clones and sources, and nothing else would connect them.
pub(crate) fn note_former<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    data: DataId,
    inode: InodeId,
) -> Result<(), StoreError> {
    if has_base(rows, data)? {
        rows.put(keys::former_owner(data), store::encode(&inode)?);
        rows.put(keys::former_data(inode, data), store::encode(&data)?);
    }
    Ok(())
}

pub(crate) fn forget_former<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, data: DataId) -> Result<(), StoreError> {
    if let Some(inode) = store::get(rows, &keys::former_owner(data))?
        && !has_base(rows, data)?
    {
        rows.delete(keys::former_owner(data));
        rows.delete(keys::former_data(inode, data));
    }
    Ok(())
}

/// The data ids that [`note_former`] has for this file.
pub(crate) fn former<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<Vec<DataId>, StoreError> {
    let [from, to] = [inode, inode.next()].map(|it| keys::former_data(it, DataId::numbered(0)));
    let found = rows.scan(&from, &to, usize::MAX)?;
    found.iter().map(|(key, value)| store::decode(key, value)).collect()
}
