//! What an export needs of the rows that change while it runs.

use std::collections::BTreeMap;

use crate::store::{Batch, Store, StoreError};

/// Bytes that a shadow may contain.
const SHADOW_MAX_BYTES: usize = 256 << 20;

/// `None`: the row did not exist.
type OldValues = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Old values of the rows that have changed since the export began, and that it has not passed yet.
#[derive(Debug, Default)]
pub(super) struct Shadow {
    /// All rows before this key are exported.
    cursor: Vec<u8>,
    saved: OldValues,
    saved_bytes: usize,
    overflowed: bool,
}

impl Shadow {
    /// Must be called before a batch is committed.
    pub(super) fn before<S: Store>(&mut self, store: &S, batch: &Batch) -> Result<(), StoreError> {
        for (key, _) in batch.iter() {
            if key < self.cursor.as_slice() || self.overflowed || self.saved.contains_key(key) {
                continue;
            }
            let value = store.get(key)?;
            self.saved_bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            self.saved.insert(key.to_vec(), value);
            if self.saved_bytes > SHADOW_MAX_BYTES {
                self.overflowed = true;
                self.saved = BTreeMap::new();
            }
        }
        Ok(())
    }

    /// Returns the old values before `end`. Call it after those rows were read from the store,
    /// since their later changes are not saved.
    pub(super) fn pass(&mut self, end: &[u8]) -> Result<OldValues, StoreError> {
        if self.overflowed {
            return Err(StoreError::SnapshotTooSlow {
                limit_bytes: SHADOW_MAX_BYTES,
            });
        }
        let beyond = self.saved.split_off(end);
        let passed = std::mem::replace(&mut self.saved, beyond);
        for (key, value) in &passed {
            self.saved_bytes -= key.len() + value.as_ref().map_or(0, Vec::len);
        }
        self.cursor = end.to_vec();
        Ok(passed)
    }
}
