//! What a mount asks of the kernel that caches its answers.

use std::sync::Arc;

use dfs_common::{InodeId, ValidName};
use dfs_net::BoxFuture;

/// What is outdated in the kernel, besides the attributes of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refresh {
    /// It may have pages of the file.
    pub drops_pages: bool,
    /// The file's length, if that may have changed.
    pub length_bytes: Option<u64>,
}

/// What the kernel has cached.
pub trait KernelCache: Send + Sync {
    /// Drops the attributes of an inode. `false`: the kernel does not know the inode, or it has an
    /// answer that it has not read yet. This may block for a moment.
    fn drop_attributes(&self, inode: InodeId) -> bool;

    /// Whether [`KernelCache::expire_names`] works.
    fn can_expire_names(&self) -> bool {
        false
    }

    /// Makes the kernel look up these names in these directories again before it uses them. Waits
    /// for the calls that have locked the directories. `false`: it has failed.
    fn expire_names(self: Arc<Self>, _names: Vec<(InodeId, ValidName)>) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Drops the pages of a file, after writing back those that programs have changed through
    /// mappings. Waits for reads and writes of these pages that are in progress.
    fn drop_pages(&self, inode: InodeId);

    /// Whether a program has the file open in a way that depends on the kernel's pages or length.
    fn is_watched(&self, _inode: InodeId) -> bool {
        true
    }

    /// Brings an open file up to date. Another mount's write waits for this, so it must not wait
    /// for a write of this mount, which may be waiting for that mount in turn.
    fn refresh(self: Arc<Self>, inode: InodeId, what: Refresh) -> BoxFuture<'static, ()>
    where
        Self: 'static,
    {
        Box::pin(async move {
            if what.drops_pages {
                let _ = dfs_tasks::spawn_blocking(move || self.drop_pages(inode)).await;
            }
        })
    }

    /// Waits until the mount has heard of every close of this file that has returned to its
    /// program.
    fn closes_arrived(&self, _inode: InodeId) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// The files of this mount that a process can change through shared mappings. This may block.
    fn mapped_by(&self, _process: u32) -> Vec<InodeId> {
        Vec::new()
    }
}
