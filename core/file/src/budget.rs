//! The memory that all files of a mount share for kept writes. Nobody waits for it: a write that
//! gets no share is kept without its bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Debug)]
pub struct Budget {
    free_bytes: AtomicUsize,
}

/// Bytes of a [`Budget`], which return to it when this is dropped.
#[derive(Debug)]
pub struct Share {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Budget {
    pub const fn new(bytes: usize) -> Self {
        Self {
            free_bytes: AtomicUsize::new(bytes),
        }
    }

    pub fn free_bytes(&self) -> usize {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Takes all of `bytes`, or nothing.
    pub fn take(self: &Arc<Self>, bytes: usize) -> Option<Share> {
        let less = |free: usize| free.checked_sub(bytes);
        self.free_bytes
            .try_update(Ordering::Relaxed, Ordering::Relaxed, less)
            .ok()?;
        let budget = Arc::clone(self);
        Some(Share { budget, bytes })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.budget.free_bytes.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_whole_and_returns_when_dropped() {
        let budget = Arc::new(Budget::new(10));
        let share = budget.take(7).unwrap();
        assert!(budget.take(4).is_none());
        assert_eq!(budget.free_bytes(), 3);
        drop(share);
        assert!(budget.take(10).is_some());
    }
}
