//! Caches the blocks of inline files by the version of their inode, so none is ever out of date.
//! All callers share them. They stay sealed, so each read needs the keys of the caller's session.

use std::num::NonZeroUsize;

use dfs_common::InodeId;
use dfs_common::inline::SealedBlock;
use dfs_common::wire::namespace::Attributes;
use lru::LruCache;
use parking_lot::Mutex;

/// 16 MiB of the longest inline files.
const CACHED_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();

type Version = (InodeId, u64, i64);

pub(super) const fn version(file: &Attributes) -> Version {
    (file.inode, file.change, file.ctime.nanos)
}

#[derive(Debug)]
pub(super) struct Blocks(Mutex<LruCache<Version, SealedBlock>>);

impl Blocks {
    pub(super) fn new() -> Self {
        Self(Mutex::new(LruCache::new(CACHED_MAX)))
    }

    pub(super) fn get(&self, version: Version) -> Option<SealedBlock> {
        self.0.lock().get(&version).cloned()
    }

    pub(super) fn put(&self, version: Version, block: SealedBlock) {
        self.0.lock().put(version, block);
    }
}
