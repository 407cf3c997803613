//! Reports written data to the metadata group: its length and times, and whether the file continues
//! to grow without reports.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::wire::callback::Callback;
use dfs_common::wire::lease::{LeaseRun, WriteRecall};
use dfs_common::wire::namespace::{
    Attributes, Caller, NamespaceChange, NamespaceOp, SetAttributes, SetTime, WriteCommit,
};
use dfs_common::{CutEpoch, Error, ErrorCode, Hold, InodeId, Result, SessionId, Timestamp, VolumeId};
use dfs_file::dirty::FLUSH_AGE_MS;
use dfs_file::pending::{CommitReason, GrowingFile, Lengths};
use dfs_file::state::{FileCore, cut_of};
use dfs_net::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::state::FileState;
use super::waiting::timeout;
use crate::meta::{Buffers, SYSTEM};
use crate::mount::Mount;

/// One attempt to commit, and what the file's state was when it began.
struct Sent {
    commit: Option<WriteCommit>,
    /// Number of the pending commit, if there is one.
    number: u64,
    deferred_atime: Option<Timestamp>,
    last_write_at: Timestamp,
    /// The growth that the group knew of before, and the one that it knows of afterwards.
    was: Option<GrowingFile>,
    next: Option<GrowingFile>,
    /// The newest acknowledged write, and the truncation epoch.
    newest: u64,
    cut: CutEpoch,
    /// Writes that preceded every later cut if the group is still in the same epoch.
    acknowledged: BTreeSet<u64>,
    /// The caller waits for the group even if the file is held, so that a commit that is refused
    /// with the end of the hold is made again. Otherwise the next fsync reports it as lost.
    is_awaited: bool,
}

impl Sent {
    fn begin(inner: &mut FileCore, reason: CommitReason, holds: Option<Hold>) -> Self {
        let next = inner.growing_after(reason, holds);
        let pending = inner
            .commit(Lengths::after(next))
            .or_else(|| inner.final_commit(reason));
        let was = inner.growing;
        if pending.is_some() && next.is_none() {
            // From here on no fsync may rely on the growth that this commit ends.
            inner.growing = None;
        }
        let cut = inner.cut();
        let (commit, number) = pending.map_or((None, 0), |(commit, number)| (Some(commit), number));
        Self {
            commit,
            number,
            // It is set only together with a pending commit.
            deferred_atime: inner.deferred_atime.take(),
            last_write_at: inner.last_write_at,
            was,
            next,
            newest: inner.kept.newest(),
            cut,
            acknowledged: inner.kept.may_follow_cuts(cut),
            is_awaited: match reason {
                CommitReason::Synced | CommitReason::Due => true,
                // A program that has synced a file is likely to sync it again.
                CommitReason::Passing | CommitReason::Last => inner.synced_before && commit.is_some(),
            },
        }
    }

    /// The change that is sent, in one with `set`. `None` if there is nothing to send.
    fn op(&self, inode: InodeId, set: Option<(Caller, SetAttributes)>) -> Option<(Caller, NamespaceOp)> {
        let set = match (set, self.deferred_atime) {
            (set, None) => set,
            (set, Some(atime)) => {
                let (caller, mut set) = set.unwrap_or((SYSTEM, SetAttributes::default()));
                set.atime = set.atime.or(Some(SetTime::To(atime)));
                Some((caller, set))
            }
        };
        match (set, self.commit) {
            (Some((caller, set)), commit) => Some((caller, NamespaceOp::SetAttributes { inode, set, commit })),
            (None, Some(commit)) => Some((SYSTEM, NamespaceOp::CommitWrite { inode, commit })),
            (None, None) => None,
        }
    }

    fn succeeded(&self, inner: &mut FileCore, began_ms: u64) {
        let end = self.commit.and_then(|commit| commit.extend_to_bytes).unwrap_or(0);
        inner.kept.committed((self.newest, end), self.cut);
        inner.commit_done(self.number, began_ms);
        if self.commit.is_some() && inner.growing.is_none() {
            inner.growing = self.next;
        }
    }

    fn failed(&self, inner: &mut FileCore, began_ms: u64, error: &Error) {
        // Unless a newer one has replaced it.
        inner.deferred_atime = inner.deferred_atime.or(self.deferred_atime);
        if let Some(was) = self.was {
            inner.doubt_growing(was);
        }
        // A commit that can never succeed must not stay pending forever.
        if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) {
            inner.commit_done(self.number, began_ms);
            inner.kept.forget_lengths(u64::MAX);
            inner.deferred_atime = None;
            inner.growing = None;
        }
    }
}

impl Mount {
    /// For close(2): sends everything to the chains, then commits it to metadata. Costs nothing if
    /// nothing is pending.
    pub(crate) fn flush<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if file.inner.lock().is_quiet() {
                return Ok(());
            }
            self.drain(file, deadline).await?;
            self.commit(file, CommitReason::Last, None, deadline).await?;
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
    pub(super) async fn commit_in_turn(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        mut reason: CommitReason,
        set: Option<(Caller, SetAttributes)>,
        deadline: Instant,
    ) -> Result<Option<Attributes>> {
        loop {
            self.confirm_kept(file, deadline).await?;
            match self.commit_once(file, reason, set, deadline).await {
                // The hold has ended, and the group has found the length. The rest is committed as
                // usual.
                Err(error) if error.code == ErrorCode::HoldLost => {
                    self.stop_growing(file, deadline).await?;
                    reason = CommitReason::Last;
                }
                // Another mount has cut the file since the data was written, so some of it may be
                // gone.
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                    self.outwait_cut(file, deadline).await?;
                }
                outcome => return outcome,
            }
        }
    }

    async fn end_growth_of(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        // The commit that has the turn may be about to begin a growth.
        let _turn = self.turn(file, "commit", deadline).await?;
        if file.inner.lock().growing.is_some() {
            self.commit_in_turn(file, CommitReason::Last, None, deadline).await?;
        }
        Ok(())
    }

    async fn stop_growing(&self, file: &FileState, deadline: Instant) -> Result<()> {
        if file.inner.lock().growing.is_none() {
            return Ok(());
        }
        let fresh = self.fetch_attributes(file.inode, deadline).await;
        let mut inner = file.inner.lock();
        match fresh {
            Ok(fresh) => inner.hold_lost(&fresh),
            // The file was removed, so nothing is left to commit.
            Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => inner.growing = None,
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
        // A length that the group finds later would pass no check of permissions or quotas.
        let may_grow = file.volume == VolumeId::DEFAULT && !self.session.is_of_user();
        let holds = self.session.may_grow(file.inode).filter(|_| may_grow);
        let sent = Sent::begin(&mut file.inner.lock(), reason, holds);
        let sets_mtime = set.as_ref().is_some_and(|(_, set)| set.mtime.is_some());
        let Some((caller, op)) = sent.op(file.inode, set) else {
            return Ok(None);
        };
        let began_ms = self.now_ms();
        // A promised length must not overwrite what others did after the hold was lost.
        let within = sent.was.or(sent.next).map(|growing| growing.hold);
        let outcome = if sent.is_awaited {
            self.session.change_and_report(within, caller, op, deadline).await
        } else {
            self.session.change_within(within, caller, op, deadline).await
        };
        let mut inner = file.inner.lock();
        match outcome {
            Ok(change) => {
                sent.succeeded(&mut inner, began_ms);
                let NamespaceChange::Entry { attributes, .. } = change else {
                    inner.own_change = None;
                    return Ok(None);
                };
                if cut_of(&attributes) == sent.cut {
                    inner.kept.preceded_cuts(&sent.acknowledged);
                }
                inner.learn_own(&attributes);
                if sets_mtime && inner.last_write_at == sent.last_write_at {
                    inner.set_mtime(attributes.mtime);
                }
                Ok(Some(inner.view(&attributes)))
            }
            Err(error) => {
                sent.failed(&mut inner, began_ms, &error);
                Err(error)
            }
        }
    }

    /// After the last close, in a task of its own: commits what is pending, then drops the file's
    /// state.
    pub(crate) async fn finish(self: &Arc<Self>, file: &Arc<FileState>) {
        if let Err(error) = self.flush(file, self.deadline()).await {
            tracing::warn!(
                inode = file.inode.0,
                "it could not be flushed after its last close: {error}"
            );
            // The loss of dirty bytes has been logged already. A length that could not be committed
            // is given up here, unless an fsync promised it. In that case `tend` tries again until
            // the group has received the length or found it in the chunks.
            let expired = self.check_session(file).is_err();
            let mut inner = file.inner.lock();
            if inner.opens == 0 && inner.dirty.is_empty() && (expired || inner.growing.is_none()) {
                inner.pending = None;
                inner.kept.forget_lengths(u64::MAX);
                inner.deferred_atime = None;
                inner.growing = None;
            }
        }
        self.forget_if_idle(file);
    }

    /// Commits what is on the chains, in a task of its own.
    pub(super) fn commit_soon(self: &Arc<Self>, file: &Arc<FileState>) {
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        tokio::spawn(async move {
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

    /// Periodic work: sends old slabs and old pending commits, and drops the state of files that
    /// are no longer open.
    pub(crate) fn tend(self: &Arc<Self>) {
        let now_ms = self.now_ms();
        self.sync_old();
        for file in self.busy_files() {
            self.kick(&file, FLUSH_AGE_MS);
            let (due, closed, expired) = {
                let inner = file.inner.lock();
                let closed = inner.opens == 0;
                let due = if closed {
                    inner.growing.is_some()
                } else {
                    inner.is_commit_due(now_ms)
                };
                (due, closed, self.check_session(&file).is_err())
            };
            if due && (closed || !expired) && file.commit_turn.try_lock().is_ok() {
                if closed {
                    let (mount, file) = (Arc::clone(self), Arc::clone(&file));
                    tokio::spawn(async move { mount.finish(&file).await });
                } else {
                    self.commit_soon(&file);
                }
            }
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
        tokio::spawn(async move { mount.return_locks(session, inode).await });
    }

    fn written(&self) -> Vec<InodeId> {
        self.busy_files().iter().map(|file| file.inode).collect()
    }

    fn has_growing(&self) -> bool {
        let open: Vec<_> = self.files.lock().open.values().cloned().collect();
        open.iter().any(|file| file.inner.lock().growing.is_some())
    }

    async fn lease_held(self: &Arc<Self>, written: &[InodeId]) {
        self.lease_held_files(written).await;
    }

    fn carry_out(self: &Arc<Self>, run: LeaseRun, callback: Callback) {
        let mount = Arc::clone(self);
        tokio::spawn(async move { mount.answer_callback(run, callback).await });
    }

    fn leases_ended(self: &Arc<Self>) {
        self.check_open_files();
        self.report_programs();
    }

    fn write_back(self: &Arc<Self>, run: LeaseRun, recall: WriteRecall) {
        let mount = Arc::clone(self);
        tokio::spawn(async move { mount.return_write_lease(run, recall).await });
    }
}
