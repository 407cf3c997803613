//! The disk cache of a mount, and the versions of chunks that it has asked for.

use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::{ChunkId, ChunkVersion, ClusterId};
use lru::LruCache;
use parking_lot::Mutex;

use crate::disk_cache::DiskCache;

const VERSIONS_KEPT: NonZeroUsize = NonZeroUsize::new(65_536).unwrap();

/// Counts the recalls of this mount's leases, and its own changes of data.
pub(crate) type Calm = (u64, u64);

pub(crate) struct Cached {
    pub(crate) disk: Arc<DiskCache>,
    pub(crate) cluster: ClusterId,
    pub(crate) versions: Mutex<LruCache<ChunkId, (Calm, ChunkVersion)>>,
}

impl Cached {
    pub(crate) fn new(disk: Arc<DiskCache>, cluster: ClusterId) -> Self {
        Self {
            disk,
            cluster,
            versions: Mutex::new(LruCache::new(VERSIONS_KEPT)),
        }
    }
}
