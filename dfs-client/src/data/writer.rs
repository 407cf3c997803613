//! Write-behind: sends the dirty buffer to the chains. `commit` then informs metadata.
//!
//! Every slab is sent by a task of its own, so that a killed process leaves nothing half done. Data
//! is on the chains before metadata is told of it. If a late write fails, its bytes are dropped (as
//! the kernel's page cache does), the next fsync and close of every handle report the error, and
//! the log names inode, offset and cause.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::callback::FileUse;
use dfs_common::{Error, ErrorCode, InodeId, Level, Result};
use dfs_file::acknowledged::AcknowledgedRun;
use dfs_file::arrival::Arrival;
use dfs_file::dirty::{FLUSH_AGE_MS, Slab, SlabIndex};
use dfs_file::kept::MAX_KEPT_BYTES;
use dfs_file::kernel_pages::Contents;
use dfs_file::state::{FileCore, Streak};
use dfs_file::write_state::Need;
use dfs_file::writes::BufferedWrite;
use dfs_net::BoxFuture;
use dfs_tasks::{contained, inline, trace};
use tokio::time::Instant;

use super::waiting::{LOOK_EVERY, timeout};
use crate::chunks::Durability;
use crate::mount::reason::Reason;
use crate::mount::state::{Cover, FileState};
use crate::mount::{Handle, Mount};

/// Once this many bytes are uncommitted, they are committed before their age, because others may
/// take them for garbage if this mount stalls.
const COMMIT_BYTES: usize = MAX_KEPT_BYTES / 2;

/// Time reserved at the end of a write's deadline to report its error.
const REASON_RESERVE: Duration = Duration::from_millis(250);

/// Where a write comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A system call of a program.
    Call,
    /// One that does not append, whatever its handle was opened for.
    CallAtOffset,
    /// One that appends, whatever its handle was opened for.
    CallAtEnd,
    /// The kernel writes back pages that a program has changed through a mapping.
    Mapping,
}

impl Origin {
    fn appends(self, handle: &Handle) -> bool {
        self == Self::CallAtEnd || (self == Self::Call && handle.mode.append)
    }
}

/// The result of an attempt to add a write to the buffer.
enum Put {
    /// The buffer grew by this much.
    Done { grown: usize, then: Afterwards },
    /// Other kernels may have stores to these bytes, which must be written first.
    Shared,
    /// The lease on the file is over.
    Uncovered,
    /// The file was truncated or has got another owner since room in its volume was drawn.
    Undrawn,
    /// The gap between the end of the file and the write must be checked first.
    Gap,
}

/// What a write needs before it is answered.
#[derive(Clone, Copy, Debug, Default)]
struct Afterwards {
    /// Other kernels may have its pages, or lack this length.
    callback: Option<FileChange>,
    /// It was appended elsewhere than this machine's kernel assumes, and ends here.
    displaced: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
enum FileChange {
    Content,
    Length(u64),
    /// By the kernel, which may be writing back for another mount's callback.
    Mapping,
}

/// One write, over all its attempts.
#[derive(Clone, Copy)]
struct WriteCall<'a> {
    offset: u64,
    data: &'a Bytes,
    origin: Origin,
    /// The last drop of the kernel's pages when it began.
    drops: Option<u64>,
    /// Other mounts have written back their stores since it began.
    has_called: bool,
}

/// A call that takes longer may have been killed before its data arrives here.
const PROMPT: Duration = Duration::from_millis(2);

impl Mount {
    /// Adds a write to the buffer. Waits while too much is dirty.
    pub(crate) fn write<'a>(
        self: &'a Arc<Self>,
        handle: &'a Handle,
        (offset, data): (u64, &'a Bytes),
        origin: Origin,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u32>> {
        Box::pin(async move {
            let file = &handle.file;
            if !handle.mode.write {
                return Err(Reason::NotForWriting(file.inode).into());
            }
            if data.is_empty() {
                return Ok(0);
            }
            // Returned once for each late error, because there may be room again. fsync and close
            // report it too.
            if let Some(error) = file.inner.lock().errors().peek(&mut handle.seen_by_writes.lock())
                && error.code == ErrorCode::NoSpace
            {
                return Err(error);
            }
            // If the process is killed, the handle may be closed in the meantime. The file's state
            // must not be dropped before the write is done.
            let _user = self.using(file);
            let began = Instant::now();
            let drops = {
                let mut inner = file.inner.lock();
                let watch = inner.watch_mut();
                if origin != Origin::Mapping && handle.mode.is_cached() {
                    watch.give();
                }
                watch.last_drop()
            };
            let mut writing = WriteCall {
                offset,
                data,
                origin,
                drops,
                has_called: false,
            };
            // The kernel may write back a mapped page through any handle.
            let append = origin.appends(handle);
            let at = (!append).then_some(offset);
            let need = if append { Need::Certain } else { Need::IfPossible };
            let mut drawn = self.draw(file, (at, data.len() as u64), deadline).await?;
            let mut room = self.reserve(file, data.len(), deadline).await?;
            loop {
                let shared = timeout(deadline, file.gate.read(), || {
                    format!("write to inode {}: a truncation of it has not finished", file.inode)
                })
                .await?;
                let cover = self.cover(file, need, deadline).await?;
                if append && matches!(cover, Cover::Waived) {
                    self.refresh(file, deadline).await?;
                }
                let put = self.put(handle, writing, &cover)?;
                if !handle.mode.is_cached() || began.elapsed() > PROMPT {
                    // The kernel may have read the old data again in the meantime.
                    file.inner.lock().doubt_pages();
                }
                match put {
                    Put::Done { grown, then } => {
                        // The room for what the buffer grew by is returned when the data has
                        // arrived.
                        room.keep(grown);
                        drop((drawn, room, shared, cover));
                        self.finish_write(file, then).await;
                        return Ok(data.len() as u32);
                    }
                    Put::Uncovered => {}
                    Put::Shared => {
                        drop((shared, cover));
                        self.call_readers(file, None).await;
                        writing.has_called = true;
                    }
                    Put::Undrawn => {
                        drop((shared, cover));
                        drawn = self.draw(file, (at, data.len() as u64), deadline).await?;
                    }
                    Put::Gap => {
                        drop((shared, cover));
                        self.clear_gap(file, offset, deadline).await?;
                    }
                }
            }
        })
    }

    async fn finish_write(self: &Arc<Self>, file: &Arc<FileState>, then: Afterwards) {
        match then.callback {
            None => {}
            Some(FileChange::Content) => self.call_readers(file, None).await,
            Some(FileChange::Length(length)) => self.call_readers(file, Some(length)).await,
            Some(FileChange::Mapping) => self.call_readers_soon(file),
        }
        if let Some(pages) = self.pages.get().filter(|_| then.displaced.is_some()) {
            pages.refresh(self, file.inode, then.displaced).await;
        }
    }

    /// Notes what the kernel has of a write, and returns the parts that change the file.
    fn changed_parts(
        &self,
        handle: &Handle,
        inner: &mut FileCore,
        writing: WriteCall<'_>,
        cover: &Cover<'_>,
    ) -> Vec<Range<usize>> {
        let (file, WriteCall { offset, data, .. }) = (&handle.file, writing);
        let history = inner.history(file.session);
        if writing.origin != Origin::Mapping {
            if handle.mode.is_cached() {
                inner.watch_mut().note_age(history.others);
                if writing.drops.is_some() && inner.watch().last_drop() == writing.drops {
                    self.kernel_pages.written(file.inode, offset, data, history);
                } else {
                    self.kernel_pages.written_while_dropped(file.inode, offset, data.len());
                }
            }
            return std::iter::once(0..data.len()).collect();
        }
        let is_covered = !matches!(cover, Cover::Waived);
        // At ONE, a read may have returned older content than the last change that is known.
        let read = if is_covered && file.read_level != Level::One {
            Contents::Current
        } else {
            Contents::PerhapsOlder
        };
        let mut changed = self
            .kernel_pages
            .written_back(file.inode, offset, data, (history, read));
        if is_covered && history.others > 0 {
            // The kernel may not know of another mount's truncation, and a store never extends a
            // file.
            let end = usize::try_from(inner.length().saturating_sub(offset)).unwrap_or(usize::MAX);
            changed.retain_mut(|part| {
                part.end = part.end.min(end);
                part.start < part.end
            });
        }
        changed
    }

    fn put(self: &Arc<Self>, handle: &Handle, writing: WriteCall<'_>, cover: &Cover<'_>) -> Result<Put> {
        let file = &handle.file;
        let WriteCall {
            offset, data, origin, ..
        } = writing;
        let mut inner = file.inner.lock();
        if !matches!(cover, Cover::Waived) && !self.may_buffer(file) {
            return Ok(Put::Uncovered);
        }
        if matches!(cover, Cover::Waived) {
            inner.note_no_write_right();
        } else {
            inner.note_write_right(file.session);
        }
        let streak = if !matches!(cover, Cover::Waived) && !inner.is_committed() && handle.mode.is_cached() {
            Streak::Continues
        } else {
            Streak::Begins
        };
        let length = inner.length();
        let append = origin.appends(handle);
        let at = if append { length } else { offset };
        let end = at.saturating_add(data.len() as u64);
        if end > file.layout.max_length_bytes() {
            return Err(too_big(file, end));
        }
        if !inner.has_room_to(file.volume, end) {
            return Ok(Put::Undrawn);
        }
        let knows_end = || inner.has_clean_end() && self.session.may_grow(file.inode).is_some();
        if at > length && !inner.is_gap_cleared(at) && !knows_end() {
            return Ok(Put::Gap);
        }
        let may_call = !matches!(cover, Cover::Waived);
        if may_call
            && origin != Origin::Mapping
            && at < length
            && !writing.has_called
            && inner.readers().may_have_pages()
        {
            return Ok(Put::Shared);
        }
        let changed = self.changed_parts(handle, &mut inner, writing, cover);
        let mut then = Afterwards::default();
        if changed.is_empty() {
            return Ok(Put::Done { grown: 0, then });
        }
        then.displaced = (at != offset).then_some(end);
        then.callback = match origin {
            _ if !may_call || inner.readers().file_use() == FileUse::Closed => None,
            Origin::Mapping => {
                (inner.readers().may_have_pages() && inner.readers_mut().owe()).then_some(FileChange::Mapping)
            }
            _ if end > length => Some(FileChange::Length(end)),
            _ => inner.readers().may_have_pages().then_some(FileChange::Content),
        };
        let (now_ms, time) = (self.now_ms(), self.session.file_clock.now());
        let grown = inner.buffer(
            BufferedWrite {
                offset: at,
                data,
                changed,
                streak,
                time,
            },
            now_ms,
        );
        let taken = inner.take_ready(now_ms, u64::MAX);
        drop(inner);
        for (index, slab) in taken {
            self.start(file, index, slab, Durability::Later);
        }
        Ok(Put::Done { grown, then })
    }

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
                let chain = file.chain_of(&self.chunks.routing().current(), file.layout.chunk_of(slab.offset()));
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
                    if file.inner.lock().cut().is_cutting() {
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
        max: file.layout.max_length_bytes(),
    }
    .into()
}

/// The error for an answer that does not fit the change of this inode.
pub(crate) fn unexpected_change(inode: InodeId) -> Error {
    Reason::ChangeMismatch(inode).into()
}
