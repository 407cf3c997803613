//! Reports written data to the metadata group: its length and times, and whether the file continues
//! to grow without reports.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::callback::Callback;
use dfs_common::wire::lease::{LeaseRun, WriteRecall};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceChange, NamespaceOp, SetAttributes};
use dfs_common::{ErrorCode, InodeId, Result, SessionId, VolumeId};
use dfs_file::attempt::CommitAttempt;
use dfs_file::dirty::FLUSH_AGE_MS;
use dfs_file::pending::{CommitReason, PendingChanges};
use dfs_net::BoxFuture;
use dfs_tasks::inline::{self, StartOutcome};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::timeout;
use crate::meta::{Buffers, SYSTEM};
use crate::mount::Mount;
use crate::mount::state::FileState;

/// How long a close waits for its announcement, so that it comes before what the program does next.
const ANNOUNCE_PATIENCE: Duration = Duration::from_millis(250);

/// A file that is being written has a commit every second.
const IDLE_GROWTH_MS: u64 = 1_500;

impl Mount {
    /// Sends everything to the chains, then commits it to metadata. Costs nothing if nothing is
    /// pending.
    pub(crate) fn flush<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        self.flush_for(file, CommitReason::Last, deadline)
    }

    /// The same for close(2), which also announces a finished write.
    pub(crate) async fn flush_at_close(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        self.flush_for(file, CommitReason::Close, deadline).await?;
        if file.unannounced() == PendingChanges::Writes {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            // For a held file this only queues a change, which is not worth a change of threads.
            if let StartOutcome::Waiting(announced) = inline::start(async move { mount.announce(&file).await })
                && !self.session.is_leader_away()
            {
                let _ = tokio::time::timeout(ANNOUNCE_PATIENCE, announced).await;
            }
        }
        Ok(())
    }

    /// Tells the group of a finished write that an earlier commit has covered. No data depends on
    /// it, so no caller gets its error.
    async fn announce(&self, file: &FileState) {
        let (inode, commit) = (file.inode, file.inner.lock().take_announcement());
        if let Some(commit) = commit
            && self.check_session(file).is_ok()
            && let Err(error) = self
                .session
                .change(SYSTEM, NamespaceOp::CommitWrite { inode, commit }, self.deadline())
                .await
        {
            tracing::info!(inode = inode.0, "the feed of changes may miss this write: {error}");
        }
    }

    fn flush_for<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        reason: CommitReason,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if file.is_quiet() {
                return Ok(());
            }
            self.drain(file, deadline).await?;
            self.commit(file, reason, None, deadline).await?;
            // A change of the file may have been refused after the mount had shown it. Each handle
            // reports that (`Session::refused`).
            self.forget_foreseen();
            Ok(())
        })
    }

    /// Sends the pending commit to metadata, in one command with `set` if there is one. `None` if
    /// there was nothing to send.
    pub(crate) fn commit<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        reason: CommitReason,
        set: Option<(Caller, SetAttributes)>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Option<Attributes>>> {
        Box::pin(async move {
            let _turn = self.turn(file, "commit", deadline).await?;
            self.commit_in_turn(file, reason, set, deadline).await
        })
    }

    /// Waits for the commit turn, which is needed to change a file's length or to commit one.
    pub(super) async fn turn<'a>(
        &self,
        file: &'a FileState,
        what: &str,
        deadline: Instant,
    ) -> Result<tokio::sync::MutexGuard<'a, ()>> {
        timeout(deadline, file.commit_turn.lock(), || {
            format!("{what} of inode {}: an earlier commit has not finished", file.inode)
        })
        .await
    }

    /// Like [`Mount::commit`], for a caller that holds the commit turn.
    pub(super) fn commit_in_turn<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        mut reason: CommitReason,
        set: Option<(Caller, SetAttributes)>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Option<Attributes>>> {
        Box::pin(async move {
            loop {
                self.confirm_kept(file, deadline).await?;
                match self.commit_once(file, reason, set, deadline).await {
                    // The hold has ended, and the group has found the length. The rest is committed
                    // as usual.
                    Err(error) if error.code == ErrorCode::HoldLost => {
                        self.stop_growing(file, deadline).await?;
                        if reason != CommitReason::Close {
                            reason = CommitReason::Last;
                        }
                    }
                    // Another mount has cut the file since the data was written, so some of it may
                    // be gone.
                    Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                        self.outwait_cut(file, deadline).await?;
                    }
                    outcome => return outcome,
                }
            }
        })
    }

    async fn end_growth_of(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        // The commit that has the turn may be about to begin a growth.
        let _turn = self.turn(file, "commit", deadline).await?;
        if file.is_growing() {
            self.commit_in_turn(file, CommitReason::Last, None, deadline).await?;
        }
        Ok(())
    }

    async fn stop_growing(&self, file: &FileState, deadline: Instant) -> Result<()> {
        if !file.is_growing() {
            return Ok(());
        }
        let fresh = self.fetch_attributes(file.inode, deadline).await;
        let mut inner = file.inner.lock();
        match fresh {
            Ok(fresh) => inner.hold_lost(&fresh),
            // The file was removed, so nothing is left to commit.
            Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => inner.end_growth(),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn commit_once(
        &self,
        file: &FileState,
        reason: CommitReason,
        set: Option<(Caller, SetAttributes)>,
        deadline: Instant,
    ) -> Result<Option<Attributes>> {
        if file
            .inner
            .lock()
            .attributes()
            .file
            .as_ref()
            .is_some_and(|it| it.data != file.data())
            && !file.is_quiet()
        {
            // Only writes that no close has acknowledged can be this late.
            let lost = dfs_common::Error::from(crate::mount::reason::Reason::WritesOvertaken(file.inode));
            self.session.losses.note(&lost);
            file.inner.lock().lose_commit(lost.clone());
            return Err(lost);
        }
        let room = if self.session.holds(file.inode) {
            self.draw_growth(file, reason, deadline).await
        } else {
            None
        };
        let holds = self.session.may_grow(file.inode).filter(|_| room.is_some());
        file.committed_ms.store(self.now_ms(), Ordering::Relaxed);
        let sent = CommitAttempt::begin(&mut file.inner.lock(), reason, holds);
        let mtime = set.as_ref().and_then(|(_, set)| set.mtime);
        let Some((caller, op)) = sent.op(file.inode, set, SYSTEM) else {
            return Ok(None);
        };
        let began_ms = self.now_ms();
        let within = sent.within();
        let outcome = if sent.is_awaited() {
            self.session.change_and_report(within, caller, op, deadline).await
        } else {
            self.session.change_within(within, caller, op, deadline).await
        };
        drop(room);
        let mut inner = file.inner.lock();
        match outcome {
            Ok(NamespaceChange::Entry { attributes, .. }) => {
                Ok(sent.succeeded(&mut inner, began_ms, Some(&attributes), mtime))
            }
            Ok(_) => Ok(sent.succeeded(&mut inner, began_ms, None, mtime)),
            Err(error) => {
                sent.failed(&mut inner, began_ms, &error);
                // With `set`, perhaps only that is forbidden.
                if error.code.is_forbidden() && set.is_none() {
                    let lost = error
                        .clone()
                        .context(format!("inode {}: its last writes are not recorded", file.inode));
                    self.session.losses.note(&lost);
                    inner.lose_commit(lost);
                }
                Err(error)
            }
        }
    }

    /// After the last close, in a task of its own: commits what is pending, then drops the file's
    /// state.
    pub(crate) async fn finish(self: &Arc<Self>, file: &Arc<FileState>) {
        if let Err(error) = self.flush_for(file, CommitReason::Close, self.deadline()).await {
            tracing::warn!(
                inode = file.inode.0,
                "it could not be flushed after its last close: {error}"
            );
            // The loss of dirty bytes has been logged already. A length that could not be committed
            // is given up here, unless an fsync promised it. In that case `tend` tries again until
            // the group has received the length or found it in the chunks.
            let expired = self.check_session(file).is_err();
            let mut inner = file.inner.lock();
            if inner.is_closed() && inner.dirty().is_empty() && (expired || inner.growing().is_none()) {
                if !inner.is_committed() {
                    self.session
                        .losses
                        .note(&error.context(format_args!("the length of inode {}", file.inode)));
                }
                inner.abandon_commit();
            }
        }
        self.forget_if_idle(file);
        if file.unannounced() != PendingChanges::Nothing {
            self.announce(file).await;
        }
    }

    /// Commits what is on the chains, in a task of its own.
    pub(super) fn commit_soon(self: &Arc<Self>, file: &Arc<FileState>) {
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        dfs_tasks::spawn(async move {
            loop {
                let began_ms = mount.now_ms();
                if let Err(error) = mount.commit(&file, CommitReason::Due, None, mount.deadline()).await {
                    tracing::debug!(inode = file.inode.0, "a background commit failed: {error}");
                    return;
                }
                // What arrived while a commit waited for a new leader is overdue by now.
                let now_ms = mount.now_ms();
                if now_ms < began_ms + FLUSH_AGE_MS || !file.inner.lock().is_commit_due(now_ms) {
                    return;
                }
            }
        });
    }

    /// Whether [`Mount::tend`] has nothing to do before the next write.
    pub(crate) fn is_idle(&self) -> bool {
        self.busy_files().is_empty() && self.background.lock().due(self.now_ms(), 0).is_empty()
    }

    /// Returns the room that a volume counts for a growing file which is no longer written.
    fn end_idle_growth(self: &Arc<Self>, file: Arc<FileState>, now_ms: u64) {
        let is_idle = now_ms.saturating_sub(file.committed_ms.load(Ordering::Relaxed)) >= IDLE_GROWTH_MS;
        if is_idle && file.volume != VolumeId::DEFAULT && file.is_growing() && self.check_session(&file).is_ok() {
            file.committed_ms.store(now_ms, Ordering::Relaxed);
            let mount = Arc::clone(self);
            dfs_tasks::spawn(async move { mount.end_growth(&[file.inode], mount.deadline()).await });
        }
    }

    /// Periodic work: sends old slabs and old pending commits, and drops the state of files that
    /// are no longer open.
    pub(crate) fn tend(self: &Arc<Self>) {
        if self.session.lockout().is_some() {
            return;
        }
        let now_ms = self.now_ms();
        self.sync_old();
        for file in self.busy_files() {
            self.kick(&file, FLUSH_AGE_MS);
            let (due, closed, expired) = {
                let inner = file.inner.lock();
                let closed = inner.is_closed();
                let due = if closed {
                    inner.growing().is_some()
                } else {
                    inner.is_commit_due(now_ms)
                };
                (due, closed, self.check_session(&file).is_err())
            };
            if due && (closed || !expired) && file.commit_turn.try_lock().is_ok() {
                if closed {
                    let (mount, file) = (Arc::clone(self), Arc::clone(&file));
                    dfs_tasks::spawn(async move { mount.finish(&file).await });
                } else {
                    self.commit_soon(&file);
                }
            }
            self.end_idle_growth(file, now_ms);
        }
    }
}

impl Buffers for Mount {
    async fn end_growth(self: &Arc<Self>, files: &[InodeId], deadline: Instant) -> bool {
        // All at once, so that they share a round of consensus.
        let mut commits = JoinSet::new();
        for file in files.iter().filter_map(|&inode| self.open_file(inode)) {
            let mount = Arc::clone(self);
            commits.spawn(async move {
                let ended = mount.end_growth_of(&file, deadline).await;
                let inode = file.inode.0;
                ended
                    .inspect_err(|error| {
                        tracing::debug!(inode, "the group has to find its length in the chunks: {error}");
                    })
                    .is_ok()
            });
        }
        commits.join_all().await.into_iter().all(|has_ended| has_ended)
    }

    fn give_up_locks(self: &Arc<Self>, session: SessionId, inode: InodeId) {
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move { mount.return_locks(session, inode).await });
    }

    fn give_up_room(self: &Arc<Self>, volume: VolumeId) {
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move { mount.yield_room(volume).await });
    }

    async fn flush_files(self: &Arc<Self>, files: &[InodeId], deadline: Instant) {
        let flush = |file: Arc<FileState>| {
            let mount = Arc::clone(self);
            // The file's own fsync and close report an error.
            dfs_tasks::spawn(async move { drop(mount.flush(&file, mount.deadline()).await) })
        };
        let flushes: Vec<_> = files
            .iter()
            .filter_map(|&inode| self.open_file(inode))
            .map(flush)
            .collect();
        for flush in flushes {
            let _ = tokio::time::timeout_at(deadline, flush).await;
        }
    }

    fn written(&self) -> Vec<InodeId> {
        self.busy_files().iter().map(|file| file.inode).collect()
    }

    fn has_growing(&self) -> bool {
        !self.open_files_where(FileState::is_growing).is_empty()
    }

    async fn lease_held(self: &Arc<Self>, written: &[InodeId]) {
        self.lease_held_files(written).await;
    }

    fn carry_out(self: &Arc<Self>, run: LeaseRun, callback: Callback) {
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move { mount.answer_callback(run, callback).await });
    }

    fn leases_ended(self: &Arc<Self>) {
        self.lapses.fetch_add(1, Ordering::AcqRel);
        if let Some(pages) = self.pages.get() {
            Arc::clone(pages).leases_ended(Arc::clone(self));
        }
        self.report_programs();
    }

    fn write_back(self: &Arc<Self>, run: LeaseRun, recall: WriteRecall) {
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move { mount.return_write_lease(run, recall).await });
    }

    async fn settle(self: &Arc<Self>, deadline: Instant) -> bool {
        let synced = self.make_durable(deadline).await;
        let growing = self.open_files_where(FileState::is_growing);
        let growing: Vec<InodeId> = growing.iter().map(|file| file.inode).collect();
        let has_ended = self.end_growth(&growing, deadline).await;
        let synced = synced.and(self.chunks.sync_to_quorum(deadline).await);
        let outcome = synced.and(self.session.wait_reported(deadline).await);
        outcome
            .inspect_err(|error| tracing::warn!("a snapshot cannot have this mount's writes: {error}"))
            .is_ok()
            && has_ended
    }
}
