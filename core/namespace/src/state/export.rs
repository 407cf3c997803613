//! Exports and imports snapshots of the state.
//!
//! An export shows the state at one position of the log, while further commands are applied. A
//! commit first saves the old values of rows that the export has not passed yet (the shadow). The
//! export reads a page of rows without a lock, and then corrects it from the shadow. Under the
//! lock, one page after the other would leave requests almost no time.
//!
//! While an export runs, each changed row costs one more read and one copy. The export moves a
//! large shadow to the store's temporary room, so it ends however much changes meanwhile.

use dfs_common::planted::{self, Bug};
use parking_lot::MutexGuard;

use super::machine::{State, load};
use super::rows::PAGE_ROWS;
use super::shadow::{OldValues, Shadow, split_before};
use super::spilled::Spilled;
use super::trail::Audit;
use crate::store::{Batch, Row, Rows, Store, StoreError, keys};

/// Rows in a page. Each may have 4 KiB.
const EXPORTED_TOGETHER: usize = 128;

/// Memory for old values. More are spilled.
const SHADOW_MAX_BYTES: usize = 64 << 20;

/// A full shadow makes up to so many pages.
const PAGES_A_RUN: usize = 1_024;

/// Receives one exported row: key and value.
pub type Sink<'a, E> = dyn FnMut(&[u8], &[u8]) -> Result<(), E> + 'a;

/// An export in progress. It ends when dropped.
#[derive(Debug)]
pub struct Export<'a, S: Store> {
    state: &'a State<S>,
    position: Option<Vec<u8>>,
    /// Rows before this key have been returned.
    returned_to: Vec<u8>,
    /// Rows before this key have been read from the store.
    read_to: Vec<u8>,
    /// The rows between the two. Spilled values are older, and replace them.
    read: OldValues,
    spilled: Spilled<'a>,
    shadow_max_bytes: usize,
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
        while self.returned_to != keys::END {
            let page = self.read_page()?;
            if !page.is_empty() {
                return Ok(page);
            }
        }
        Ok(Vec::new())
    }

    fn with_shadow(&self, take: impl FnOnce(&mut Shadow) -> OldValues) -> Result<OldValues, StoreError> {
        let taken = self.state.cache.write().shadow.as_mut().map(take);
        taken.ok_or_else(|| StoreError::Broken("another state was installed during the snapshot".into()))
    }

    /// Reads the next rows of the store, and corrects them from the shadow.
    fn read_store(&mut self) -> Result<(), StoreError> {
        let rows = self.state.store.scan(&self.read_to, &keys::END, EXPORTED_TOGETHER)?;
        self.read_to = match rows.get(EXPORTED_TOGETHER - 1) {
            Some((last, _)) => [last, &[0][..]].concat(),
            None => keys::END.to_vec(),
        };
        let saved = self.with_shadow(|shadow| shadow.pass(&self.read_to))?;
        self.read = rows.into_iter().map(|(key, value)| (key, Some(value))).collect();
        self.read.extend(saved);
        Ok(())
    }

    fn read_page(&mut self) -> Result<Vec<Row>, StoreError> {
        let excess = self.with_shadow(|shadow| shadow.take_above(self.shadow_max_bytes))?;
        self.spilled.add(excess)?;
        if self.returned_to == self.read_to {
            self.read_store()?;
        }
        // Any number of removed rows may lie between two that the store still has.
        let (older, reached) = self.spilled.take_toward(&self.read_to)?;
        let mut page = split_before(&mut self.read, &reached);
        page.extend(older);
        self.returned_to = reached;
        page.remove(keys::POSITION.as_slice());
        if planted::is(Bug::SnapshotWithoutDedupe) {
            let answers = keys::answers(dfs_common::SessionId(0)).0[0];
            page.retain(|key, _| key[0] != answers);
        }
        Ok(page
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect())
    }
}

impl<S: Store> Drop for Export<'_, S> {
    fn drop(&mut self) {
        self.state.cache.write().shadow = None;
    }
}

impl<S: Store> State<S> {
    /// Begins an export of the present state. Waits for an export or import that is running.
    pub fn begin_export(&self) -> Result<Export<'_, S>, StoreError> {
        self.begin_export_within(SHADOW_MAX_BYTES)
    }

    pub(super) fn begin_export_within(&self, shadow_max_bytes: usize) -> Result<Export<'_, S>, StoreError> {
        let only = self.exporting.lock();
        let mut cache = self.cache.write();
        // Only then: an applier may hold its lock until a snapshot has made room on the disk.
        if self.store.is_closed() {
            drop(cache);
            let _imported = self.applying.lock();
            cache = self.cache.write();
        }
        let position = self.store.get(&keys::POSITION)?;
        cache.shadow = Some(Shadow::default());
        Ok(Export {
            state: self,
            position,
            returned_to: Vec::new(),
            read_to: Vec::new(),
            read: OldValues::new(),
            spilled: Spilled::new(self.store.inner.spill(), shadow_max_bytes / PAGES_A_RUN + 1),
            shadow_max_bytes,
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

    /// Replaces the whole state by exported rows. Appliers wait, and readers of rows get
    /// [`StoreError::Importing`]. The row that marks a store as complete is written last, with the
    /// position. So a crash in between leaves a store that does not open, and is rebuilt.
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
        {
            let mut cache = self.cache.write();
            // A running export cannot continue, since its rows are gone.
            cache.shadow = None;
            self.store.close(&mut cache);
        }
        let store = &self.store.inner;
        store.clear()?;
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
                store.commit(std::mem::take(&mut batch))?;
            }
        }
        store.commit(batch)?;
        last.put(keys::POSITION, position.to_vec());
        store.commit(last)?;
        let loaded = load(store, self.cluster)?;
        *audit = Audit::load(store, &loaded.counters)?;
        let mut cache = self.cache.write();
        *cache = loaded;
        self.store.reopen(&mut cache);
        Ok(())
    }
}
