//! Extended attributes.

use dfs_common::grants::{GRANTS_ATTRIBUTE, Grants, Mark};
use dfs_common::units::{XATTR_LIST_MAX_BYTES, XATTR_NAME_MAX_BYTES, XATTR_VALUE_MAX_BYTES};
use dfs_common::wire::namespace::{NamespaceChange, XattrMode};
use dfs_common::{ErrorCode, InodeId};

use crate::acl::{CAPABILITY, is_acl};
use crate::obstacle::{OpError, OpResult};
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::rows::{InodeRow, XattrRow};
use crate::store::{self, Rows, StoreError, keys};
use crate::transaction::Transaction;

/// Attribute namespaces that are stored. Of `system.`, only access control lists are.
const NAMESPACES: [&[u8]; 3] = [b"user.", b"trusted.", b"security."];

pub(crate) fn set<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    name: &[u8],
    value: &[u8],
    mode: XattrMode,
) -> OpResult<NamespaceChange> {
    check_name(name)?;
    if value.len() > XATTR_VALUE_MAX_BYTES {
        return Err(ErrorCode::ArgumentTooBig.into());
    }
    let mut row = tx.inode(inode)?;
    let before = get(tx, inode, &row, name)?;
    match (mode, &before) {
        (XattrMode::Create, Some(_)) => return Err(ErrorCode::Exists.into()),
        (XattrMode::Replace, None) => return Err(ErrorCode::NoAttribute.into()),
        _ => {}
    }
    put(tx, inode, &mut row, name, value)?;
    // A file's first grants take nothing away, and each public upload has some.
    if is_grants(tx, name)?
        && (row.is_directory() || before.is_some() || Grants::stored(value).marks.contains(&Mark::Private))
    {
        tx.restricts(&row);
    }
    row.touch_ctime(tx.now());
    tx.put_inode(inode, &row)?;
    Ok(NamespaceChange::Done)
}

/// The value of an attribute.
pub(super) fn get<S: Rows + ?Sized>(
    tx: &Transaction<'_, '_, S>,
    inode: InodeId,
    row: &InodeRow,
    name: &[u8],
) -> OpResult<Option<Vec<u8>>> {
    if row.xattr_bytes == 0 {
        return Ok(None);
    }
    let key = keys::xattr(inode, &tx.hasher.hash(inode, name));
    Ok(find(tx, &key, name)?.map(|found| found.value))
}

/// Stores an attribute. The caller stores the inode's row.
pub(super) fn put<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
    name: &[u8],
    value: &[u8],
) -> OpResult<()> {
    let key = keys::xattr(inode, &tx.hasher.hash(inode, name));
    let before = find(tx, &key, name)?;
    let others = (row.xattr_bytes as usize).saturating_sub(before.as_ref().map_or(0, size));
    let after = XattrRow {
        name: name.to_vec(),
        value: value.to_vec(),
    };
    let total = others + size(&after);
    if total > XATTR_LIST_MAX_BYTES {
        return Err(Refusal::AttributesTooLong { inode, total }.into());
    }
    row.xattr_bytes = total as u32;
    tx.rows.put(key, store::encode(&after)?);
    Ok(())
}

pub(crate) fn remove<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    name: &[u8],
) -> OpResult<NamespaceChange> {
    check_name(name)?;
    let mut row = tx.inode(inode)?;
    if !delete(tx, inode, &mut row, name)? {
        // On other Linux file systems, too, removing a list that is not there succeeds.
        return if is_acl(name) {
            Ok(NamespaceChange::Done)
        } else {
            Err(ErrorCode::NoAttribute.into())
        };
    }
    if is_grants(tx, name)? {
        tx.restricts(&row);
    }
    row.touch_ctime(tx.now());
    tx.put_inode(inode, &row)?;
    Ok(NamespaceChange::Done)
}

/// Removes an attribute, and returns whether there was one. The caller stores the inode's row.
pub(super) fn delete<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
    name: &[u8],
) -> OpResult<bool> {
    if row.xattr_bytes == 0 {
        return Ok(false);
    }
    let key = keys::xattr(inode, &tx.hasher.hash(inode, name));
    let Some(before) = find(tx, &key, name)? else {
        return Ok(false);
    };
    row.xattr_bytes = (row.xattr_bytes as usize).saturating_sub(size(&before)) as u32;
    tx.rows.delete(key);
    Ok(true)
}

/// Removes the capabilities of a program, because somebody without privileges writes to it.
pub(crate) fn drop_capability<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
) -> OpResult<()> {
    delete(tx, inode, row, CAPABILITY).map(|_| ())
}

/// Bytes of an attribute that count towards the limit.
fn size(row: &XattrRow) -> usize {
    row.name.len() + row.value.len()
}

fn find<S: Rows + ?Sized>(tx: &Transaction<'_, '_, S>, key: &[u8], name: &[u8]) -> OpResult<Option<XattrRow>> {
    let found: Option<XattrRow> = store::get(tx.rows, key)?;
    match found {
        Some(row) if row.name != name => Err(OpError::Store(StoreError::Broken(
            "two attribute names with one 128-bit hash".into(),
        ))),
        found => Ok(found),
    }
}

fn check_name(name: &[u8]) -> OpResult<()> {
    if name.is_empty() || name.len() > XATTR_NAME_MAX_BYTES {
        return Err(ErrorCode::RangeTooSmall.into());
    }
    if name.contains(&0) {
        return Err(ErrorCode::InvalidArgument.into());
    }
    if is_acl(name) {
        return Ok(());
    }
    if NAMESPACES
        .iter()
        .any(|space| name.len() > space.len() && name.starts_with(space))
    {
        return Ok(());
    }
    Err(Refusal::OtherAttribute.into())
}

fn is_grants<S: Rows + ?Sized>(tx: &Transaction<'_, '_, S>, name: &[u8]) -> OpResult<bool> {
    Ok(name == GRANTS_ATTRIBUTE && has_protocol_37(tx.rows)?)
}

/// A file's own grants were for the content that it had. The caller stores the inode's row.
pub(super) fn revoke_grants<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    row: &mut InodeRow,
) -> OpResult<()> {
    match get(tx, inode, row, GRANTS_ATTRIBUTE)?.map(|value| Grants::stored(&value).revoked().value()) {
        Some(Some(rest)) if has_protocol_37(tx.rows)? => put(tx, inode, row, GRANTS_ATTRIBUTE, &rest),
        Some(None) if has_protocol_37(tx.rows)? => delete(tx, inode, row, GRANTS_ATTRIBUTE).map(drop),
        _ => Ok(()),
    }
}
