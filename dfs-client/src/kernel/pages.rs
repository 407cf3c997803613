//! Keeps this machine's kernel up to date about the files that are open here.
//!
//! The kernel serves mappings, `sendfile` and `copy_file_range` from its pages and its length of a
//! file without asking. So a mount that changes the file calls this one back before it answers its
//! own caller (see `data::callbacks`).
//!
//! Invariant: for each open file, this mount has a lease or a hold, or the leader knows that the
//! file is open. `rechecks` makes up for callbacks that were missed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::callback::FileUse;
use dfs_common::{InodeId, Result};
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::cache::{KernelCache, Refresh};
use super::state::Kernel;
use crate::mount::state::FileState;
use crate::mount::{Handle, Mount, PageCache};

/// How long a caller waits for the kernel. A page that is being read is dropped only afterwards.
const KERNEL_PATIENCE: Duration = Duration::from_secs(5);

impl PageCache for Kernel {
    fn refresh<'a>(&'a self, mount: &'a Mount, inode: InodeId, length_bytes: Option<u64>) -> BoxFuture<'a, FileUse> {
        Box::pin(async move {
            if !self.is_watched(inode) {
                return FileUse::Closed;
            }
            // Without a state, the open is still in progress, and will find the change.
            if let Some(file) = mount.open_file(inode) {
                self.refresh_kernel(&file, length_bytes).await;
            }
            FileUse::Open
        })
    }

    fn collect_stores<'a>(&'a self, file: &'a Arc<FileState>, deadline: Instant) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if file.inner.lock().watch().may_have_stores() {
                self.refresh_kernel_by(file, None, deadline).await;
            }
        })
    }

    fn publish_stores<'a>(
        &'a self,
        mount: &'a Mount,
        file: Option<InodeId>,
        processes: BTreeSet<u32>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(cache) = self.cache.get().cloned() else { return };
            let find = move || processes.iter().flat_map(|&process| cache.mapped_by(process)).collect();
            let found = tokio::time::timeout_at(mount.deadline(), dfs_tasks::spawn_blocking(find)).await;
            let mut mapped: BTreeSet<InodeId> = found.ok().and_then(std::result::Result::ok).unwrap_or_default();
            mapped.extend(file);
            for file in mapped.into_iter().filter_map(|inode| mount.open_file(inode)) {
                self.collect_stores(&file, mount.deadline()).await;
            }
            for file in mount.open_files_where(FileState::owes_callback) {
                mount.publish(&file).await;
            }
        })
    }

    fn catch_up<'a>(&'a self, mount: &'a Mount, file: &'a Arc<FileState>) -> BoxFuture<'a, ()> {
        Box::pin(self.recheck_if_doubtful(mount, file))
    }

    fn leases_ended(self: Arc<Self>, mount: Arc<Mount>) {
        self.recheck_open_files(mount);
    }

    fn closes_arrived(&self, inode: InodeId) -> BoxFuture<'_, ()> {
        match self.cache.get() {
            Some(cache) => cache.closes_arrived(inode),
            None => Box::pin(std::future::ready(())),
        }
    }
}

impl Kernel {
    /// From now on, this mount can make the kernel drop names, attributes and pages.
    pub(crate) fn connect(self: &Arc<Self>, mount: &Mount, cache: Arc<dyn KernelCache>) {
        let _ = self.cache.set(cache);
        mount.session.cached_by(|| self.clone());
        mount.pages.get_or_init(|| self.clone());
    }

    /// Reads pages that the kernel is going to keep, perhaps for a program that has mapped them.
    pub(crate) async fn read_pages(mount: &Arc<Mount>, handle: &Handle, offset: u64, size: u32) -> Result<Bytes> {
        let (file, deadline) = (&handle.file, mount.deadline());
        let has_looked = {
            let mut inner = file.inner.lock();
            let watch = inner.watch_mut();
            watch.give();
            watch.has_just_looked(mount.now_ms())
        };
        if !has_looked {
            // Other mounts then send what they have buffered.
            mount.look_for_changes(file, deadline).await;
        }
        loop {
            let as_of = {
                let mut inner = file.inner.lock();
                let history = inner.history(file.session);
                inner.watch_mut().note_age(history.others);
                (history, mount.kernel_pages.ticket())
            };
            let bytes = mount.read(handle, offset, size, deadline).await?;
            // The kernel fills the rest of the pages with zeros. If it has learned a greater length
            // in the meantime, it shows them as content.
            let is_short = bytes.len() < size as usize;
            if is_short && file.grows_beyond(offset + bytes.len() as u64, deadline).await {
                continue;
            }
            mount.kernel_pages.read(file.inode, offset, &bytes, as_of);
            return Ok(bytes);
        }
    }

    /// Has the kernel write back and drop its pages, and take the length if one is given.
    pub(crate) async fn refresh_kernel(&self, file: &Arc<FileState>, length_bytes: Option<u64>) {
        self.refresh_kernel_by(file, length_bytes, Instant::now() + KERNEL_PATIENCE)
            .await;
    }

    /// The same, but only what callbacks have not done. A needless notification could make the
    /// kernel ignore an answer.
    pub(super) async fn refresh_outdated(&self, file: &Arc<FileState>, length_bytes: u64) {
        if Self::has_outdated_pages(file) {
            return self.refresh_kernel(file, Some(length_bytes)).await;
        }
        let told_bytes = file.inner.lock().watch_mut().told_bytes.replace(length_bytes);
        if let Some(kernel) = self.cache.get().cloned().filter(|_| told_bytes != Some(length_bytes)) {
            let what = Refresh {
                drops_pages: false,
                length_bytes: Some(length_bytes),
            };
            let _ = tokio::time::timeout(KERNEL_PATIENCE, kernel.refresh(file.inode, what)).await;
        }
    }

    async fn refresh_kernel_by(&self, file: &Arc<FileState>, length_bytes: Option<u64>, until: Instant) {
        let Some(kernel) = self.cache.get().cloned() else {
            return;
        };
        let page_drop = {
            let mut inner = file.inner.lock();
            let others = inner.history(file.session).others;
            inner.watch_mut().told_bytes = length_bytes.or(inner.watch().told_bytes);
            inner.watch().has_pages().then(|| inner.watch_mut().begin_drop(others))
        };
        let what = Refresh {
            drops_pages: page_drop.is_some(),
            length_bytes,
        };
        let (inode, file) = (file.inode, Arc::clone(file));
        let refreshed = dfs_tasks::spawn(async move {
            kernel.refresh(inode, what).await;
            if let Some(page_drop) = page_drop {
                file.inner.lock().watch_mut().end_drop(page_drop);
            }
        });
        if tokio::time::timeout_at(until, refreshed).await.is_err() {
            tracing::warn!(
                inode = inode.0,
                "the kernel has not dropped its pages in time, so mappings may be outdated for a moment"
            );
        }
    }

    /// Whether the kernel may have pages from before the last change that is known.
    pub(crate) fn has_outdated_pages(file: &FileState) -> bool {
        let inner = file.inner.lock();
        inner.watch().is_outdated(inner.history(file.session).others)
    }

    /// Gives the kernel the file as it is now.
    pub(crate) async fn show_present(&self, mount: &Mount, file: &Arc<FileState>) {
        mount.look_for_changes(file, mount.deadline()).await;
        let length = file.length();
        self.refresh_kernel(file, Some(length)).await;
    }
}
