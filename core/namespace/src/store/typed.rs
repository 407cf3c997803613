//! Encodes and decodes the values of rows. All code that reads or writes rows uses this.

use dfs_common::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::map::{Row, Rows, StoreError};
use super::value::Value;

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, StoreError> {
    codec::encode(value).map_err(StoreError::Encode)
}

pub fn decode<T: DeserializeOwned>(key: &[u8], value: &[u8]) -> Result<T, StoreError> {
    codec::decode(value).map_err(|source| StoreError::Row {
        kind: key.first().map_or('?', |&tag| char::from(tag)),
        source,
    })
}

pub fn get<T: DeserializeOwned, R: Rows + ?Sized>(rows: &R, key: &[u8]) -> Result<Option<T>, StoreError> {
    rows.value(key)?.map(|value| decode(key, &value)).transpose()
}

/// Like [`encode`], for a row that will be read soon.
pub(crate) fn encode_kept<T>(row: &T) -> Result<Value, StoreError>
where
    T: Serialize + DeserializeOwned + PartialEq + Clone + Send + Sync + 'static,
{
    let value = Value::from(encode(row)?);
    // A server that has restarted has only the bytes, and must act like the others.
    debug_assert!(
        decode(&[], &value).is_ok_and(|read: T| read == *row),
        "a row's bytes lack something"
    );
    value.keep(Box::new(row.clone()));
    Ok(value)
}

/// Like [`decode`], but only once while the row is in memory.
pub(crate) fn decode_often<'v, T>(key: &[u8], value: &'v Value) -> Result<&'v T, StoreError>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    if let Some(row) = value.decoded() {
        return Ok(row);
    }
    value.keep(Box::new(decode::<T>(key, value)?));
    value
        .decoded()
        .ok_or_else(|| StoreError::Broken("a row is read as two types".into()))
}

/// Like [`get`], for a row that is read many times.
pub(crate) fn get_often<T, R>(rows: &R, key: &[u8]) -> Result<Option<T>, StoreError>
where
    T: DeserializeOwned + Clone + Send + Sync + 'static,
    R: Rows + ?Sized,
{
    let Some(value) = rows.value(key)? else { return Ok(None) };
    Ok(Some(decode_often::<T>(key, &value)?.clone()))
}

/// Calls `each` for every row of a range, reading `page` rows at a time.
pub fn for_each_row<R: Rows + ?Sized>(
    rows: &R,
    (mut from, to): (Vec<u8>, Vec<u8>),
    page: usize,
    mut each: impl FnMut(Row) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    loop {
        let found = rows.scan(&from, &to, page)?;
        let complete = found.len() < page;
        if let Some((last, _)) = found.last() {
            from.clone_from(last);
            from.push(0);
        }
        found.into_iter().try_for_each(&mut each)?;
        if complete {
            return Ok(());
        }
    }
}
