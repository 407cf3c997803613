//! Write leases on files, and what is written back before they are returned.
//!
//! While a write is buffered, this mount holds the file (docs/internals/client.md) or has its write
//! lease, so that nobody else reads or changes the file without that write. There are two
//! exceptions. If the lease is not granted in time, plain writes continue without it. And a mount
//! that was silent for so long that it has lost the lease checks what others have done before it
//! sends anything that extends the file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::callback::FileUse;
use dfs_common::wire::lease::{LeaseRun, WRITE_LEASES_TOGETHER, WriteGrant, WriteRecall};
use dfs_common::{Error, ErrorCode, InodeId, Result};
use dfs_file::dirty::Slab;
use dfs_file::state::FileCore;
use dfs_file::write_state::{Need, Tenure};
use dfs_net::BoxFuture;
use tokio::sync::MutexGuard;
use tokio::time::Instant;

use super::waiting::{LOOK_EVERY, timeout};
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::{Cover, FileState};

/// Another mount waits at most this long for the writes that are buffered here. After that, it sees
/// the file without them.
const WRITE_BACK: Duration = Duration::from_secs(5);

/// A mount that continues to write keeps its lease for this long when another one wants it.
const BURST: Duration = Duration::from_millis(10);

/// Without a write for this long, a burst is over.
const BURST_PAUSE: Duration = Duration::from_millis(1);

/// Time for the return itself.
const RETURN: Duration = Duration::from_secs(2);

/// A write that is not an append waits this long for a leader. Then it is buffered without the
/// lease.
const PATIENCE: Duration = Duration::from_secs(2);

/// If there is a leader, such a write waits until the holder must have returned the lease. A write
/// beyond the end that is made without the lease looks like garbage to the holder.
const HOLDER_PATIENCE: Duration = WRITE_BACK.saturating_add(Duration::from_secs(1));

/// For this long after a write did not get the lease in time, other writes to the file do not wait
/// for the lease.
const WAIVED: Duration = Duration::from_secs(5);

/// A buffered write of this age should have been sent, and its lease may have passed to another
/// mount.
const LATE_MS: u64 = 800;

/// For this long, a file that the group does not know may be one whose creation is on its way.
const GONE: Duration = Duration::from_secs(1);

/// How long the leases on written files may take when the hold on them ends.
const LEASE_HELD: Duration = Duration::from_millis(300);

impl Mount {
    /// Whether a write to this file may be buffered. To be checked under the lock of the file's
    /// state, so that the end of the lease finds the write.
    pub(crate) fn may_buffer(&self, file: &FileState) -> bool {
        self.session.may_grow(file.inode).is_some() || self.session.may_write(file.inode)
    }

    /// Gets the right to write to the file, and its present attributes.
    pub(super) async fn cover<'a>(
        self: &Arc<Self>,
        file: &'a Arc<FileState>,
        need: Need,
        deadline: Instant,
    ) -> Result<Cover<'a>> {
        if self.may_buffer(file) {
            return Ok(Cover::Unchecked);
        }
        let is_waived = || file.inner.lock().is_lease_waived(Instant::now().into_std());
        if need == Need::IfPossible && (self.session.is_leader_away() || is_waived()) {
            return Ok(Cover::Waived);
        }
        if need == Need::Certain {
            return self.lease(file, deadline).await;
        }
        let last = deadline.min(Instant::now() + HOLDER_PATIENCE);
        loop {
            let until = last.min(Instant::now() + PATIENCE);
            let error = match self.lease_by(file, until, last).await {
                Err(error) if !is_final(&error) => error,
                outcome => return outcome,
            };
            if !self.session.note_leader_away() {
                if error.code == ErrorCode::Timeout && until.max(Instant::now()) < last {
                    continue;
                }
                file.inner.lock().waive_lease(Instant::now().into_std() + WAIVED);
            }
            tracing::info!(inode = file.inode.0, "other mounts may see this write late: {error}");
            return Ok(Cover::Waived);
        }
    }

    /// Gets the write lease, which is not returned before the result is dropped.
    pub(super) async fn lease<'a>(self: &Arc<Self>, file: &'a Arc<FileState>, deadline: Instant) -> Result<Cover<'a>> {
        self.lease_by(file, deadline, deadline).await
    }

    /// Like [`Mount::lease`], if the lease is granted by `granted`. What follows the grant has
    /// until the deadline: a cut that is given up halfway costs the next attempt two seconds.
    fn lease_by<'m, 'a: 'm>(
        self: &'m Arc<Self>,
        file: &'a Arc<FileState>,
        granted: Instant,
        deadline: Instant,
    ) -> BoxFuture<'m, Result<Cover<'a>>> {
        Box::pin(async move {
            let turn = timeout(granted, file.lease_turn.lock(), || {
                format!(
                    "write to inode {}: another request for its lease has not finished",
                    file.inode
                )
            })
            .await?;
            if !self.may_buffer(file) {
                let grant = self.regain(file, granted, deadline).await?;
                // Lost writes that are still in flight count towards the file's length, so wait for
                // them.
                let lost = file.inner.lock().last_overtaken();
                self.arrived(file, lost, deadline).await?;
                file.inner.lock().begin_tenure(Instant::now().into_std());
                self.session.open_to_write(file.inode, grant.number);
            }
            Ok(Cover::Granted { _turn: turn })
        })
    }

    /// Whether the slab lies where it belongs. That can change whenever its sender waits.
    pub(super) fn is_in_place(&self, file: &FileState, slab: &Slab) -> bool {
        // In this order: a task that gets the lease back marks lost writes before it is covered.
        (self.needs_no_lease(file, slab) || self.session.covers(file.inode)) && !file.is_overtaken(slab)
    }

    /// Overwrites go on while the metadata group is away. But a late one could replace what another
    /// mount has written since it took the lease.
    fn needs_no_lease(&self, file: &FileState, slab: &Slab) -> bool {
        let inner = file.inner.lock();
        let may_be_older = self.is_late(slab.since_ms) && inner.had_write_right();
        let is_within = inner.is_within_right(slab.end());
        drop(inner);
        is_within && (!may_be_older || self.session.is_leader_away())
    }

    fn is_late(&self, written_ms: u64) -> bool {
        self.now_ms().saturating_sub(written_ms) >= LATE_MS
    }

    /// Called before a slab is sent. If the lease has expired since it was written, checks that no
    /// other mount has overtaken it. One that extends the file waits for the metadata group as long
    /// as the session lives.
    pub(super) async fn check_end(self: &Arc<Self>, file: &Arc<FileState>, slab: &Slab) -> Result<()> {
        let mut progress = file.progress.subscribe();
        let mut gone_since = None;
        loop {
            if self.is_in_place(file, slab) {
                return Ok(());
            }
            if file.is_overtaken(slab) {
                return Err(overtaken(file));
            }
            self.check_session(file)?;
            let is_within = file.is_within_right(slab.end());
            let granted = || {
                if is_within {
                    Instant::now() + PATIENCE
                } else {
                    self.deadline()
                }
            };
            let error = tokio::select! {
                biased;
                _turn = file.lease_turn.lock() => match self.regain(file, granted(), self.deadline()).await {
                    Ok(_) if file.is_overtaken(slab) => return Err(overtaken(file)),
                    Ok(_) => return Ok(()),
                    Err(error) if is_final(&error) || !self.session.is_leased() => return Err(error),
                    Err(error) => error,
                },
                // The task that has the turn may be waiting for this slab.
                _ = progress.changed() => continue,
                () = tokio::time::sleep(LOOK_EVERY) => continue,
            };
            // The group has refused the file's creation, or has removed the file.
            if error.code == ErrorCode::StaleInode && gone_since.get_or_insert_with(Instant::now).elapsed() >= GONE {
                return Err(error);
            }
            tracing::info!(inode = file.inode.0, "the end of the file is not known: {error}");
            if is_within {
                self.session.note_leader_away();
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Gets the write lease and the present attributes. If this mount still has unsent or
    /// unreported writes that an earlier lease covered, finds out what became of them. The caller
    /// must have the lease turn.
    async fn regain(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        granted: Instant,
        deadline: Instant,
    ) -> Result<WriteGrant> {
        loop {
            // Leases belong to the mount's present session, which must not get them for an earlier
            // one.
            self.check_session(file)?;
            let has_no_writes = !file.inner.lock().has_writes_under_right();
            let grant = self.session.lease_to_write(&[file.inode], granted).await?;
            self.check_session(file)?;
            let is_unfenced = {
                let mut inner = file.inner.lock();
                if grant.after_silence {
                    inner.require_fence();
                }
                inner.readers_mut().granted(file_use(&grant, file.inode));
                inner.needs_fence()
            };
            match grant.present.first() {
                Some(present) => file.inner.lock().learn_fresh(present),
                None => self.refresh(file, deadline).await?,
            }
            let is_undisturbed = file.inner.lock().is_undisturbed();
            if !(has_no_writes || is_undisturbed) || is_unfenced {
                self.drop_overtaken(file);
                let _turn = self.turn(file, "write", deadline).await?;
                self.commit_lengths(file, deadline).await?;
                // The lease has ended. Without it, each further attempt would stop the mount that
                // has it for two seconds.
                if is_unfenced && !self.fence(file, deadline).await? {
                    continue;
                }
                file.inner.lock().fenced();
            }
            self.session.note_checked(file.inode, grant.number);
            return Ok(grant);
        }
    }

    /// Gives up the buffered writes that another mount has overtaken, and returns their room.
    fn drop_overtaken(&self, file: &FileState) {
        let dropped = {
            let mut inner = file.inner.lock();
            let Some(dropped) = inner.drop_overtaken(file.session, |since_ms| self.is_late(since_ms)) else {
                return;
            };
            let error = overtaken(file);
            self.session.losses.note(&error);
            inner.lose(error);
            dropped
        };
        self.give_back(file, dropped);
        file.tick();
    }

    /// Another mount wants to use the file: sends what is buffered here.
    pub(super) async fn return_write_lease(self: &Arc<Self>, run: LeaseRun, recall: WriteRecall) {
        let WriteRecall { inode, grant, to_write } = recall;
        let file = self.open_file(inode);
        if let Some(file) = file.as_ref().filter(|_| to_write) {
            Self::outwait_burst(file).await;
        }
        let until = Instant::now() + WRITE_BACK;
        let mut turn = match &file {
            Some(file) => self.turn_to_return(file, until).await,
            None => None,
        };
        if self.session.start_return(run, inode, grant)
            && let Some(file) = &file
            && !planted::is(Bug::ReturnedUnflushed)
            && let Err(error) = self.write_back_in_turn(file, &mut turn, until).await
        {
            tracing::warn!(inode = inode.0, "other mounts see the last writes late: {error}");
        }
        self.session.report_opens(&[inode]).await;
        let deadline = Instant::now() + RETURN;
        self.session
            .return_write_leases(run, vec![(inode, grant)], deadline)
            .await;
        drop(turn);
    }

    /// Sends what is buffered. If the lease has expired, that needs a new one and therefore the
    /// turn, which is given up then.
    async fn write_back_in_turn(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        turn: &mut Option<MutexGuard<'_, ()>>,
        until: Instant,
    ) -> Result<()> {
        let mut flush = self.flush(file, until);
        while self.session.covers(file.inode) {
            if let Ok(outcome) = tokio::time::timeout(LOOK_EVERY, &mut flush).await {
                return outcome;
            }
        }
        *turn = None;
        flush.await
    }

    /// Waits for the lease turn, so that a write that has just got the lease is added first. A
    /// truncation, or a task that sends lost writes again, may have the turn for longer. Neither
    /// depends on the lease.
    async fn turn_to_return<'a>(&self, file: &'a FileState, until: Instant) -> Option<MutexGuard<'a, ()>> {
        let mut patience = until;
        loop {
            match tokio::time::timeout_at(patience, file.lease_turn.lock()).await {
                Ok(turn) => return Some(turn),
                Err(_) if !file.inner.lock().needs_fence() => return None,
                // The leader takes a return to mean that a silent holder has been fenced.
                Err(_) => patience = Instant::now() + LOOK_EVERY,
            }
        }
    }

    /// Lets several writes in a row use one lease: passing it on costs as much as hundreds of
    /// writes.
    async fn outwait_burst(file: &FileState) {
        let progress = |inner: &FileCore| (inner.dirty().last_write(), inner.readers().last_call());
        loop {
            let (last, call) = {
                let inner = file.inner.lock();
                let (last, call) = progress(&inner);
                // A callback would have to be repeated under the next lease.
                let is_single = |leased: &Tenure| last <= leased.first_write && call == Some(0);
                let is_over = |leased: &Tenure| is_single(leased) || Instant::from_std(leased.since).elapsed() >= BURST;
                if inner.tenure().as_ref().is_none_or(is_over) {
                    return;
                }
                (last, call)
            };
            tokio::time::sleep(BURST_PAUSE).await;
            if call.is_some() && progress(&file.inner.lock()) == (last, call) {
                return;
            }
        }
    }

    /// See [`Buffers::lease_held`](crate::meta::Buffers::lease_held).
    pub(super) async fn lease_held_files(self: &Arc<Self>, written: &[InodeId]) {
        let mut files: Vec<_> = written.iter().filter_map(|&inode| self.open_file(inode)).collect();
        files.retain(|file| !file.is_quiet() && !self.session.may_write(file.inode));
        for files in files.chunks(WRITE_LEASES_TOGETHER) {
            let deadline = Instant::now() + LEASE_HELD;
            let (mut turns, mut inodes) = (Vec::new(), Vec::new());
            for file in files {
                // So that no recall is handled before the answer.
                if let Ok(turn) = tokio::time::timeout_at(deadline, file.lease_turn.lock()).await {
                    turns.push(turn);
                    inodes.push(file.inode);
                }
            }
            if inodes.is_empty() {
                continue;
            }
            match self.session.lease_to_write(&inodes, Instant::now() + LEASE_HELD).await {
                Ok(grant) => {
                    for file in files.iter().filter(|file| inodes.contains(&file.inode)) {
                        file.inner.lock().readers_mut().granted(file_use(&grant, file.inode));
                    }
                    self.session.replace_hold(&inodes, grant.number);
                }
                Err(error) => tracing::info!("other mounts may not see the last writes for a moment: {error}"),
            }
        }
    }

    /// Writes back what is buffered, and makes the next write ask the group again. The caller must
    /// keep writes away.
    pub(crate) async fn end_write_right(self: &Arc<Self>, file: &Arc<FileState>) {
        // The file's own fsync and close report an error.
        let _ = self.flush(file, self.deadline()).await;
        let _turn = self.turn_to_return(file, Instant::now() + RETURN).await;
        let is_sent = file.is_quiet();
        let (run, returned) = self.session.start_returns(|inode| inode != file.inode || !is_sent);
        if !returned.is_empty() {
            self.session.report_opens(&[file.inode]).await;
            self.session
                .return_write_leases(run, returned, Instant::now() + RETURN)
                .await;
        }
    }

    /// Returns the leases on files that nobody has open, so that others need not wait for them.
    pub(crate) fn return_idle_leases(self: &Arc<Self>) {
        let open = || -> BTreeSet<InodeId> { self.files.lock().open.keys().copied().collect() };
        let before = open();
        let (run, returned) = self.session.start_returns(|inode| before.contains(&inode));
        if returned.is_empty() {
            return;
        }
        // Files that were opened in the meantime may have been written to already.
        let now = open();
        let (used, idle): (Vec<_>, Vec<_>) = returned.into_iter().partition(|(inode, _)| now.contains(inode));
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move {
            for (inode, grant) in used {
                let recall = WriteRecall {
                    inode,
                    grant,
                    to_write: false,
                };
                mount.return_write_lease(run, recall).await;
            }
            let deadline = Instant::now() + RETURN;
            mount.session.return_write_leases(run, idle, deadline).await;
        });
    }
}

/// Whether no wait would bring the lease.
fn is_final(error: &Error) -> bool {
    error.code.is_forbidden() || error.code.is_lockout() || error.code == ErrorCode::SessionExpired
}

fn file_use(grant: &WriteGrant, inode: InodeId) -> FileUse {
    if grant.open_elsewhere.contains(&inode) {
        FileUse::Open
    } else {
        FileUse::Closed
    }
}

fn overtaken(file: &FileState) -> Error {
    Reason::WritesOvertaken(file.inode).into()
}
