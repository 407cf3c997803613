//! Syncs of all files of a mount, in the background and on request.
//!
//! The kernel does not tell a FUSE file system about sync(2) and syncfs(2). So the mount itself
//! syncs data that has been on the chains for [`SYNC_AGE_MS`], with one sync per chain for all its
//! files. A user who runs sync(1) and waits that long gets what sync(1) promises.
//! [`Mount::sync_all`] does the same at once.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use dfs_common::{ChainId, Epoch, Error, ErrorCode, Level, Result};
use dfs_file::pending::CommitReason;
use dfs_file::state::FileCore;
use dfs_file::unsynced::UnsyncedWrites;
use dfs_net::BoxFuture;
use dfs_tasks::contained;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::join_all;
use crate::mount::Mount;
use crate::mount::state::FileState;

/// Acknowledged data is synced after this long, even without an fsync.
pub(crate) const SYNC_AGE_MS: u64 = 1_500;

impl Mount {
    /// The next number. One is taken for every request to a chain that a sync may have to cover,
    /// and for every answer.
    pub(super) fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// A write without the sync flag is about to be sent.
    pub(super) fn note_start(&self, file: &FileState, chain: ChainId) {
        let (level, now_ms) = (file.write_level, self.now_ms());
        let number = self.next_number();
        file.inner.lock().unsynced_mut().starts(chain, number);
        self.background.lock().touch(level, chain, now_ms).starts(chain, number);
    }

    /// The write was acknowledged in this epoch. Returns the number of the acknowledgement.
    pub(super) fn note_acknowledged(&self, file: &FileState, chain: ChainId, epoch: Epoch) -> u64 {
        let (level, now_ms) = (file.write_level, self.now_ms());
        let number = self.next_number();
        file.inner
            .lock()
            .unsynced_mut()
            .acknowledged(chain, number, (epoch, level));
        let mut background = self.background.lock();
        background
            .touch(level, chain, now_ms)
            .acknowledged(chain, number, (epoch, level));
        number
    }

    /// Notes what syncs of the whole mount have made durable of this file.
    pub(super) fn drop_synced(&self, file: &FileState, inner: &mut FileCore) {
        let background = self.background.lock();
        let level = file.write_level;
        for (chain, number) in inner
            .unsynced_mut()
            .drop_durable(|chain| background.durable(level, chain))
        {
            inner.kept_mut().synced(chain, number);
        }
    }

    /// Syncs in the background what is old enough, unless such a sync is running.
    pub(super) fn sync_old(self: &Arc<Self>) {
        let due = {
            let mut background = self.background.lock();
            let due = background.due(self.now_ms(), SYNC_AGE_MS);
            if background.busy || due.is_empty() {
                return;
            }
            background.busy = true;
            due
        };
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move {
            if let Err(error) = contained(mount.sync_due(due, mount.deadline())).await {
                tracing::debug!("a sync in the background failed, and will be tried again: {error}");
            }
            mount.background.lock().busy = false;
        });
    }

    fn sync_due(
        self: &Arc<Self>,
        due: Vec<(Level, ChainId, UnsyncedWrites)>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut tasks = JoinSet::new();
            for (level, chain, writes) in due {
                let mount = Arc::clone(self);
                tasks.spawn(dfs_tasks::erased(async move {
                    mount.sync_for_all(level, chain, &writes, deadline).await
                }));
            }
            join_all(tasks).await?;
            let files: Vec<_> = {
                let mut files = self.files.lock();
                let background = self.background.lock();
                files.drop_synced_of_closed(|level, chain| background.durable(level, chain));
                files.open.values().cloned().collect()
            };
            for file in files {
                self.drop_synced(&file, &mut file.inner.lock());
            }
            Ok(())
        })
    }

    async fn sync_for_all(
        self: &Arc<Self>,
        level: Level,
        chain: ChainId,
        writes: &UnsyncedWrites,
        deadline: Instant,
    ) -> Result<()> {
        let whose = (self.session.id(), dfs_common::InodeId(0));
        let synced = self.chunks.sync(chain, level, writes.since(), whose, deadline).await;
        let outcome = match synced {
            Ok(()) => {
                let mut background = self.background.lock();
                background.durable.entry((level, chain)).or_default().add(writes);
                Ok(())
            }
            Err(error) if error.code == ErrorCode::UnsyncedLost => self.recover(level, chain, &error, deadline).await,
            Err(error) => return Err(error),
        };
        // What could not be written again yet stays due.
        if outcome
            .as_ref()
            .err()
            .is_none_or(|error| error.code == ErrorCode::UnsyncedLost)
        {
            self.background.lock().synced(level, chain, writes, self.now_ms());
        }
        outcome
    }

    /// A chain has lost unsynced writes of this mount. Those of open files are sent again, or
    /// recorded as an error of the file.
    async fn recover(self: &Arc<Self>, level: Level, chain: ChainId, lost: &Error, deadline: Instant) -> Result<()> {
        let (files, closed) = {
            let files = self.files.lock();
            let concerned =
                |file: &&Arc<FileState>| file.write_level == level && file.inner.lock().unsynced().contains(chain);
            let open: Vec<_> = files.open.values().filter(concerned).cloned().collect();
            (open, files.closed_on(chain))
        };
        tracing::warn!(
            "{lost}; {} open and {} closed files have written there",
            files.len(),
            closed.len()
        );
        // The bytes of closed files are not kept. An fsync after the next open reports their loss
        // too.
        let mut outcome = Ok(());
        for file in files {
            let (writes, errors, rewrites) = {
                let inner = file.inner.lock();
                (inner.unsynced().all(), inner.errors().total(), inner.rewrites())
            };
            let writes = writes.into_iter().filter(|(on, _)| *on == chain).collect();
            outcome = outcome.and(self.sync_chains(&file, writes, deadline).await);
            if file.inner.lock().rewrites() != rewrites {
                // Mounts that read the file while it lacked the lost data must notice that it has
                // changed.
                let reported = self.commit(&file, CommitReason::Passing, None, deadline).await;
                outcome = outcome.and(reported.map(|_| ()));
            }
            if file.inner.lock().errors().total() != errors {
                outcome = outcome.and(Err(lost.clone()));
            }
        }
        for writes in closed {
            // The file may have been written only after the loss.
            let whose = (self.session.id(), dfs_common::InodeId(0));
            match self.chunks.sync(chain, level, writes.since(), whose, deadline).await {
                Ok(()) => {
                    let mut background = self.background.lock();
                    background.durable.entry((level, chain)).or_default().add(&writes);
                }
                Err(error) if error.code == ErrorCode::UnsyncedLost => self.background.lock().lost = Some(error),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    /// Makes durable everything that was written through this mount so far, and every change of
    /// names and attributes. An error that an fsync of a file would report is returned here, and
    /// the fsync still reports it. A change that was refused after the mount had shown it is
    /// returned once.
    pub(crate) fn sync_all(self: &Arc<Self>, deadline: Instant) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.make_durable(deadline).await?;
            // Only one error is returned, and the next sync returns the next one.
            if let Some(refused) = self.session.unreported_since_sync() {
                return Err(refused);
            }
            let files = self.open_files();
            let unreported = files.iter().find_map(|file| file.inner.lock().errors().unreported());
            match unreported {
                Some(error) => Err(error),
                None => self.background.lock().lost.take().map_or(Ok(()), Err),
            }
        })
    }

    /// Like [`Mount::sync_all`], but it leaves earlier errors to whoever they concern.
    pub(super) async fn make_durable(self: &Arc<Self>, deadline: Instant) -> Result<()> {
        let files = self.busy_files();
        for file in &files {
            self.kick(file, 0);
        }
        let mut outcome = Ok(());
        for file in files {
            let sent = async {
                self.drain(&file, deadline).await?;
                self.commit(&file, CommitReason::Passing, None, deadline).await
            };
            outcome = outcome.and(sent.await.map(|_| ()));
        }
        outcome = outcome.and(self.session.wait_reported(deadline).await);
        let due = self.background.lock().due(self.now_ms(), 0);
        outcome.and(self.sync_due(due, deadline).await)
    }
}
