//! Reads and read-ahead. Blocks come from any serving replica and are decrypted here, and dirty
//! bytes are laid over them.
//!
//! A handle's read-ahead is kept for at most [`SEGMENT_AGE`]. It is invalid after any write or
//! truncation by this mount, and as soon as attributes show a change by another mount.
//!
//! Invariant: a read that begins after the file was opened again returns nothing that was fetched
//! before an open that found the file changed. The kernel has one page cache for all handles, so
//! every handle must read data that is as new as the newest open promises (close-to-open).

use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use dfs_common::clone::Layers;
use dfs_common::inline::Placement;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, ErrorCode, Result, StorageId};
use dfs_file::dirty::covers;
use dfs_file::read_call::{ReadCall, ReadPlan, ReadStep};
use dfs_file::window::SEGMENT_SIZE_BYTES;
use dfs_metrics::Count;
use dfs_net::BoxFuture;
use dfs_tasks::trace;
use tokio::sync::{SemaphorePermit, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::layers::VersionedBlock;
use super::layers::holes_between;
use super::truncate::LIVE_WRITER;
use super::unseal::{open, open_received};
use crate::chunks::StoredData;
use crate::mount::read_ahead::{SEGMENT_AGE, Segment, SegmentReceiver, fetched};
use crate::mount::reason::Reason;
use crate::mount::state::{FileState, Reading};
use crate::mount::{Handle, Mount};

/// A commit counts as overdue this long before other mounts stop waiting for it.
const OVERDUE_MARGIN_MS: u64 = 500;

/// A part of a read within one chunk, at most one I/O.
#[derive(Clone, Copy, Debug)]
struct Part {
    index: ChunkIndex,
    /// Offset in the chunk.
    offset: usize,
    length: usize,
}

impl Mount {
    pub(crate) fn read<'a>(
        self: &'a Arc<Self>,
        handle: &'a Handle,
        offset: u64,
        size: u32,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Bytes>> {
        Box::pin(async move {
            let file = &handle.file;
            if !handle.mode.read {
                return Err(Reason::NotForReading(file.inode).into());
            }
            if size == 0 {
                return Ok(Bytes::new());
            }
            if handle.mode.direct || handle.mode.append {
                // The kernel does not ask for the attributes first, as it does for reads through
                // its page cache.
                self.refresh(file, deadline).await?;
            }
            loop {
                let Some(plan) = self.plan_read(handle, offset, size, deadline).await? else {
                    return Ok(Bytes::new());
                };
                let bytes = match self.read_once(handle, offset, &plan, deadline).await {
                    Err(error) if self.has_lost_base(file, &plan.layers, &error, deadline).await => continue,
                    read => read?,
                };
                // What a truncation has removed in the meantime looks like a hole.
                if handle.mode.direct && bytes.contains(&0) {
                    self.refresh(file, deadline).await?;
                }
                if file.cut() == plan.cut || !bytes.contains(&0) {
                    return Ok(bytes);
                }
                if Instant::now() >= deadline {
                    return Err(Reason::CutWhileRead(file.inode).into());
                }
            }
        })
    }

    /// `None` at the end of the file.
    async fn plan_read(
        self: &Arc<Self>,
        handle: &Handle,
        offset: u64,
        size: u32,
        deadline: Instant,
    ) -> Result<Option<ReadPlan>> {
        let file = &handle.file;
        let mut call = ReadCall {
            offset,
            size_bytes: size.into(),
            is_direct: handle.mode.direct,
            confirmed: None,
            has_asked_length: false,
        };
        loop {
            let overdue_ms = self
                .now_ms()
                .saturating_sub(LIVE_WRITER.as_millis() as u64 - OVERDUE_MARGIN_MS);
            let step = file.inner.lock().read(call, overdue_ms);
            match step {
                ReadStep::ConfirmWrites(cut) => {
                    let (layers, turn) = (file.layers(), self.turn(file, "read", deadline).await?);
                    let confirmed = self.confirm_kept(file, deadline).await;
                    drop(turn);
                    match confirmed {
                        Ok(()) => call.confirmed = Some(cut),
                        Err(error) if self.has_lost_base(file, &layers, &error, deadline).await => {}
                        Err(error) => return Err(error),
                    }
                }
                ReadStep::AskLength => {
                    let fresh = self.fetch_attributes(file.inode, deadline).await?;
                    file.inner.lock().learn(&fresh);
                    call.has_asked_length = true;
                }
                ReadStep::End => return Ok(None),
                ReadStep::Fetch(plan) => return Ok(Some(plan)),
            }
        }
    }

    async fn read_once(
        self: &Arc<Self>,
        handle: &Handle,
        offset: u64,
        plan: &ReadPlan,
        deadline: Instant,
    ) -> Result<Bytes> {
        let (file, size, pieces) = (&handle.file, plan.size_bytes, &plan.pieces);
        if handle.mode.direct {
            // As on a local disk, a direct read must not return bytes that others cannot see yet,
            // and that may still be lost. The length counts buffered writes, so it was taken first.
            self.drain(file, deadline).await?;
            let size = size.min(file.length().saturating_sub(offset));
            return self.fetch(file, offset, size, deadline).await;
        }
        if covers(pieces, offset, size) {
            return Ok(overlay(vec![0; size as usize], offset, pieces));
        }
        let base = self.base(handle, offset, plan, deadline).await?;
        if pieces.is_empty() {
            return Ok(base);
        }
        Ok(overlay(base.into(), offset, pieces))
    }

    /// Reads from the chains, through read-ahead if the handle reads sequentially.
    async fn base(self: &Arc<Self>, handle: &Handle, offset: u64, plan: &ReadPlan, deadline: Instant) -> Result<Bytes> {
        let (size, length) = (plan.size_bytes, plan.length_bytes);
        let file = &handle.file;
        if handle.ahead.lock().is_off {
            return self.fetch(file, offset, size, deadline).await;
        }
        let wanted = self.look_ahead(handle, offset, size, length, plan.generation);
        let Some(wanted) = wanted else {
            if let Some(bytes) = self.prefetched(file, (offset, size), length, deadline).await {
                Count::ReadAheadHits.add(1);
                return Ok(bytes);
            }
            Count::ReadAheadMisses.add(1);
            return self.fetch(file, offset, size, deadline).await;
        };
        let mut out = Vec::new();
        let mut at = offset;
        let end = offset + size;
        for (index, segment) in wanted {
            let start = index * SEGMENT_SIZE_BYTES;
            let upto = (start + SEGMENT_SIZE_BYTES).min(end);
            let part = match segment {
                Some(data) => fetched(data, deadline).await,
                None => None,
            };
            // It may have been fetched before another mount closed the file, and this mount may
            // have learned of that close while it waited.
            let part = part.filter(|_| file.foreign() == plan.foreign);
            let range = (at - start) as usize..(upto - start) as usize;
            let part = part.filter(|bytes| bytes.len() >= range.end);
            let count = if part.is_some() {
                Count::ReadAheadHits
            } else {
                Count::ReadAheadMisses
            };
            count.add(1);
            match part {
                Some(bytes) if at == offset && upto == end => return Ok(bytes.slice(range)),
                Some(bytes) => out.extend_from_slice(&bytes[range]),
                None => out.extend_from_slice(&self.fetch(file, at, upto - at, deadline).await?),
            }
            at = upto;
        }
        Ok(Bytes::from(out))
    }

    /// Starts read-ahead. Returns the segments that this read needs, each with `None` if there was
    /// no room for it. Returns `None` if the handle does not read sequentially.
    fn look_ahead(
        self: &Arc<Self>,
        handle: &Handle,
        offset: u64,
        size: u64,
        length: u64,
        generation: u64,
    ) -> Option<Vec<(u64, Option<SegmentReceiver>)>> {
        let mut ahead = handle.ahead.lock();
        // A read that began before the generation rose may use the newer segments.
        if ahead.generation < generation {
            ahead.segments.clear();
            ahead.generation = generation;
        }
        let range = ahead.window.on_read(offset, size, length);
        let Some(range) = range else {
            ahead.segments.clear();
            return None;
        };
        let passed = ahead.window.passed();
        let now = Instant::now();
        ahead
            .segments
            .retain(|&index, segment| index >= passed && now.duration_since(segment.at) < SEGMENT_AGE);
        let demanded = (offset + size).div_ceil(SEGMENT_SIZE_BYTES);
        for index in range {
            if ahead.segments.contains_key(&index) {
                continue;
            }
            let Ok(room) = Arc::clone(&self.ahead_room).try_acquire_many_owned(SEGMENT_SIZE_BYTES as u32) else {
                break;
            };
            let start = index * SEGMENT_SIZE_BYTES;
            let size = SEGMENT_SIZE_BYTES.min(length.saturating_sub(start));
            if size == 0 {
                break;
            }
            let (sender, data) = watch::channel(None);
            let (mount, file) = (Arc::clone(self), Arc::clone(&handle.file));
            dfs_tasks::spawn(trace::follow(async move {
                let deadline = mount.deadline();
                let gone = sender.closed();
                tokio::select! {
                    biased;
                    fetched = mount.fetch(&file, start, size, deadline) => {
                        sender.send_replace(Some(fetched));
                    }
                    // Nobody needs the segment any more.
                    () = gone => {}
                }
            }));
            ahead.segments.insert(
                index,
                Segment {
                    data,
                    at: now,
                    _room: room,
                },
            );
        }
        let needed = offset / SEGMENT_SIZE_BYTES..demanded;
        Some(
            needed
                .map(|index| (index, ahead.segments.get(&index).map(|segment| segment.data.clone())))
                .collect(),
        )
    }

    /// The bytes of a range as the chains have them, with zeros in holes.
    pub(super) async fn fetch(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        offset: u64,
        size: u64,
        deadline: Instant,
    ) -> Result<Bytes> {
        if file.may_be_inline()
            && let Some(bytes) = self.read_inline(file.reading(), (offset, size), deadline).await?
        {
            return Ok(bytes.into());
        }
        let mut parts = Vec::new();
        for span in file.layout().spans(offset, size) {
            let mut at = span.offset_bytes as usize;
            let end = at + span.length_bytes as usize;
            while at < end {
                // Split at block borders, so that no part exceeds the size of one I/O after
                // rounding.
                let stop = ((at / BLOCK_SIZE_BYTES) * BLOCK_SIZE_BYTES + MAX_IO_SIZE_BYTES).min(end);
                parts.push(Part {
                    index: span.index,
                    offset: at,
                    length: stop - at,
                });
                at = stop;
            }
        }
        if let [part] = parts.as_slice() {
            return self.fetch_part(file, *part, deadline).await;
        }
        let mut tasks = JoinSet::new();
        for (position, part) in parts.iter().copied().enumerate() {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            tasks.spawn(trace::follow(async move {
                (position, mount.fetch_part(&file, part, deadline).await)
            }));
        }
        let mut fetched = vec![Bytes::new(); parts.len()];
        while let Some(done) = tasks.join_next().await {
            let (position, bytes) = done.map_err(|error| Reason::TaskDied {
                whose: "a read's",
                error,
            })?;
            fetched[position] = bytes?;
        }
        Ok(fetched.concat().into())
    }

    async fn fetch_part(&self, file: &FileState, part: Part, deadline: Instant) -> Result<Bytes> {
        let first = part.offset / BLOCK_SIZE_BYTES;
        let from = part.offset - first * BLOCK_SIZE_BYTES;
        let mut plain = loop {
            let is_confirmed = file.placement().is_read_only() && self.confirm_placement(file, deadline).await;
            let room = super::waiting::timeout(deadline, self.in_flight.acquire_many(part.length as u32), || {
                format!("read of inode {}: the requests before it have not finished", file.inode)
            })
            .await?
            .map_err(|_| Reason::Closing)?;
            let (stored, placement, layers) = file.follow();
            let start = stored.layout.block_start(part.index, BlockIndex(first as u32));
            let bytes = start..start + (from + part.length) as u64;
            let read = if is_confirmed && placement == Placement::Cold {
                self.fetch_cold(file, &layers, bytes, deadline).await.map(Some)
            } else {
                self.fetch_blocks(file, (stored, room), bytes, deadline).await
            };
            match read {
                Ok(Some(plain)) => break plain,
                Err(error) if !self.has_left(file, stored.data, deadline).await.unwrap_or(false) => return Err(error),
                Ok(None) | Err(_) => {}
            }
        };
        // The session may have ended while the read waited. A removed file is purged then, and
        // what is missing of it would look like holes.
        self.check_lease(file).await?;
        plain.truncate(from + part.length);
        plain.advance(from);
        Ok(plain.freeze())
    }

    /// Like [`Self::fetch_blocks`], for a file that has no blocks of its own.
    async fn fetch_cold(
        &self,
        file: &FileState,
        layers: &Layers,
        bytes: Range<u64>,
        deadline: Instant,
    ) -> Result<BytesMut> {
        if let Some(layer) = layers.cold().filter(|it| {
            it.ranges
                .first_from(bytes.start)
                .is_some_and(|it| it.start == bytes.start && it.end >= bytes.end)
        }) {
            return self.read_cold(file.reading(), layer, bytes, deadline).await;
        }
        let mut plain = BytesMut::zeroed((bytes.end - bytes.start) as usize);
        self.fill_holes(
            file.reading(),
            layers,
            bytes.clone().into(),
            (bytes.start, &mut plain),
            deadline,
        )
        .await?;
        Ok(plain)
    }

    /// At least these bytes, which begin with a block and lie within one chunk. `None`: the file
    /// has moved meanwhile, so its holes mean nothing.
    async fn fetch_blocks(
        &self,
        file: &FileState,
        (stored, room): (StoredData, SemaphorePermit<'_>),
        bytes: Range<u64>,
        deadline: Instant,
    ) -> Result<Option<BytesMut>> {
        let (layout, length) = (stored.layout, (bytes.end - bytes.start) as usize);
        let chunk = ChunkId::new(stored.data, layout.chunk_of(bytes.start));
        let chain = self.chunks.routing().chain_of(layout, chunk.index, deadline).await?;
        let (seen, blocks) = (self.chunks.seen(chunk), length.div_ceil(BLOCK_SIZE_BYTES) as u32);
        let (runs, mut plain) = self
            .open_cached(file, (chain, chunk), (layout.block_of(bytes.start), blocks), deadline)
            .await?;
        drop(room);
        if runs.iter().map(BlockRun::data_size_bytes).sum::<usize>() < length {
            // Another mount may have truncated the file since its length was known.
            self.look_for_changes(file, deadline).await;
            let layers = file.layers();
            if self.has_left(file, stored.data, deadline).await? {
                return Ok(None);
            }
            let holes = holes_between(
                &layout,
                chunk.index,
                &runs,
                bytes.start..bytes.start + plain.len() as u64,
            );
            self.fill_holes(file.reading(), &layers, holes, (bytes.start, &mut plain), deadline)
                .await?;
        }
        let is_news = |run: &BlockRun| seen.is_none_or(|seen| run.version > seen);
        if runs.iter().any(is_news) && self.session.may_grow(file.inode).is_none() {
            // An fsync must cover what its caller may have read, even if no change has announced
            // it.
            file.inner.lock().note_unannounced_data();
        }
        Ok(Some(plain))
    }

    /// Reads one block without padding, and its version: the base of a partially written block.
    pub(crate) async fn read_block(
        &self,
        file: &FileState,
        chain: ChainId,
        chunk: ChunkIndex,
        block: BlockIndex,
        deadline: Instant,
    ) -> Result<(ChunkVersion, Vec<u8>)> {
        let mut found = self.read_blocks(file, chain, chunk, (block, 1), deadline).await?;
        Ok(found.pop().unwrap_or((ChunkVersion::NONE, Vec::new())))
    }

    /// Reads blocks as the head has them, each with its version and without padding. At most one
    /// I/O.
    pub(crate) fn read_blocks<'a>(
        &'a self,
        file: &'a FileState,
        chain: ChainId,
        index: ChunkIndex,
        range: (BlockIndex, u32),
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Vec<VersionedBlock>>> {
        Box::pin(async move {
            let chunk = ChunkId::new(file.data(), index);
            let latest = self
                .chunks
                .read_latest(
                    chain,
                    (file.inode, chunk),
                    range,
                    (file.session, file.write_level),
                    deadline,
                )
                .await
                .and_then(|found| {
                    let plain = open(&file.cipher, chunk, range, &found.runs, &found.payload)?;
                    Ok((found.runs, plain))
                });
            let (runs, plain) = match latest {
                // The head's copy is damaged. Another replica's copy will do: if it is older, the
                // condition of the write fails.
                Err(error) if matches!(error.code, ErrorCode::Corrupt | ErrorCode::Internal) => {
                    self.open_blocks(file.reading(), chain, chunk, range, deadline).await?
                }
                latest => latest?,
            };
            let (first, count) = range;
            let mut found = vec![(ChunkVersion::NONE, Vec::new()); count as usize];
            for run in runs.iter().flat_map(|run| run.each_block()) {
                let at = (run.first.0 - first.0) as usize;
                let content = &plain[at * BLOCK_SIZE_BYTES..][..run.last_length_bytes as usize];
                found[at] = (run.version, content.to_vec());
            }
            Ok(found)
        })
    }

    /// Reads and decrypts blocks. If a replica's blocks cannot be decrypted, another replica is
    /// tried. The key is that of the file for which the blocks were sealed, which need not be the
    /// inode under which they are stored.
    pub(crate) async fn open_blocks(
        &self,
        reading: Reading<'_>,
        chain: ChainId,
        chunk: ChunkId,
        (first, blocks): (BlockIndex, u32),
        deadline: Instant,
    ) -> Result<(Vec<BlockRun>, BytesMut)> {
        let mut avoid: Vec<StorageId> = Vec::new();
        loop {
            let found = self
                .chunks
                .read(
                    chain,
                    (reading.inode, reading.snapshot, chunk),
                    (first, blocks),
                    (reading.session, reading.level),
                    &avoid,
                    deadline,
                )
                .await?;
            let node = found.node;
            match open_received(reading.cipher, chunk, (first, blocks), &found.runs, found.payload) {
                Ok(plain) => return Ok((found.runs, plain)),
                Err(error) => {
                    tracing::warn!(
                        inode = reading.inode.0,
                        chunk = chunk.index.0,
                        "storage-{node}: {error}"
                    );
                    if avoid.contains(&node) {
                        return Err(error.context(format!("inode {} chunk {}", reading.inode, chunk.index)));
                    }
                    avoid.push(node);
                }
            }
        }
    }
}

fn overlay(mut base: Vec<u8>, offset: u64, pieces: &[(u64, Vec<u8>)]) -> Bytes {
    for (start, bytes) in pieces {
        let at = (start - offset) as usize;
        base[at..at + bytes.len()].copy_from_slice(bytes);
    }
    Bytes::from(base)
}
