//! Exports and imports snapshots of the state.
//!
//! An export shows the state at one position of the log, while further commands are applied. It
//! reads one page of rows at a time under the lock that commits need, so commits and readers wait
//! for one page at most. A commit meanwhile saves the old values of rows that the export has not
//! reached yet (the shadow), and the export returns those. While an export runs, each such row
//! costs one more read and one copy; at other times nothing. The shadow is bounded: if the cluster
//! changes faster than its snapshot is written, the snapshot is abandoned.

use std::collections::BTreeMap;

use dfs_common::planted::{self, Bug};
use parking_lot::MutexGuard;

use super::machine::{State, load};
use super::rows::PAGE_ROWS;
use super::shadow::{SHADOW_MAX_BYTES, Shadow};
use super::trail::Audit;
use crate::store::{Batch, Row, Store, StoreError, keys};

/// Commits and readers wait while so many rows are read, which may have 4 KiB each.
const EXPORTED_TOGETHER: usize = 128;

/// Receives one exported row: key and value.
pub type Sink<'a, E> = dyn FnMut(&[u8], &[u8]) -> Result<(), E> + 'a;

/// An export in progress. It ends when dropped.
#[derive(Debug)]
pub struct Export<'a, S: Store> {
    state: &'a State<S>,
    position: Option<Vec<u8>>,
    finished: bool,
    _only: MutexGuard<'a, ()>,
}

impl<S: Store> Export<'_, S> {
    /// The log position of the exported rows.
    pub fn position(&self) -> Option<&[u8]> {
        self.position.as_deref()
    }

    /// The next rows, in order of keys; empty when there are no more. The row with the position is
    /// left out.
    pub fn next_page(&mut self) -> Result<Vec<Row>, StoreError> {
        while !self.finished {
            let page = self.read_page()?;
            if !page.is_empty() {
                return Ok(page);
            }
        }
        Ok(Vec::new())
    }

    fn read_page(&mut self) -> Result<Vec<Row>, StoreError> {
        let mut cache = self.state.cache.write();
        let Some(shadow) = &mut cache.shadow else {
            return Err(StoreError::Broken(
                "another state was installed during the snapshot".into(),
            ));
        };
        if shadow.overflowed {
            return Err(StoreError::SnapshotTooSlow {
                limit_bytes: SHADOW_MAX_BYTES,
            });
        }
        let from = shadow.cursor.clone().map_or_else(Vec::new, |mut key| {
            key.push(0);
            key
        });
        let rows = self.state.store.scan(&from, &keys::END, EXPORTED_TOGETHER)?;
        self.finished = rows.len() < EXPORTED_TOGETHER;
        let end = match rows.last() {
            Some((key, _)) if !self.finished => key.clone(),
            _ => keys::END.to_vec(),
        };
        let mut page: BTreeMap<Vec<u8>, Vec<u8>> = rows.into_iter().collect();
        let mut beyond = shadow.saved.split_off(&end);
        if let Some(value) = beyond.remove(&end) {
            shadow.saved.insert(end.clone(), value);
        }
        for (key, value) in std::mem::replace(&mut shadow.saved, beyond) {
            shadow.saved_bytes = shadow
                .saved_bytes
                .saturating_sub(key.len() + value.as_ref().map_or(0, Vec::len));
            match value {
                Some(value) => page.insert(key, value),
                None => page.remove(&key),
            };
        }
        shadow.cursor = Some(end);
        page.remove(keys::POSITION.as_slice());
        if planted::is(Bug::SnapshotWithoutDedupe) {
            let answers = keys::answers(dfs_common::SessionId(0)).0[0];
            page.retain(|key, _| key[0] != answers);
        }
        Ok(page.into_iter().collect())
    }
}

impl<S: Store> Drop for Export<'_, S> {
    fn drop(&mut self) {
        self.state.cache.write().shadow = None;
    }
}

impl<S: Store> State<S> {
    /// Begins an export of the present state. Waits for an export that is already running.
    pub fn begin_export(&self) -> Result<Export<'_, S>, StoreError> {
        let only = self.exporting.lock();
        let mut cache = self.cache.write();
        let position = self.store.get(&keys::POSITION)?;
        cache.shadow = Some(Shadow::default());
        Ok(Export {
            state: self,
            position,
            finished: false,
            _only: only,
        })
    }

    /// Passes every row except the one with the position to `sink`, in plaintext and in order of
    /// keys. Returns the log position of these rows.
    ///
    /// # Errors
    /// Errors of the sink, and of the store.
    pub fn export<E: From<StoreError>>(&self, sink: &mut Sink<'_, E>) -> Result<Option<Vec<u8>>, E> {
        let mut export = self.begin_export()?;
        loop {
            let page = export.next_page()?;
            if page.is_empty() {
                return Ok(export.position.clone());
            }
            for (key, value) in page {
                sink(&key, &value)?;
            }
        }
    }

    /// Replaces the whole state by exported rows. Readers and appliers wait. The row that marks a
    /// store as complete is written last, with the position. So a crash in between leaves a store
    /// that does not open, and is rebuilt.
    ///
    /// # Errors
    /// Errors of the iterator, and of the store. After either, the state must not be used.
    pub fn import<E: From<StoreError>>(
        &self,
        rows: impl IntoIterator<Item = Result<Row, E>>,
        position: &[u8],
    ) -> Result<(), E> {
        let (audit, parents) = &mut *self.applying.lock();
        parents.clear();
        let mut cache = self.cache.write();
        // A running export cannot continue, since its rows are gone.
        cache.shadow = None;
        self.store.clear()?;
        let mut batch = Batch::default();
        let mut last = Batch::default();
        for row in rows {
            let (key, value) = row?;
            if key == keys::FORMAT {
                last.put(key, value);
                continue;
            }
            batch.put(key, value);
            if batch.len() >= PAGE_ROWS {
                self.store.commit(std::mem::take(&mut batch))?;
            }
        }
        self.store.commit(batch)?;
        last.put(keys::POSITION, position.to_vec());
        self.store.commit(last)?;
        *cache = load(&self.store, self.cluster)?;
        *audit = Audit::load(&self.store, &cache.counters)?;
        Ok(())
    }
}
