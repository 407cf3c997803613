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
use dfs_common::planted::{self, Bug};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::storage::{BlockCondition, Mutation};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, Error, ErrorCode, InodeId, Level, Result,
};
use dfs_file::acknowledged::{Base, Tail, Written, WrittenRun};
use dfs_file::arrival::Arrival;
use dfs_file::blocks::{PlannedRun, plan};
use dfs_file::dirty::{FLUSH_AGE_MS, Slab, SlabIndex};
use dfs_file::kept::MAX_KEPT_BYTES;
use dfs_file::kernel_pages::Contents;
use dfs_file::state::{FileCore, Streak};
use dfs_file::write_state::{Alone, Need};
use dfs_net::BoxFuture;
use dfs_tasks::{contained, trace};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::reason::Reason;
use super::state::{Cover, FileState};
use super::waiting::{join_all, timeout};
use crate::chunks::{Durability, Written as Placed};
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
    /// The kernel writes back pages that a program has changed through a mapping.
    Mapping,
}

/// The result of an attempt to add a write to the buffer.
enum Put {
    /// The buffer grew by this much.
    Done { grown: usize },
    /// The lease on the file is over.
    Uncovered,
    /// Others have truncated the file since room in its volume was drawn.
    Undrawn,
    /// The gap between the end of the file and the write must be checked first.
    Gap,
}

/// Where the rest of a partially written block comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BaseFrom {
    /// What this mount remembers, if it does. If that is wrong, the condition of the write fails.
    Memory,
    Chain,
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
            if let Some(error) = file.inner.lock().errors.peek(&mut handle.seen_by_writes.lock())
                && error.code == ErrorCode::NoSpace
            {
                return Err(error);
            }
            // If the process is killed, the handle may be closed in the meantime. The file's state
            // must not be dropped before the write is done.
            let _user = self.using(file);
            let began = Instant::now();
            let drops = file.inner.lock().watch.drops.last();
            // The kernel may write back a mapped page through any handle.
            let append = handle.mode.append && origin == Origin::Call;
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
                let put = self.put(handle, (offset, data), (origin, drops), &cover)?;
                if !handle.mode.is_cached() || began.elapsed() > PROMPT {
                    // The kernel may have read the old data again in the meantime.
                    file.inner.lock().page_time.doubt();
                }
                match put {
                    Put::Done { grown } => {
                        // The room for what the buffer grew by is returned when the data has
                        // arrived.
                        room.keep(grown);
                        drop(drawn);
                        let is_call = origin == Origin::Call && handle.mode.is_cached();
                        if is_call && (drops.is_none() || file.inner.lock().watch.drops.last() != drops) {
                            self.drop_pages_soon(file);
                        }
                        return Ok(data.len() as u32);
                    }
                    Put::Uncovered => {}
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

    fn put(
        self: &Arc<Self>,
        handle: &Handle,
        (offset, data): (u64, &Bytes),
        (origin, drops): (Origin, Option<u64>),
        cover: &Cover<'_>,
    ) -> Result<Put> {
        let file = &handle.file;
        let mut inner = file.inner.lock();
        if !matches!(cover, Cover::Waived) && !self.may_buffer(file) {
            return Ok(Put::Uncovered);
        }
        if !matches!(cover, Cover::Waived) {
            inner.lease.alone = Some(Alone::of(&inner.attributes, file.session));
        } else if inner.is_committed() {
            inner.lease.alone = None;
        }
        let streak = if !matches!(cover, Cover::Waived) && !inner.is_committed() && handle.mode.is_cached() {
            Streak::Continues
        } else {
            Streak::Begins
        };
        let length = inner.length();
        let append = handle.mode.append && origin == Origin::Call;
        let at = if append { length } else { offset };
        let end = at.saturating_add(data.len() as u64);
        if end > file.layout.max_length_bytes() {
            return Err(too_big(file, end));
        }
        if !inner.has_room_to(file.volume, end) {
            return Ok(Put::Undrawn);
        }
        let knows_end = || inner.has_clean_end() && self.session.may_grow(file.inode).is_some();
        if at > length && inner.cleared_gap != Some((length, at)) && !knows_end() {
            return Ok(Put::Gap);
        }
        let history = inner.history(file.session);
        let changed = match origin {
            Origin::Call => {
                if handle.mode.is_cached() {
                    inner.watch.has_pages = true;
                    if drops.is_some() && inner.watch.drops.last() == drops {
                        self.kernel_pages.written(file.inode, at, data, history);
                    } else {
                        self.kernel_pages.written_while_dropped(file.inode, at, data.len());
                    }
                }
                std::iter::once(0..data.len()).collect()
            }
            Origin::Mapping => {
                // At ONE, a read may have returned older content than the last change that is
                // known.
                let read = if !matches!(cover, Cover::Waived) && file.read_level != Level::One {
                    Contents::Current
                } else {
                    Contents::PerhapsOlder
                };
                self.kernel_pages.written_back(file.inode, at, data, (history, read))
            }
        };
        if changed.is_empty() {
            return Ok(Put::Done { grown: 0 });
        }
        inner.cleared_gap = None;
        inner.made_sparse |= at / BLOCK_SIZE_BYTES as u64 > length.div_ceil(BLOCK_SIZE_BYTES as u64);
        let now_ms = self.now_ms();
        let write = |range: Range<usize>| inner.dirty.write(at + range.start as u64, &data[range], now_ms);
        let grown = changed.into_iter().map(write).sum();
        inner.note_write(self.session.file_clock.now(), streak);
        inner.generation += 1;
        let taken = take_ready(&mut inner, now_ms, u64::MAX);
        drop(inner);
        for (index, slab) in taken {
            self.start(file, index, slab, Durability::Later);
        }
        Ok(Put::Done { grown })
    }

    /// Sends every slab that is full, needed by a drain, or at least this old.
    pub(crate) fn kick(self: &Arc<Self>, file: &Arc<FileState>, age_ms: u64) {
        let taken = take_ready(&mut file.inner.lock(), self.now_ms(), age_ms);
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
        tokio::spawn(trace::follow(async move {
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
            // Before any permit is taken, since the check may need them all.
            let checked = contained(self.check_end(file, &slab)).await;
            // Earlier than the deadline of the callers that wait for the slab, so that they get the
            // cause and not only a timeout.
            let deadline = self.deadline() - (self.bounds.deadline / 10).min(REASON_RESERVE);
            let sent_ms = self.now_ms();
            let outcome = match checked {
                Ok(()) => contained(self.send_past_garbage(file, &slab, durability, deadline)).await,
                Err(error) => Err(error),
            };
            let now_ms = self.now_ms();
            let alone = self.session.may_grow(file.inode).is_some();
            next = {
                let chain = file.chain_of(&self.chunks.routing().current(), file.layout.chunk_of(slab.offset()));
                let mut inner = file.inner.lock();
                inner.dirty.done(index);
                inner.generation += 1;
                let waiting = inner.kept.uncommitted_bytes();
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
                        let much = waiting < COMMIT_BYTES && inner.kept.uncommitted_bytes() >= COMMIT_BYTES;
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
                        tracing::error!(inode = file.inode.0, offset, "{error}");
                        inner.tail = None;
                        // The data may have arrived nevertheless.
                        inner.unclean_end = true;
                        inner.lose(error);
                    }
                }
                let up_to = inner.drain_to;
                let again = inner.dirty.ready(now_ms, FLUSH_AGE_MS, up_to).contains(&index);
                if again { inner.dirty.take(index) } else { None }
            };
            durability = Durability::Later;
            self.give_back(file, slab.size_bytes);
            file.tick();
        }
    }

    /// Sends a slab to its chain. Garbage that others left beyond the end is removed first, so that
    /// it does not become part of the file with the rest of a block. While a cut is in progress
    /// this waits, because nobody knows what the cut will leave.
    async fn send_past_garbage(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        slab: &Slab,
        durability: Durability,
        deadline: Instant,
    ) -> Result<Vec<Written>> {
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

    async fn send_slab(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        slab: &Slab,
        durability: Durability,
        deadline: Instant,
    ) -> Result<Vec<Written>> {
        let permits = slab.size_bytes as u32;
        let no_room = || {
            format!(
                "write to inode {}: the requests before it have not finished",
                file.inode
            )
        };
        let _file_room = timeout(deadline, file.in_flight.acquire_many(permits), no_room).await?;
        let _room = timeout(deadline, self.in_flight.acquire_many(permits), no_room).await?;
        self.session.leased(deadline).await?;
        self.check_session(file)?;
        let mut runs = plan(&file.layout, &slab.extents);
        if runs.len() == 1 {
            return match runs.pop() {
                Some(run) => self
                    .write_run(file, run, durability, deadline)
                    .await
                    .map(|written| vec![written]),
                None => Ok(Vec::new()),
            };
        }
        let mut tasks = JoinSet::new();
        for run in runs {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            tasks.spawn(trace::follow(async move {
                mount.write_run(&file, run, durability, deadline).await
            }));
        }
        join_all(tasks).await
    }

    /// Writes one run of blocks: merges the bases of partially written blocks, seals the run and
    /// sends it. Starts again if another mount wrote to one of the blocks or cut the file.
    async fn write_run(
        &self,
        file: &FileState,
        mut run: PlannedRun,
        durability: Durability,
        deadline: Instant,
    ) -> Result<Written> {
        let table = self.chunks.routing().current();
        let chain = file.chain_of(&table, run.chunk)?;
        let mut from = BaseFrom::Memory;
        let mut attempt = 0;
        loop {
            let (conditions, bases) = self.merge_bases(file, chain, &mut run, from, deadline).await?;
            let cut = file.inner.lock().cut();
            if cut.is_cutting() {
                return Err(Reason::Truncating(file.inode).into());
            }
            if durability == Durability::Later {
                self.note_start(file, chain);
            }
            let sent = self
                .send_run(file, chain, &run, (conditions.clone(), cut), durability, deadline)
                .await;
            let sent = sent.or_else(|error| match error.code {
                ErrorCode::StaleCut if planted::is(Bug::StaleCutIgnored) => Ok(Placed::default()),
                _ => Err(error),
            });
            match sent {
                Ok(written) => {
                    let number = match durability {
                        Durability::Now => self.next_number(),
                        Durability::Later => self.note_acknowledged(file, chain, written.epoch),
                    };
                    note_tail(file, &run, written.version);
                    // Done only now, because the chunk is now known to have seen no cut that this
                    // mount does not know of.
                    let spans = self.chunks.routing().kept_spans(chain, file.write_level);
                    let mut inner = file.inner.lock();
                    for (condition, base) in conditions.iter().zip(&bases) {
                        inner.found(
                            &file.layout,
                            (chain, run.chunk, condition.block),
                            condition.version,
                            base,
                            &spans,
                        );
                    }
                    drop(inner);
                    let bases = conditions.iter().zip(&bases).map(|(condition, base)| Base {
                        block: condition.block,
                        version: condition.version,
                        length_bytes: base.len(),
                    });
                    return Ok(Written {
                        run: WrittenRun {
                            chunk: run.chunk,
                            first: run.first,
                            blocks: run.blocks(),
                            version: written.version,
                            bases: bases.collect(),
                        },
                        cut,
                        number,
                    });
                }
                // Another mount wrote to one of the blocks since its base was read, so read, merge
                // and write again.
                Err(error) if error.code == ErrorCode::ConditionFailed && Instant::now() < deadline => {}
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                    self.learn_of_cut(file, &run, error, deadline).await?;
                }
                Err(error) => return Err(error),
            }
            from = BaseFrom::Chain;
            attempt += 1;
            tokio::time::sleep(dfs_file::retry::pause(attempt) / 8).await;
        }
    }

    /// Another mount has cut the file. If this run extends it, that may have been to keep the run
    /// out, so it must be checked again.
    async fn learn_of_cut(&self, file: &FileState, run: &PlannedRun, error: Error, deadline: Instant) -> Result<()> {
        let end = file.layout.block_start(run.chunk, run.first) + run.data.len() as u64;
        if Self::is_within(file, end) {
            self.refresh(file, deadline).await
        } else {
            Err(error)
        }
    }

    /// Fills in the missing parts of partially written blocks. Returns the bases, and the
    /// conditions under which they are valid.
    async fn merge_bases(
        &self,
        file: &FileState,
        chain: ChainId,
        run: &mut PlannedRun,
        from: BaseFrom,
        deadline: Instant,
    ) -> Result<(Vec<BlockCondition>, Vec<Vec<u8>>)> {
        let chunk = ChunkId::new(file.data, run.chunk);
        let mut conditions = Vec::with_capacity(run.partial.len());
        let mut bases = Vec::with_capacity(run.partial.len());
        let partial: Vec<BlockIndex> = run.partial.keys().copied().collect();
        for block in partial {
            let (version, base) = self.base_of(file, chain, chunk, block, from, deadline).await?;
            self.check_within(file, (run.chunk, block), base.len(), deadline)
                .await?;
            run.merge(block, &base);
            conditions.push(BlockCondition { block, version });
            bases.push(base);
        }
        Ok((conditions, bases))
    }

    /// Checks that the file reaches to the end of a block that was found. If not, the block
    /// contains what another mount left beyond the end of the file.
    async fn check_within(
        &self,
        file: &FileState,
        (index, block): (ChunkIndex, BlockIndex),
        length: usize,
        deadline: Instant,
    ) -> Result<()> {
        let end = file.layout.block_start(index, block) + length as u64;
        if length == 0 || end <= file.inner.lock().stable_length() {
            return Ok(());
        }
        self.refresh(file, deadline).await?;
        if end <= file.inner.lock().stable_length() {
            return Ok(());
        }
        Err(Reason::WrittenBeyondEnd {
            inode: file.inode,
            chunk: index,
            block,
        }
        .into())
    }

    /// Seals a run and sends it to its chain, which applies it if the blocks are at the versions in
    /// `conditions`.
    pub(super) async fn send_run(
        &self,
        file: &FileState,
        chain: ChainId,
        run: &PlannedRun,
        (conditions, cut): (Vec<BlockCondition>, CutEpoch),
        durability: Durability,
        deadline: Instant,
    ) -> Result<Placed> {
        let mutation = Mutation::Write {
            first: run.first,
            blocks: run.blocks(),
            last_length_bytes: run.last_length_bytes(),
            conditions: if planted::is(Bug::ConditionDropped) {
                Vec::new()
            } else {
                conditions
            },
        };
        let mut sealed = Vec::with_capacity(run.data.len() + run.blocks() as usize * SEAL_SIZE_BYTES);
        file.cipher
            .seal(run.chunk, run.first, &run.data, &self.nonces, &mut sealed)
            .map_err(Error::from)?;
        let chunk = ChunkId::new(file.data, run.chunk);
        let how = (file.write_level, durability);
        self.chunks
            .mutate(
                chain,
                (file.inode, chunk),
                (file.session, cut),
                how,
                &mutation,
                Bytes::from(sealed),
                deadline,
            )
            .await
    }

    /// The present content of a partially written block, and its version.
    async fn base_of(
        &self,
        file: &FileState,
        chain: ChainId,
        chunk: ChunkId,
        block: BlockIndex,
        from: BaseFrom,
        deadline: Instant,
    ) -> Result<(ChunkVersion, Vec<u8>)> {
        if from == BaseFrom::Memory {
            let inner = file.inner.lock();
            let start = file.layout.block_start(chunk.index, block);
            // Beyond the end it is useless, because the file was truncated since.
            if let Some(tail) = &inner.tail
                && tail.chunk == chunk.index
                && tail.block == block
                && start + tail.content.len() as u64 <= inner.stable_length()
            {
                return Ok((tail.version, tail.content.clone()));
            }
            if start >= inner.stable_length() {
                return Ok((ChunkVersion::NONE, Vec::new()));
            }
        }
        self.read_block(file, chain, chunk, block, deadline).await
    }

    /// Waits until every write made before this call is on the chains or was given up.
    pub(crate) fn drain<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let target = {
                let mut inner = file.inner.lock();
                let target = inner.dirty.last_write();
                inner.drain_to = inner.drain_to.max(target);
                target
            };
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
                .dirty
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

/// Takes every slab that is full, needed by a drain, or at least this old.
fn take_ready(inner: &mut FileCore, now_ms: u64, age_ms: u64) -> Vec<(SlabIndex, Arc<Slab>)> {
    let ready = inner.dirty.ready(now_ms, age_ms, inner.drain_to);
    let take = |index| inner.dirty.take(index).map(|slab| (index, slab));
    ready.into_iter().filter_map(take).collect()
}

/// Remembers a short last block as the base of the next append.
fn note_tail(file: &FileState, run: &PlannedRun, version: ChunkVersion) {
    let last = BlockIndex(run.first.0 + run.blocks().saturating_sub(1));
    let content = run.block(last);
    let short = content.len() < BLOCK_SIZE_BYTES;
    let mut inner = file.inner.lock();
    if short {
        inner.tail = Some(Tail {
            chunk: run.chunk,
            block: last,
            version,
            content: content.to_vec(),
        });
    } else if inner.tail.as_ref().is_some_and(|tail| {
        tail.chunk == run.chunk && (run.first.0..run.first.0 + run.blocks()).contains(&tail.block.0)
    }) {
        inner.tail = None;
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
