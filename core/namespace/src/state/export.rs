//! Exports and imports snapshots of the state.
//!
//! An export shows the state at one position of the log, while further commands are applied. A
//! commit first saves the old values of rows that the export has not passed yet (the shadow). The
//! export reads a page of rows without a lock, and then corrects it from the shadow. Under the
//! lock, one page after the other would leave requests almost no time.
//!
//! While an export runs, each changed row costs one more read and one copy. The shadow is bounded:
//! if the cluster changes faster than its snapshot is written, the snapshot is abandoned.

use std::collections::BTreeMap;

use dfs_common::planted::{self, Bug};
use parking_lot::MutexGuard;

use super::machine::{State, load};
use super::rows::PAGE_ROWS;
use super::shadow::Shadow;
use super::trail::Audit;
use crate::store::{Batch, Row, Store, StoreError, keys};

/// Rows in a page. Each may have 4 KiB.
const EXPORTED_TOGETHER: usize = 128;

/// Receives one exported row: key and value.
pub type Sink<'a, E> = dyn FnMut(&[u8], &[u8]) -> Result<(), E> + 'a;

/// An export in progress. It ends when dropped.
#[derive(Debug)]
pub struct Export<'a, S: Store> {
    state: &'a State<S>,
    position: Option<Vec<u8>>,
    /// The first key of the next page.
    from: Vec<u8>,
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
        let rows = self.state.store.scan(&self.from, &keys::END, EXPORTED_TOGETHER)?;
        let (end, finished) = match rows.get(EXPORTED_TOGETHER - 1) {
            Some((last, _)) => ([last, &[0][..]].concat(), false),
            None => (keys::END.to_vec(), true),
        };
        let saved = match &mut self.state.cache.write().shadow {
            Some(shadow) => shadow.pass(&end)?,
            None => {
                return Err(StoreError::Broken(
                    "another state was installed during the snapshot".into(),
                ));
            }
        };
        (self.from, self.finished) = (end, finished);
        let mut page: BTreeMap<Vec<u8>, Vec<u8>> = rows.into_iter().collect();
        for (key, value) in saved {
            match value {
                Some(value) => page.insert(key, value),
                None => page.remove(&key),
            };
        }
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
            from: Vec::new(),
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
