//! The value of a row, shared by batches, caches and readers.

use std::any::Any;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

/// Bytes that never change, so their decoded form can stay with them and is never out of date.
#[derive(Clone, Debug)]
pub struct Value(Arc<Forms>);

#[derive(Debug)]
struct Forms {
    bytes: Vec<u8>,
    decoded: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl Value {
    pub(super) fn decoded<T: Any>(&self) -> Option<&T> {
        self.0.decoded.get()?.downcast_ref()
    }

    /// The first form that it gets stays.
    pub(super) fn keep(&self, decoded: Box<dyn Any + Send + Sync>) {
        let _ = self.0.decoded.set(decoded);
    }

    pub fn into_bytes(self) -> Vec<u8> {
        Arc::try_unwrap(self.0).map_or_else(|shared| shared.bytes.clone(), |only| only.bytes)
    }
}

impl From<Vec<u8>> for Value {
    fn from(bytes: Vec<u8>) -> Self {
        let decoded = OnceLock::new();
        Self(Arc::new(Forms { bytes, decoded }))
    }
}

impl Deref for Value {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.0.bytes == other.0.bytes
    }
}

impl Eq for Value {}
