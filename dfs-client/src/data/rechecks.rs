//! Makes up for callbacks that this mount has missed.
//!
//! A callback is missed if this mount was silent, or if the writer was paused or could not reach
//! the leader. Its change still recalls this mount's lease on the file. So an open file without a
//! lease is checked once a second, until it has one again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::mappings::PATIENCE;
use super::state::FileState;
use crate::mount::Mount;

const INTERVAL: Duration = Duration::from_secs(1);

/// Open files are not checked all at once, since every mount loses its leases when the leader
/// changes.
const BETWEEN_FILES: Duration = Duration::from_millis(2);

impl Mount {
    pub(crate) async fn keep_rechecking(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            loop {
                tokio::time::sleep(INTERVAL).await;
                let unleased = self.session.take_unleased().into_iter();
                self.recheck_all(unleased.filter_map(|inode| self.open_file(inode)).collect())
                    .await;
            }
        };
        stop.run_until_cancelled(work).await;
    }

    /// This mount has lost leases. Checks its open files at once, those with pages first.
    pub(super) fn check_open_files(self: &Arc<Self>) {
        self.lapses.fetch_add(1, Ordering::AcqRel);
        let mut open: Vec<_> = self.files.lock().open.values().cloned().collect();
        open.sort_by_cached_key(|file| {
            let inner = file.inner.lock();
            let watch = inner.watch();
            (watch.checked_as_of, !watch.has_pages())
        });
        let mount = Arc::clone(self);
        tokio::spawn(async move { mount.recheck_all(open).await });
    }

    /// To be called when a lock was taken: its owner must not see older pages.
    pub(crate) async fn catch_up(&self, file: &Arc<FileState>) {
        let (has_lapsed, has_pages) = {
            let inner = file.inner.lock();
            let watch = inner.watch();
            (
                watch.checked_as_of != self.lapses.load(Ordering::Acquire),
                watch.has_pages(),
            )
        };
        let is_doubtful = has_pages && (!self.hears_of_changes(file) || Self::has_outdated_pages(file));
        if (has_lapsed || is_doubtful || !self.session.has_leases()) && self.is_watched(file) {
            self.recheck(file).await;
        }
    }

    async fn recheck_all(self: &Arc<Self>, files: Vec<Arc<FileState>>) {
        let lapses = self.lapses.load(Ordering::Acquire);
        for file in files.into_iter().filter(|file| self.is_watched(file)) {
            // A later loss has a task of its own.
            if self.lapses.load(Ordering::Acquire) != lapses {
                return;
            }
            let (mount, needs_request) = (Arc::clone(self), !self.hears_of_changes(&file));
            let Some(file) = self.open_file(file.inode) else {
                continue;
            };
            // One file whose writer or chain is away must not hold up the others.
            let check = tokio::spawn(async move { mount.recheck(&file).await });
            let _ = tokio::time::timeout(PATIENCE, check).await;
            if needs_request {
                tokio::time::sleep(BETWEEN_FILES).await;
            }
        }
    }

    async fn recheck(&self, file: &Arc<FileState>) {
        let lapses = self.lapses.load(Ordering::Acquire);
        if !self.hears_of_changes(file) {
            let refreshed = self.refresh(file, self.deadline()).await;
            if !self.hears_of_changes(file) {
                self.session.note_unleased(&[file.inode]);
            }
            if let Err(error) = refreshed {
                return tracing::debug!(inode = file.inode.0, "its mappings may be outdated: {error}");
            }
        }
        let (others, length, is_changed) = {
            let inner = file.inner.lock();
            let others = inner.history(file.session).others;
            (others, inner.length(), others != inner.watch().length_as_of)
        };
        if is_changed || Self::has_outdated_pages(file) {
            self.refresh_outdated(file, length).await;
        }
        let mut inner = file.inner.lock();
        let watch = inner.watch_mut();
        (watch.length_as_of, watch.checked_as_of) = (others, lapses);
    }

    fn is_watched(&self, file: &FileState) -> bool {
        let kernel = self.session.kernel();
        kernel.is_some_and(|kernel| kernel.is_watched(file.inode))
    }
}
