//! The store as readers of the state see it.
//!
//! An import takes minutes if the state is large. Readers that waited for it would occupy all
//! threads of the server, which would then fail its probes and lose its connections. So they are
//! refused until it has ended.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLockWriteGuard;

use crate::store::{Row, Rows, StoreError, Value};

#[derive(Debug)]
pub(super) struct Readable<S> {
    /// For the one who applies or imports.
    pub(super) inner: S,
    is_closed: AtomicBool,
}

impl<S> Readable<S> {
    pub(super) const fn new(inner: S) -> Self {
        Self {
            inner,
            is_closed: AtomicBool::new(false),
        }
    }

    /// The exclusive lock of readers shows that none is half done.
    pub(super) fn close<T>(&self, _alone: &mut RwLockWriteGuard<'_, T>) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    pub(super) fn reopen<T>(&self, _alone: &mut RwLockWriteGuard<'_, T>) {
        self.is_closed.store(false, Ordering::SeqCst);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    fn whole(&self) -> Result<&S, StoreError> {
        if self.is_closed() {
            return Err(StoreError::Importing);
        }
        Ok(&self.inner)
    }
}

impl<S: Rows> Rows for Readable<S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.whole()?.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        self.whole()?.scan(from, to, limit)
    }

    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        self.whole()?.value(key)
    }
}
