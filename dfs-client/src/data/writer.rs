//! Write-behind: sends the dirty buffer to the chains. `commit` then informs metadata.
//!
//! Every slab is sent by a task of its own, so that a killed process leaves nothing half done. Data
//! is on the chains before metadata is told of it. If a late write fails, its bytes are dropped (as
//! the kernel's page cache does), the next fsync and close of every handle report the error, and
//! the log names inode, offset and cause.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{Error, ErrorCode, InodeId, Result};
use dfs_file::acknowledged::AcknowledgedRun;
use dfs_file::arrival::Arrival;
use dfs_file::dirty::{FLUSH_AGE_MS, Slab, SlabIndex};
use dfs_file::kept::MAX_KEPT_BYTES;
use dfs_net::BoxFuture;
use dfs_tasks::{contained, inline, trace};
use tokio::time::Instant;

use super::waiting::{LOOK_EVERY, timeout};
use crate::chunks::Durability;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Once this many bytes are uncommitted, they are committed before their age, because others may
/// take them for garbage if this mount stalls.
const COMMIT_BYTES: usize = MAX_KEPT_BYTES / 2;

/// Time reserved at the end of a write's deadline to report its error.
const REASON_RESERVE: Duration = Duration::from_millis(250);

impl Mount {
    /// Sends every slab that is full, needed by a drain, or at least this old.
    pub(crate) fn kick(self: &Arc<Self>, file: &Arc<FileState>, age_ms: u64) {
        let taken = file.inner.lock().take_ready(self.now_ms(), age_ms);
        for (index, slab) in taken {
            self.start(file, index, slab, Durability::Later);
        }
    }

    pub(super) fn start(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        index: SlabIndex,
        slab: Arc<Slab>,
        durability: Durability,
    ) {
        let (mount, file) = (Arc::clone(self), Arc::clone(file));
        inline::spawn(trace::follow(async move {
            mount.dispatch(&file, index, slab, durability).await;
        }));
    }

    /// Sends a taken slab to its chain. Then sends what was written to the slab in the meantime, if
    /// that is due.
    pub(super) async fn dispatch(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        index: SlabIndex,
        slab: Arc<Slab>,
        mut durability: Durability,
    ) {
        let mut next = Some(slab);
        while let Some(slab) = next {
            let (sent_ms, outcome) = self.send_in_place(file, &slab, durability).await;
            let now_ms = self.now_ms();
            let alone = self.session.may_grow(file.inode).is_some();
            next = {
                let chain = file.chain_of(&self.chunks.routing().current(), file.layout().chunk_of(slab.offset()));
                let mut inner = file.inner.lock();
                inner.slab_done(index);
                let waiting = inner.kept().uncommitted_bytes();
                match outcome.and_then(|written| Ok((written, chain?))) {
                    Ok((written, chain)) => {
                        let arrival = Arrival {
                            chain,
                            slab: Arc::clone(&slab),
                            written,
                            sync: durability == Durability::Now,
                            alone,
                            sent_ms,
                        };
                        inner.arrived(arrival, &self.kept_room);
                        let much = waiting < COMMIT_BYTES && inner.kept().uncommitted_bytes() >= COMMIT_BYTES;
                        let due = inner.is_commit_due(now_ms) && file.commit_turn.try_lock().is_ok();
                        if due || (much && !alone) {
                            self.commit_soon(file);
                        }
                    }
                    Err(error) => {
                        let offset = slab.offset();
                        let error = error.context(format!(
                            "inode {}: {} written bytes from offset {offset} are lost",
                            file.inode, slab.size_bytes
                        ));
                        self.session.losses.note(&error);
                        inner.lose_slab(error);
                    }
                }
                inner.take_again(index, now_ms)
            };
            durability = Durability::Later;
            self.give_back(file, slab.size_bytes);
            file.tick();
        }
    }

    /// Sends a slab once it is known to lie where it belongs. Returns when it was sent.
    async fn send_in_place(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        slab: &Arc<Slab>,
        durability: Durability,
    ) -> (u64, Result<Vec<AcknowledgedRun>>) {
        loop {
            // Before any permit is taken, since the check may need them all.
            let checked = contained(self.check_end(file, slab)).await;
            // Earlier than the deadline of the callers that wait for the slab, so that they get the
            // cause and not only a timeout.
            let deadline = self.deadline() - (self.bounds.deadline / 10).min(REASON_RESERVE);
            let sent_ms = self.now_ms();
            let outcome = match checked {
                Ok(()) => contained(self.send_past_garbage(file, slab, durability, deadline)).await,
                Err(error) => Err(error),
            };
            match outcome {
                Err(error) if error.code == ErrorCode::HoldLost => tokio::time::sleep(LOOK_EVERY).await,
                outcome => return (sent_ms, outcome),
            }
        }
    }

    /// Sends a slab to its chain. Garbage that others left beyond the end is removed first, so that
    /// it does not become part of the file with the rest of a block. While a cut is in progress
    /// this waits, because nobody knows what the cut will leave.
    async fn send_past_garbage(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        slab: &Arc<Slab>,
        durability: Durability,
        deadline: Instant,
    ) -> Result<Vec<AcknowledgedRun>> {
        loop {
            match self.send_slab(file, slab, durability, deadline).await {
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                    let turn = self.turn(file, "write", deadline).await?;
                    if file.cut().is_cutting() {
                        self.outwait_cut(file, deadline).await?;
                    } else {
                        self.clear_end(file, deadline).await?;
                    }
                    drop(turn);
                    self.check_end(file, slab).await?;
                }
                outcome => return outcome,
            }
        }
    }

    /// Waits until every write made before this call is on the chains or was given up.
    pub(crate) fn drain<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let target = file.inner.lock().begin_drain();
            self.kick(file, FLUSH_AGE_MS);
            self.arrived(file, target, deadline).await
        })
    }

    pub(super) async fn arrived(&self, file: &FileState, target: u64, deadline: Instant) -> Result<()> {
        let mut progress = file.progress.subscribe();
        loop {
            if file
                .inner
                .lock()
                .dirty()
                .oldest_write()
                .is_none_or(|oldest| oldest > target)
            {
                return Ok(());
            }
            let waited = timeout(deadline, progress.changed(), || {
                format!(
                    "inode {}: its last writes are still on their way to the chains",
                    file.inode
                )
            })
            .await?;
            if waited.is_err() {
                return Err(Reason::Closing.into());
            }
        }
    }
}

pub(crate) fn too_big(file: &FileState, end: u64) -> Error {
    Reason::BeyondLayout {
        inode: file.inode,
        end,
        max: file.layout().max_length_bytes(),
    }
    .into()
}

/// The error for an answer that does not fit the change of this inode.
pub(crate) fn unexpected_change(inode: InodeId) -> Error {
    Reason::ChangeMismatch(inode).into()
}
