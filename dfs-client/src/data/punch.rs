//! Punches holes: fallocate(2) with `FALLOC_FL_PUNCH_HOLE` or `FALLOC_FL_ZERO_RANGE`.
//!
//! Whole blocks become holes on the chains. In the blocks at both ends of the range, the bytes
//! become zeros.
//!
//! A mount keeps what it has written until that is synced, and sends it again if a chain loses it.
//! That must not fill a hole that was punched later. So this mount syncs everything before, and
//! other mounts learn of the hole from the inode's row (see [`CutKind`]).

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::namespace::{Caller, NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::Mutation;
use dfs_common::{BlockIndex, ChunkIndex, CutEpoch, CutKind, ErrorCode, Result};
use dfs_net::BoxFuture;
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::{exclude_writes, join_all};
use super::writer::unexpected_change;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;
use crate::mount::{Handle, Mount};
use crate::options::SyncScope;

/// Chunks that are changed in one step.
const CHUNKS_TOGETHER: usize = 16;

const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;

/// Bytes of a file.
type ByteRange = std::ops::Range<u64>;

impl Mount {
    /// Makes this range read as zeros and frees its blocks. The file keeps its length.
    pub(crate) fn punch<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        caller: Caller,
        range: ByteRange,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let change = self.punch_all(file, caller, range.clone());
            let outcome = self.between_callbacks(file, self.deadline(), change).await;
            let length = {
                let mut inner = file.inner.lock();
                // The kernel drops the pages of the range only after a success.
                inner.doubt_pages();
                inner.length()
            };
            match outcome {
                Ok(()) => self.kernel_pages.zeroed(file.inode, range),
                Err(_) => self.kernel_pages.forget(file.inode, length),
            }
            outcome
        })
    }

    /// Has the effect of a hole, but takes room.
    pub(crate) async fn write_zeros(self: &Arc<Self>, handle: &Handle, range: ByteRange) -> Result<()> {
        let zeros = Bytes::from(vec![0; MAX_IO_SIZE_BYTES]);
        let end = range.end.min(handle.file.length());
        for at in (range.start..end).step_by(zeros.len()) {
            // Somebody may have truncated the file, which must not grow again.
            self.refresh(&handle.file, self.deadline()).await?;
            let left = end.min(handle.file.length()).saturating_sub(at);
            let part = zeros.slice(..zeros.len().min(left as usize));
            self.write(
                handle,
                (at, &part),
                dfs_file::write_call::WriteKind::AtOffset,
                self.deadline(),
            )
            .await?;
        }
        self.kernel_pages.forget(handle.file.inode, end);
        self.fsync(&handle.file, SyncScope::All, self.deadline()).await
    }

    async fn punch_all(self: &Arc<Self>, file: &Arc<FileState>, caller: Caller, range: ByteRange) -> Result<()> {
        let mut at = range.start;
        // Others may use the file between the steps, and each step has its own deadline.
        while at < range.end {
            at = self.punch_some(file, caller, at..range.end, self.deadline()).await?;
        }
        Ok(())
    }

    /// Punches the beginning of the range, and returns where the rest begins.
    async fn punch_some(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        range: ByteRange,
        deadline: Instant,
    ) -> Result<u64> {
        let _alone = exclude_writes(file, "fallocate of", deadline).await?;
        loop {
            if planted::is(Bug::HoleRefilled) {
                self.drain(file, deadline).await?;
            } else {
                self.fsync(file, SyncScope::All, deadline).await?;
            }
            let _lease = self.lease(file, deadline).await?;
            let _turn = self.turn(file, "fallocate", deadline).await?;
            self.commit_lengths(file, deadline).await?;
            self.outwait_cut(file, deadline).await?;
            // A chain may have lost something since the sync.
            let keeps_writes = file.inner.lock().kept().entries().next().is_some();
            if !keeps_writes || planted::is(Bug::HoleRefilled) {
                match self.punch_in_cut(file, caller, range.clone(), deadline).await {
                    // Another mount has truncated the file.
                    Err(error) if error.code == ErrorCode::StaleCut => {}
                    outcome => return outcome,
                }
            }
            if Instant::now() >= deadline {
                return Err(Reason::PunchOvertaken(file.inode).into());
            }
        }
    }

    /// Punches the hole in a truncation epoch of its own, so that no write of another mount is in
    /// flight: even a mount that has just created the file can lose its hold at any time.
    async fn punch_in_cut(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        range: ByteRange,
        deadline: Instant,
    ) -> Result<u64> {
        let (length, known) = {
            let inner = file.inner.lock();
            (inner.attributes().length_bytes, inner.cut())
        };
        if range.start >= length {
            return Ok(range.end);
        }
        let is_clone = !file.layers().is_empty();
        let (before, next) = self
            .next_parts(file, range.start..range.end.min(length), deadline)
            .await?;
        let begin = NamespaceOp::BeginCut {
            inode: file.inode,
            kind: CutKind::Hole {
                start: range.start,
                end: next,
            },
            mtime: None,
            only_in: Some(known),
        };
        let NamespaceChange::CutBegun { attributes, .. } = self.session.change(caller, begin, deadline).await? else {
            return Err(unexpected_change(file.inode));
        };
        let length = attributes.length_bytes;
        let cut = file.inner.lock().cut_begun(&attributes);
        let punched = async {
            // A chunk without blocks must learn the epoch too, or a late write could bring back
            // what it has merged from the base.
            let nothing = Mutation::truncate(file.layout().blocks_per_chunk());
            for (chunk, _) in before.into_iter().filter(|_| is_clone) {
                self.cut_mutation(file, (chunk, cut), &nothing, Bytes::new(), deadline)
                    .await?;
            }
            self.punch_chunks(file, range.start..next, cut, deadline).await
        }
        .await;
        // Also after an error. Readers must notice that the file has changed.
        let end = (length, self.session.file_clock.now());
        let ended = self.set_cut_length(file, caller, end, cut, deadline).await;
        punched.and(ended)?;
        Ok(if next < length { next } else { range.end })
    }

    async fn punch_chunks(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        mut range: ByteRange,
        cut: CutEpoch,
        deadline: Instant,
    ) -> Result<()> {
        // Other mounts may have written there since the range was chosen.
        while range.start < range.end {
            let (parts, next) = self.next_parts(file, range.clone(), deadline).await?;
            let mut tasks = JoinSet::new();
            for (chunk, part) in parts {
                let (mount, file) = (Arc::clone(self), Arc::clone(file));
                tasks.spawn(dfs_tasks::erased(trace::follow(async move {
                    mount.punch_chunk(&file, (chunk, cut), part, deadline).await
                })));
            }
            join_all(tasks).await?;
            range.start = next;
        }
        Ok(())
    }

    /// The first chunks of the range that have data, each with its part of the range, and where the
    /// rest begins.
    async fn next_parts(
        self: &Arc<Self>,
        file: &FileState,
        range: ByteRange,
        deadline: Instant,
    ) -> Result<(Vec<(ChunkIndex, ByteRange)>, u64)> {
        let mut at = range.start;
        let mut parts = Vec::new();
        while at < range.end && parts.len() < CHUNKS_TOGETHER {
            let data = self.next_data(file, at, deadline).await?.unwrap_or(range.end);
            let chunk = file.layout().chunk_of(data);
            at = file.layout().chunk_start(chunk.next()).min(range.end);
            if data < range.end {
                parts.push((chunk, data..at));
            }
        }
        Ok((parts, at))
    }

    /// Punches the part of the range that lies in one chunk.
    async fn punch_chunk(
        &self,
        file: &FileState,
        place: (ChunkIndex, CutEpoch),
        part: ByteRange,
        deadline: Instant,
    ) -> Result<()> {
        let start = file.layout().chunk_start(place.0);
        let (from, to) = (part.start - start, part.end - start);
        let (first, end) = (from.div_ceil(BLOCK), to / BLOCK);
        if first < end {
            let mutation = Mutation::Punch {
                first: BlockIndex(first as u32),
                blocks: (end - first) as u32,
            };
            self.cut_mutation(file, place, &mutation, Bytes::new(), deadline)
                .await?;
        }
        // Both ends may lie in the same block.
        let mut edges = vec![(from, to.min(first * BLOCK)), (from.max(end * BLOCK), to)];
        edges.dedup();
        for (from, to) in edges.into_iter().filter(|(from, to)| from < to) {
            let block = from / BLOCK;
            let clear = |bytes: &mut Vec<u8>| {
                let within = |at: u64| bytes.len().min((at - block * BLOCK) as usize);
                let hole = within(from)..within(to);
                bytes[hole].fill(0);
            };
            self.edit_block(file, place, BlockIndex(block as u32), &clear, deadline)
                .await?;
        }
        Ok(())
    }
}
