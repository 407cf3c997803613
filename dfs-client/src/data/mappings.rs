//! Keeps what programs see in mapped files up to date.
//!
//! Before a program reads a file with read(2), the kernel asks for its attributes, and drops its
//! cached pages if the file has changed. It does not ask before a program reads a mapped page. So
//! this mount has the kernel drop the pages of open files when another mount is about to change
//! them. It only hears of that while it has a caching lease on the file (see `dfs_lease`). If it
//! has none, it checks the file from time to time.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{Backoff, InodeId};
use tokio::time::Instant;

use super::state::FileState;
use crate::mount::Mount;

/// A file that several mounts use at the same time is checked again after these times, each twice
/// the last one. No lease on it is granted within half a second after a change.
const CHECKS: Backoff = Backoff::new(Duration::from_millis(40), Duration::from_millis(640));

/// Attributes are current enough for a read if they came within this time. If the read is part of
/// read(2), they came just before it.
const CURRENT_MS: u64 = 2;

/// How long a read waits for the metadata group. Then it returns what the chains have.
const PATIENCE: Duration = Duration::from_secs(2);

/// A recall waits this long for the kernel to drop pages. A page that is being read may need an
/// answer from the leader, which waits for this recall.
const DROP_PATIENCE: Duration = Duration::from_millis(10);

/// How long a check waits for a moment without reads before it has the pages dropped.
const READS_PATIENCE: Duration = Duration::from_millis(100);

/// When leases are lost, this many open files are checked.
const CHECKED_TOGETHER: usize = 1_024;

/// They are not checked all at once, since every mount loses its leases when the leader changes.
const BETWEEN_FILES: Duration = Duration::from_millis(2);

impl Mount {
    /// Whether this mount will be told before another one changes the file.
    fn hears_of_changes(&self, file: &FileState) -> bool {
        self.may_buffer(file) || self.session.vouches(&file.inner.lock().attributes)
    }

    /// To be called before the kernel reads pages. Gets the present attributes, so that other
    /// mounts send what they have buffered. Returns the number of changes by others up to now.
    pub(super) async fn look_before_read(&self, file: &FileState, deadline: Instant) -> u64 {
        let looked_ms = file.inner.lock().watch.looked_ms;
        if self.now_ms() > looked_ms + CURRENT_MS {
            self.look_for_changes(file, deadline).await;
        }
        file.inner.lock().foreign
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

    /// The kernel has pages of this file that were current after `foreign` changes by others. Has
    /// it drop them after the next one.
    pub(crate) fn watch_pages(self: &Arc<Self>, file: &Arc<FileState>, foreign: u64) {
        if self.hears_of_changes(file) || self.check_session(file).is_err() {
            return;
        }
        {
            let watch = &mut file.inner.lock().watch;
            if !watch.has_pages || std::mem::replace(&mut watch.is_running, true) {
                return;
            }
        }
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        tokio::spawn(async move {
            mount.watch(&file, foreign).await;
            let foreign = {
                let mut inner = file.inner.lock();
                inner.watch.is_running = false;
                (inner.opens > 0).then_some(inner.foreign)
            };
            // A lease may have been recalled since the last check.
            if let Some(foreign) = foreign {
                mount.watch_pages(&file, foreign);
            }
        });
    }

    async fn watch(self: &Arc<Self>, file: &Arc<FileState>, mut foreign: u64) {
        let mut checks = CHECKS;
        while file.inner.lock().opens > 0 && self.check_session(file).is_ok() {
            tokio::time::sleep(checks.next_pause()).await;
            if self.refresh(file, self.deadline()).await.is_err() {
                continue;
            }
            let now = file.inner.lock().foreign;
            if now != foreign {
                outwait_page_reads(file).await;
                // The next open checks the pages, and may have begun to read under another state.
                if file.inner.lock().opens == 0 {
                    return;
                }
                self.drop_pages(vec![Arc::clone(file)]).await;
                foreign = now;
                checks.reset();
            }
            if self.hears_of_changes(file) {
                return;
            }
        }
    }

    /// This mount has lost leases, so others may change the files that it has open.
    pub(super) fn watch_open_files(self: &Arc<Self>) {
        let open: Vec<_> = self.files.lock().open.values().cloned().collect();
        let current = open.into_iter().filter_map(|file| {
            let inner = file.inner.lock();
            let foreign = inner.watch.has_pages.then_some(inner.foreign);
            drop(inner);
            foreign.map(|foreign| (file, foreign))
        });
        let current: Vec<_> = current.take(CHECKED_TOGETHER).collect();
        let mount = Arc::clone(self);
        tokio::spawn(async move {
            for (file, foreign) in current {
                mount.watch_pages(&file, foreign);
                tokio::time::sleep(BETWEEN_FILES).await;
            }
        });
    }

    /// Has the kernel drop its pages of those of these inodes that are open here.
    pub(super) async fn drop_pages_of(&self, inodes: &[InodeId]) {
        let open: Vec<_> = {
            let files = self.files.lock();
            inodes
                .iter()
                .filter_map(|inode| files.open.get(inode).cloned())
                .collect()
        };
        self.drop_pages(open).await;
    }

    /// Waits until the kernel has no pages from before the last change by another mount.
    pub(crate) async fn drop_outdated_pages(self: &Arc<Self>, file: &Arc<FileState>) {
        let mut progress = file.progress.subscribe();
        let foreign = {
            let mut inner = file.inner.lock();
            inner.watch.has_pages = true;
            inner.foreign
        };
        self.drop_pages(vec![Arc::clone(file)]).await;
        let dropped =
            async { while !file.inner.lock().page_time.has_dropped(foreign) && progress.changed().await.is_ok() {} };
        // A page that is being read or written is dropped only afterwards.
        if tokio::time::timeout(PATIENCE, dropped).await.is_err() {
            tracing::warn!(
                inode = file.inode.0,
                "the kernel has not dropped its pages in time, so a read may miss another mount's write"
            );
        }
    }

    pub(super) fn drop_pages_soon(self: &Arc<Self>, file: &Arc<FileState>) {
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        tokio::spawn(async move { mount.drop_pages(vec![file]).await });
    }

    /// Has the kernel drop the pages of these files, so that programs that have mapped them read
    /// them again. Pages that are being read or written may be dropped after this has returned.
    async fn drop_pages(&self, mut files: Vec<Arc<FileState>>) {
        let Some(kernel) = self.session.kernel() else { return };
        files.retain(|file| {
            let watch = &mut file.inner.lock().watch;
            watch.has_pages && watch.drops.want()
        });
        let drops: Vec<_> = files
            .into_iter()
            .map(|file| {
                let (kernel, turns) = (Arc::clone(&kernel), Arc::clone(&self.page_drops));
                tokio::spawn(async move {
                    let _turn = turns.acquire_owned().await;
                    let drop_now = move || {
                        let start = || {
                            let mut inner = file.inner.lock();
                            inner.watch.drops.start().then_some(inner.foreign)
                        };
                        while let Some(foreign) = start() {
                            kernel.drop_pages(file.inode);
                            file.inner.lock().page_time.dropped(foreign);
                            file.tick();
                        }
                    };
                    let _ = tokio::task::spawn_blocking(drop_now).await;
                })
            })
            .collect();
        let all = async {
            for drop in drops {
                let _ = drop.await;
            }
        };
        let _ = tokio::time::timeout(DROP_PATIENCE, all).await;
    }
}

/// A read that is cut short by a truncation tells the kernel the new length. The kernel ignores
/// that if it was told to drop pages during the read, and shows zeros up to the old length.
async fn outwait_page_reads(file: &FileState) {
    let until = Instant::now() + READS_PATIENCE;
    while file.page_reads.try_write().is_err() && Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
