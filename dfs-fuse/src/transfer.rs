//! How the kernel sends a read or a write.

use dfs_client::SyncScope;
use fuser::{LockOwner, OpenFlags};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The flags of this call. `fcntl` and `pwritev2` can make them differ from those of the open.
    flags: OpenFlags,
    pub(crate) bypasses_pages: bool,
}

impl Transfer {
    /// Only requests that bypass the page cache have a lock owner.
    pub(crate) const fn new(flags: OpenFlags, lock_owner: Option<LockOwner>) -> Self {
        let bypasses_pages = lock_owner.is_some();
        Self { flags, bypasses_pages }
    }

    pub(crate) const fn has(self, flag: i32) -> bool {
        self.flags.0 & flag == flag
    }

    /// What has to be durable when a write is answered. The kernel sends an fsync itself after a
    /// write through its pages, but not after an append or an asynchronous direct write.
    pub(crate) const fn sync(self) -> Option<SyncScope> {
        match self.bypasses_pages {
            true if self.has(libc::O_SYNC) => Some(SyncScope::All),
            true if self.has(libc::O_DSYNC) => Some(SyncScope::Data),
            _ => None,
        }
    }
}
