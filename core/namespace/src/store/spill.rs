//! Temporary room for rows that do not fit into memory.

use super::map::{Batch, StoreError};

/// Keeps pages of rows until it is dropped. They are numbered from 0.
pub trait Spill: std::fmt::Debug {
    fn push(&mut self, page: Batch) -> Result<(), StoreError>;

    /// Returns a page that has been pushed, and not been taken before.
    fn take(&mut self, number: usize) -> Result<Batch, StoreError>;
}

/// For a store that is in memory itself.
impl Spill for Vec<Batch> {
    fn push(&mut self, page: Batch) -> Result<(), StoreError> {
        Vec::push(self, page);
        Ok(())
    }

    fn take(&mut self, number: usize) -> Result<Batch, StoreError> {
        Ok(std::mem::take(&mut self[number]))
    }
}
