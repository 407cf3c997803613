//! What an export needs of the rows that change while it runs.

use std::collections::BTreeMap;

use crate::store::{Batch, Store, StoreError};

/// What the map and the allocator add to a row.
const ROW_OVERHEAD_BYTES: usize = 96;

/// `None`: the row did not exist.
pub(super) type OldValues = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Removes the rows before `end`, and returns them.
pub(super) fn split_before<V>(rows: &mut BTreeMap<Vec<u8>, V>, end: &[u8]) -> BTreeMap<Vec<u8>, V> {
    let beyond = rows.split_off(end);
    std::mem::replace(rows, beyond)
}

fn size_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    key.len() + value.map_or(0, <[u8]>::len) + ROW_OVERHEAD_BYTES
}

/// Old values of the rows that have changed since the export last took them all, and that it has
/// not passed yet.
#[derive(Debug, Default)]
pub(super) struct Shadow {
    /// All rows before this key have been read.
    cursor: Vec<u8>,
    saved: OldValues,
    saved_bytes: usize,
}

impl Shadow {
    /// Must be called before a batch is committed.
    pub(super) fn before<S: Store>(&mut self, store: &S, batch: &Batch) -> Result<(), StoreError> {
        for (key, _) in batch.iter() {
            if key < self.cursor.as_slice() || self.saved.contains_key(key) {
                continue;
            }
            let value = store.get(key)?;
            self.saved_bytes += size_bytes(key, value.as_deref());
            self.saved.insert(key.to_vec(), value);
        }
        Ok(())
    }

    /// Returns the old values before `end`. Call it after those rows were read from the store,
    /// since their later changes are not saved.
    pub(super) fn pass(&mut self, end: &[u8]) -> OldValues {
        let passed = split_before(&mut self.saved, end);
        for (key, value) in &passed {
            self.saved_bytes -= size_bytes(key, value.as_deref());
        }
        self.cursor = end.to_vec();
        passed
    }

    /// Returns all old values if they take more memory than this, and otherwise none. A row that
    /// changes again is saved again, so the value that was taken first counts.
    pub(super) fn take_above(&mut self, bytes: usize) -> OldValues {
        if self.saved_bytes <= bytes {
            return OldValues::new();
        }
        self.saved_bytes = 0;
        std::mem::take(&mut self.saved)
    }
}
