//! Reads indexes: rows whose keys are a prefix and an id of fixed length.

use std::collections::BTreeSet;

use super::map::{Row, Rows, StoreError};

/// Longer than any id in an index.
const ID_MAX_BYTES: usize = 32;

/// The first rows with this prefix whose ids follow `after`, each with its id in place of its key.
pub(crate) fn with_prefix<R: Rows + ?Sized>(
    rows: &R,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<Row>, StoreError> {
    let from = after.map_or_else(|| prefix.to_vec(), |after| [prefix, after, &[0]].concat());
    let mut found = rows.scan(&from, &[prefix, &[0xff; ID_MAX_BYTES]].concat(), limit)?;
    for (key, _) in &mut found {
        key.drain(..prefix.len());
    }
    Ok(found)
}

/// The first ids after `after` that are under any of these prefixes, in order.
pub(crate) fn ids_under<const N: usize, R: Rows + ?Sized>(
    rows: &R,
    prefixes: &[Vec<u8>],
    after: Option<[u8; N]>,
    limit: usize,
) -> Result<Vec<[u8; N]>, StoreError> {
    let mut ids = BTreeSet::new();
    for prefix in prefixes {
        for (id, _) in with_prefix(rows, prefix, after.as_ref().map(<[u8; N]>::as_slice), limit)? {
            ids.insert(whole_id(&id)?);
        }
    }
    Ok(ids.into_iter().take(limit).collect())
}

pub(crate) fn whole_id<const N: usize>(id: &[u8]) -> Result<[u8; N], StoreError> {
    id.try_into()
        .map_err(|_| StoreError::Broken("a key of an index has the wrong length".into()))
}
