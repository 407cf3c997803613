//! Keeps this machine's kernel up to date about the files that are open here.
//!
//! The kernel serves mappings, `sendfile` and `copy_file_range` from its pages and its length of a
//! file without asking. So a mount that changes the file calls this one back before it answers its
//! own caller (see `callbacks`).
//!
//! Invariant: for each open file, this mount has a lease or a hold, or the leader knows that the
//! file is open. `rechecks` makes up for callbacks that were missed.

use std::sync::Arc;

use std::time::Duration;

use dfs_common::InodeId;
use dfs_common::wire::callback::FileUse;
use tokio::time::Instant;

use super::state::FileState;
use crate::kernel::Refresh;
use crate::mount::Mount;

/// How long a read waits for the metadata group. Then it returns what the chains have.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);

/// How long a caller waits for the kernel. A page that is being read is dropped only afterwards.
const KERNEL_PATIENCE: Duration = Duration::from_secs(5);

impl Mount {
    /// Whether this mount will be told before another one changes the file.
    pub(crate) fn hears_of_changes(&self, file: &FileState) -> bool {
        self.may_buffer(file) || self.session.vouches(file.inner.lock().attributes())
    }

    /// To be called before the kernel reads pages. Gets the present attributes, so that other
    /// mounts send what they have buffered.
    pub(super) async fn look_before_read(&self, file: &FileState, deadline: Instant) {
        let has_looked = {
            let mut inner = file.inner.lock();
            let watch = inner.watch_mut();
            watch.give();
            watch.has_just_looked(self.now_ms())
        };
        if !has_looked {
            self.look_for_changes(file, deadline).await;
        }
    }

    /// Learns what other mounts have changed, if the metadata group answers soon.
    pub(super) async fn look_for_changes(&self, file: &FileState, deadline: Instant) {
        if !self.hears_of_changes(file) && !self.session.is_leader_away() {
            let until = deadline.min(Instant::now() + PATIENCE);
            if let Err(error) = self.refresh(file, until).await {
                tracing::info!(inode = file.inode.0, "a read may be outdated: {error}");
                self.session.note_leader_away();
            }
        }
    }

    /// Carries out another mount's callback.
    pub(super) async fn drop_pages_for_others(&self, inode: InodeId, length_bytes: Option<u64>) -> FileUse {
        let file = self.open_file(inode);
        if let Some(file) = &file {
            file.inner.lock().watch_mut().called_back();
        }
        if !self.session.kernel().is_some_and(|kernel| kernel.is_watched(inode)) {
            return FileUse::Closed;
        }
        // Without a state, the open is still in progress, and will find the change.
        if let Some(file) = file {
            self.refresh_kernel(&file, length_bytes).await;
        }
        FileUse::Open
    }

    /// Has the kernel write back what programs have stored to their mappings of the file.
    pub(super) async fn collect_stores(&self, file: &Arc<FileState>) {
        if file.inner.lock().watch().may_have_stores() {
            self.refresh_kernel_by(file, None, self.deadline()).await;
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
        if let Some(kernel) = self.session.kernel().filter(|_| told_bytes != Some(length_bytes)) {
            let what = Refresh {
                drops_pages: false,
                length_bytes: Some(length_bytes),
            };
            let _ = tokio::time::timeout(KERNEL_PATIENCE, kernel.refresh(file.inode, what)).await;
        }
    }

    async fn refresh_kernel_by(&self, file: &Arc<FileState>, length_bytes: Option<u64>, until: Instant) {
        let Some(kernel) = self.session.kernel() else { return };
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
        let refreshed = tokio::spawn(async move {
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
    pub(crate) async fn show_present(&self, file: &Arc<FileState>) {
        self.look_for_changes(file, self.deadline()).await;
        let length = file.inner.lock().length();
        self.refresh_kernel(file, Some(length)).await;
    }
}
