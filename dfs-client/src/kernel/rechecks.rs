//! Makes up for callbacks that this mount has missed.
//!
//! A callback is missed if this mount was silent, or if the writer was paused or could not reach
//! the leader. Its change still recalls this mount's lease on the file. So an open file without a
//! lease is checked once a second, until it has one again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::state::Kernel;
use crate::data::looking::PATIENCE;
use crate::mount::Mount;
use crate::mount::state::FileState;

const INTERVAL: Duration = Duration::from_secs(1);

/// Open files are not checked all at once, since every mount loses its leases when the leader
/// changes.
const BETWEEN_FILES: Duration = Duration::from_millis(2);

impl Kernel {
    pub(crate) async fn keep_rechecking(self: Arc<Self>, mount: Arc<Mount>, stop: CancellationToken) {
        let work = async {
            loop {
                tokio::time::sleep(INTERVAL).await;
                let unleased = mount.session.take_unleased().into_iter();
                self.recheck_all(&mount, unleased.filter_map(|inode| mount.open_file(inode)).collect())
                    .await;
            }
        };
        stop.run_until_cancelled(work).await;
    }

    /// Checks the open files at once, those with pages first.
    pub(super) fn recheck_open_files(self: Arc<Self>, mount: Arc<Mount>) {
        let mut open = mount.open_files();
        open.sort_by_cached_key(|file| {
            let inner = file.inner.lock();
            let watch = inner.watch();
            (watch.checked_as_of, !watch.has_pages())
        });
        dfs_tasks::spawn(async move { self.recheck_all(&mount, open).await });
    }

    pub(super) async fn recheck_if_doubtful(&self, mount: &Mount, file: &Arc<FileState>) {
        let (has_lapsed, has_pages) = {
            let inner = file.inner.lock();
            let watch = inner.watch();
            (
                watch.checked_as_of != mount.lapses.load(Ordering::Acquire),
                watch.has_pages(),
            )
        };
        let is_doubtful = has_pages && (!mount.hears_of_changes(file) || Self::has_outdated_pages(file));
        if (has_lapsed || is_doubtful || !mount.session.has_leases()) && self.is_watched(file.inode) {
            self.recheck(mount, file).await;
        }
    }

    async fn recheck_all(self: &Arc<Self>, mount: &Arc<Mount>, files: Vec<Arc<FileState>>) {
        let lapses = mount.lapses.load(Ordering::Acquire);
        for file in files.into_iter().filter(|file| self.is_watched(file.inode)) {
            // A later loss has a task of its own.
            if mount.lapses.load(Ordering::Acquire) != lapses {
                return;
            }
            let needs_request = !mount.hears_of_changes(&file);
            let Some(file) = mount.open_file(file.inode) else {
                continue;
            };
            let (kernel, mount) = (Arc::clone(self), Arc::clone(mount));
            // One file whose writer or chain is away must not hold up the others.
            let check = dfs_tasks::spawn(async move { kernel.recheck(&mount, &file).await });
            let _ = tokio::time::timeout(PATIENCE, check).await;
            if needs_request {
                tokio::time::sleep(BETWEEN_FILES).await;
            }
        }
    }

    /// The kernel checks no rights when it reads its pages for an open file.
    fn has_forbidden_pages(file: &FileState) -> bool {
        let inner = file.inner.lock();
        inner.watch().has_pages() && inner.attributes().rights.is_some_and(|rights| !rights.read)
    }

    async fn recheck(&self, mount: &Mount, file: &Arc<FileState>) {
        let lapses = mount.lapses.load(Ordering::Acquire);
        if !mount.hears_of_changes(file) {
            let refreshed = mount.refresh(file, mount.deadline()).await;
            if !mount.hears_of_changes(file) {
                mount.session.note_unleased(&[file.inode]);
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
        if Self::has_forbidden_pages(file) {
            self.refresh_kernel(file, Some(length)).await;
        } else if is_changed || Self::has_outdated_pages(file) {
            self.refresh_outdated(file, length).await;
        }
        let mut inner = file.inner.lock();
        let watch = inner.watch_mut();
        (watch.length_as_of, watch.checked_as_of) = (others, lapses);
    }
}
