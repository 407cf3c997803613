//! Runs store work from async code.

use dfs_common::{Error, Result};
use dfs_tasks::inline;

use crate::store::StoreError;

/// Store work up to this size runs on the async worker. A write takes about ten microseconds, and a
/// read leaves the worker by itself if it has to wait for the disk.
const INLINE_BYTES: usize = 64 << 10;

/// Runs store work on this thread. If it is large, the runtime first moves the async worker's other
/// tasks to another thread.
pub(crate) fn moved<T>(size_bytes: usize, work: impl FnOnce() -> T) -> T {
    if size_bytes > INLINE_BYTES {
        inline::blocking(work)
    } else {
        work()
    }
}

/// The same for work that can fail.
pub(crate) fn blocking<T>(size_bytes: usize, work: impl FnOnce() -> Result<T, StoreError>) -> Result<T> {
    moved(size_bytes, work).map_err(Error::from)
}
