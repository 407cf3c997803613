//! What a mount knows of its kernel.

use std::sync::{Arc, OnceLock};

use dfs_common::InodeId;
use dfs_lease::KernelAnswers;
use parking_lot::{Mutex, RwLock};

use super::cache::KernelCache;
use crate::leader::Leader;

pub(crate) struct Kernel {
    pub(super) cache: OnceLock<Arc<dyn KernelCache>>,
    pub(super) shown: Mutex<KernelAnswers>,
    /// Shared by answers on their way to the kernel, from the check that they are current until the
    /// kernel has them. Whoever locks it exclusively knows that all earlier answers are in `shown`.
    pub(super) replies: RwLock<()>,
    /// Has the clock of the leases.
    leader: Arc<Leader>,
}

impl Kernel {
    pub(crate) fn new(leader: Arc<Leader>) -> Self {
        Self {
            cache: OnceLock::new(),
            shown: Mutex::default(),
            replies: RwLock::default(),
            leader,
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.leader.lease_now_ms()
    }

    pub(super) fn is_watched(&self, inode: InodeId) -> bool {
        self.cache.get().is_some_and(|cache| cache.is_watched(inode))
    }
}
