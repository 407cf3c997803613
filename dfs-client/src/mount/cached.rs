//! The disk cache of a mount, and the versions of chunks that it has asked for.

use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::{ChunkId, ChunkVersion, ClusterId};
use lru::LruCache;
use parking_lot::Mutex;

use crate::disk_cache::DiskCache;

const VERSIONS_KEPT: NonZeroUsize = NonZeroUsize::new(65_536).unwrap();

/// While this stays the same and the file is leased, its data does not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Calm {
    /// Of any lease of this mount.
    pub(crate) recalls: u64,
    pub(crate) own_changes: u64,
    /// From the file's attributes.
    pub(crate) change: u64,
}

pub(crate) struct ChunkCache {
    pub(crate) disk: Arc<DiskCache>,
    pub(crate) cluster: ClusterId,
    pub(crate) versions: Mutex<LruCache<ChunkId, (Calm, ChunkVersion)>>,
}

impl ChunkCache {
    pub(crate) fn new(disk: Arc<DiskCache>, cluster: ClusterId) -> Self {
        Self {
            disk,
            cluster,
            versions: Mutex::new(LruCache::new(VERSIONS_KEPT)),
        }
    }
}
