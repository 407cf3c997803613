//! Has the other mounts that use a file bring their kernels up to date, and answers their
//! callbacks.
//!
//! A change of a file that is open elsewhere waits for up to two callbacks. One before it has the
//! others write back their stores, which would otherwise replace this later change. One after it
//! drops their pages and gives them the new length. `dfs_file::readers` says when either is
//! needless.
//!
//! Invariant: nothing that a callback waits for depends on another callback. So no turn of the file
//! is held meanwhile, and pages that the kernel writes back are called for in the background.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::callback::{Callback, CallbackKind, FileUse};
use dfs_common::wire::lease::LeaseRun;
use dfs_common::{InodeId, Result};
use tokio::time::Instant;

use crate::mount::Mount;
use crate::mount::state::FileState;

/// Pages that the kernel writes back within this time share one callback.
const GATHER: Duration = Duration::from_millis(10);

/// How long a call waits for the releases of closed descriptors, and in which steps.
const CLOSES_PATIENCE: Duration = Duration::from_secs(2);
const CLOSES_STEP: Duration = Duration::from_millis(1);

/// How long a recall waits for a new program to take over the kernel. The leader waits longer.
const TAKEOVER_PATIENCE: Duration = Duration::from_secs(5);

impl Mount {
    /// Waits until no other kernel has pages of the file, and each has this length.
    pub(super) async fn call_readers(&self, file: &FileState, length_bytes: Option<u64>) {
        let calling = file.inner.lock().readers_mut().begin();
        let mut answer = None;
        if !self.session.is_leader_away() {
            match self
                .session
                .call_back(file.inode, CallbackKind::DropPages { length_bytes })
                .await
            {
                Ok(file_use) => answer = Some(file_use),
                Err(error) => {
                    tracing::info!(
                        inode = file.inode.0,
                        "mappings on other mounts may see this change late: {error}"
                    );
                    self.session.note_leader_away();
                }
            }
        }
        file.inner.lock().readers_mut().end(calling, answer);
    }

    /// Makes a truncation, an extension or a hole, between the callbacks that it needs.
    pub(super) async fn between_callbacks<T>(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        deadline: Instant,
        change: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        // The grant says whether the file is open elsewhere.
        if !self.may_buffer(file) && !self.session.is_alone() {
            drop(self.lease(file, deadline).await?);
        }
        if file.inner.lock().readers().may_have_pages() {
            self.call_readers(file, None).await;
        }
        let outcome = change.await;
        let (file_use, length) = {
            let inner = file.inner.lock();
            (inner.readers().file_use(), inner.length())
        };
        // Also after an error, since a part may be done.
        if file_use == FileUse::Open {
            self.call_readers(file, Some(length)).await;
        }
        outcome
    }

    /// The kernel has written back a page while other kernels may have it.
    pub(super) fn call_readers_soon(self: &Arc<Self>, file: &Arc<FileState>) {
        let (mount, used, file) = (Arc::clone(self), self.using(file), Arc::clone(file));
        dfs_tasks::spawn(async move {
            let _used = used;
            while file.owes_callback() {
                tokio::time::sleep(GATHER).await;
                mount.publish(&file).await;
            }
        });
    }

    /// Waits until other mounts see the pages that the kernel has written back.
    pub(crate) async fn publish(&self, file: &FileState) {
        if file.owes_callback() {
            self.call_readers(file, None).await;
        }
    }

    /// Waits until every mount has released the locks and programs of this file whose descriptors
    /// are closed. Kernels report the last close in the background.
    pub(crate) async fn finish_closes_everywhere(&self, inode: InodeId) {
        let ((), called) = tokio::join!(
            self.finish_closes(inode),
            self.session.call_back(inode, CallbackKind::FinishCloses)
        );
        if let Err(error) = called {
            tracing::debug!(inode = inode.0, "a closed descriptor may still be in the way: {error}");
        }
    }

    /// The same for this mount alone.
    pub(crate) async fn finish_closes(&self, inode: InodeId) {
        if let Some(pages) = self.pages.get() {
            pages.closes_arrived(inode).await;
        }
        let until = Instant::now() + CLOSES_PATIENCE;
        let is_releasing = || {
            self.open_file(inode).is_some_and(|file| file.lockers.is_unlocking())
                || self.programs.lock().is_ending(inode)
        };
        while is_releasing() && Instant::now() < until {
            tokio::time::sleep(CLOSES_STEP).await;
        }
    }

    /// A new program gets recalls before it has taken over the kernel's pages. Waits for that, or
    /// until it `is_ready` for less.
    pub(crate) async fn wait_for_takeover(&self, is_ready: impl Fn() -> bool) {
        let until = Instant::now() + TAKEOVER_PATIENCE;
        while self.inherits_pages.load(Ordering::Relaxed) && !is_ready() && Instant::now() < until {
            tokio::time::sleep(CLOSES_STEP).await;
        }
    }

    /// Carries out another mount's callback, and answers it.
    pub(super) async fn answer_callback(&self, run: LeaseRun, Callback { number, inode, kind }: Callback) {
        let file_use = match kind {
            CallbackKind::DropPages { length_bytes } => {
                self.wait_for_takeover(|| self.pages.get().is_some()).await;
                if let Some(file) = self.open_file(inode) {
                    file.inner.lock().watch_mut().called_back();
                }
                match self.pages.get() {
                    Some(pages) => pages.refresh(self, inode, length_bytes).await,
                    None => FileUse::Closed,
                }
            }
            CallbackKind::Leaving => self.note_leaving(inode).await,
            CallbackKind::FinishCloses => {
                self.finish_closes(inode).await;
                FileUse::Closed
            }
        };
        self.session.answer_callback(run, number, file_use).await;
    }
}
