//! What a client has heard about where small files may be inline. The group checks each commit, so
//! an outdated entry only costs time.

use std::num::NonZeroUsize;
use std::time::Duration;

use dfs_common::{InodeId, VolumeId};
use lru::LruCache;
use parking_lot::Mutex;
use tokio::time::Instant;

const KEPT: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();
const VALID: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Region {
    /// The group has not understood a lookup of an inline file.
    Cluster,
    Volume(VolumeId),
    /// The group has refused a file there.
    Directory(InodeId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InlineLimit {
    /// The cluster has protocol 36.
    Unsupported,
    Bytes(u32),
}

pub(crate) struct InlineLimits(Mutex<LruCache<Region, (Instant, InlineLimit)>>);

impl InlineLimits {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LruCache::new(KEPT)))
    }

    pub(crate) fn get(&self, region: Region) -> Option<InlineLimit> {
        let (heard, limit) = *self.0.lock().get(&region)?;
        (heard.elapsed() < VALID).then_some(limit)
    }

    pub(crate) fn put(&self, region: Region, limit: InlineLimit) {
        self.0.lock().put(region, (Instant::now(), limit));
    }
}
