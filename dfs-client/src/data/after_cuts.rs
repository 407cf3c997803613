//! Finds out which acknowledged writes were removed by truncations and holes since, so that they
//! are not sent again.

use std::collections::BTreeSet;
use std::ops::Range;

use dfs_common::planted::{self, Bug};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, Result};
use dfs_file::acknowledged::Entry;
use dfs_file::blocks::plan;
use dfs_file::fate::uncovered;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

impl Mount {
    /// Leaves out what cuts have removed since it was acknowledged.
    pub(super) fn drop_cut<'a>(
        &'a self,
        file: &'a FileState,
        chain: ChainId,
        entries: Vec<Entry>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Vec<Entry>>> {
        Box::pin(async move {
            for (at, entry) in entries.iter().enumerate() {
                let place = (file, chain);
                self.drop_punched(place, (entry, &entries[at + 1..]), deadline).await?;
            }
            let entries = still_kept(file, chain, &entries);
            self.drop_truncated(file, chain, entries, deadline).await
        })
    }

    /// Bytes of a write that now read as zeros were removed by a hole that was punched there since.
    /// If they do not, then the hole is not complete, or somebody has written there after it.
    async fn drop_punched(
        &self,
        (file, chain): (&FileState, ChainId),
        (entry, newer): (&Entry, &[Entry]),
        deadline: Instant,
    ) -> Result<()> {
        let (holes, is_forgotten) = {
            let inner = file.inner.lock();
            let is_forgotten = inner.cuts_since(entry.cut).is_none();
            (inner.holes_since(entry.cut), is_forgotten)
        };
        if (holes.is_empty() && !is_forgotten) || planted::is(Bug::HoleRefilled) {
            return Ok(());
        }
        // Newer writes of this mount say nothing about this one.
        let own = uncovered(entry, newer, 0);
        let mut gone = Vec::new();
        for run in &entry.runs {
            let range = (run.first, run.blocks);
            for (at, (version, bytes)) in (0..).zip(self.read_blocks(file, chain, run.chunk, range, deadline).await?) {
                let block = BlockIndex(run.first.0 + at);
                let start = file.layout().block_start(run.chunk, block);
                if entry.written_as(run.chunk, block) == Some(version) {
                    continue;
                }
                let is_zero = |from: u64, to: u64| {
                    let within = |at: u64| bytes.len().min((at - start) as usize);
                    bytes[within(from)..within(to)].iter().all(|&byte| byte == 0)
                };
                let is_gone = |part: &Range<u64>| {
                    let Some(own) = &own else {
                        return is_zero(part.start, part.end);
                    };
                    let mut pieces = Vec::new();
                    own.pieces(part.start, part.end - part.start, &mut pieces);
                    pieces.iter().all(|(at, piece)| is_zero(*at, at + piece.len() as u64))
                };
                // This mount itself may have truncated the file in the meantime.
                let end = file.inner.lock().kept().end_of(entry.number).unwrap_or(0);
                if is_forgotten && version == ChunkVersion::NONE && start < end {
                    return Err(Reason::LostInCuts {
                        inode: file.inode,
                        chunk: run.chunk,
                        block,
                    }
                    .into());
                }
                let parts = holes
                    .iter()
                    .map(|hole| hole.start.max(start)..hole.end.min(start + BLOCK_SIZE_BYTES as u64));
                gone.extend(parts.filter(|part| part.start < part.end && is_gone(part)));
            }
        }
        for hole in &gone {
            // The hole came after the write, so it would have removed the bytes in any case.
            if !entry.precedes_cuts && self.has_lost(file, chain, (entry, hole), deadline).await? {
                return Err(Reason::LostAroundHole {
                    inode: file.inode,
                    start: hole.start,
                    end: hole.end,
                }
                .into());
            }
        }
        let start = |chunk, block| file.layout().block_start(chunk, block);
        file.inner.lock().kept_mut().punched(entry.number, &gone, start);
        Ok(())
    }

    /// Leaves out what truncations have removed since it was acknowledged. Bytes that are still
    /// there stay: they were written after the truncation, to a chunk that did not exist and so
    /// could not report it.
    async fn drop_truncated(
        &self,
        file: &FileState,
        chain: ChainId,
        entries: Vec<Entry>,
        deadline: Instant,
    ) -> Result<Vec<Entry>> {
        let (mut gone, mut uncut) = (Vec::new(), Vec::new());
        let cut = file.cut();
        // Newest first, because what covered an older write may itself be gone.
        let mut newer: Vec<Entry> = Vec::with_capacity(entries.len());
        for entry in entries.iter().rev() {
            let (has_outlived, since) = {
                let inner = file.inner.lock();
                (inner.outlived_cuts(entry), inner.cuts_since(entry.cut))
            };
            let may_be_cut = !cut.is_cutting() && !has_outlived;
            let last_left = since.map_or(u64::MAX, |since| since.last_left_bytes);
            if may_be_cut
                && (self.ends_as_written(file, chain, entry, deadline).await?
                    || self.is_there_beyond(file, chain, entry, last_left, deadline).await?)
            {
                uncut.push(entry.number);
                newer.push(entry.clone());
                continue;
            }
            // If the cuts are forgotten, they may have removed everything.
            let length = since.map_or(Some(0), |since| since.truncated_to);
            let mut left = entry.clone();
            if let Some(length) = length.filter(|&length| entry.end > length)
                && !self.outlived((file, chain), (entry, &newer), length, deadline).await?
            {
                // This mount itself may have truncated the file since the list was made.
                let is_known = file
                    .inner
                    .lock()
                    .kept()
                    .end_of(entry.number)
                    .is_none_or(|end| end <= length);
                let why = match since {
                    _ if is_known => "",
                    None => "the file was cut too often since then to tell why",
                    // The truncation came after the write, so it would have removed it in any case.
                    Some(_) if entry.precedes_cuts => "",
                    Some(_)
                        if self
                            .has_lost(file, chain, (entry, &(length..u64::MAX)), deadline)
                            .await? =>
                    {
                        "they were lost before or after the file was truncated"
                    }
                    Some(_) => "",
                };
                if !why.is_empty() {
                    return Err(Reason::LostBeforeCut {
                        inode: file.inode,
                        end: entry.end,
                        why,
                    }
                    .into());
                }
                gone.push((entry.number, length));
                left.truncate(length);
            }
            newer.push(left);
        }
        if gone.is_empty() && uncut.is_empty() {
            return Ok(entries);
        }
        let mut inner = file.inner.lock();
        inner.kept_mut().confirmed(&uncut, cut);
        for (number, length) in gone {
            inner.kept_mut().truncated(&[number], length);
        }
        drop(inner);
        Ok(still_kept(file, chain, &entries))
    }

    /// Whether the chain has the bytes of a write from `length` on, except those that newer writes
    /// overwrote.
    async fn outlived(
        &self,
        (file, chain): (&FileState, ChainId),
        (entry, newer): (&Entry, &[Entry]),
        length: u64,
        deadline: Instant,
    ) -> Result<bool> {
        if self.is_there_beyond(file, chain, entry, length, deadline).await? {
            return Ok(true);
        }
        let Some(bytes) = uncovered(entry, newer, length) else {
            return self.ends_as_written(file, chain, entry, deadline).await;
        };
        for run in plan(&file.layout(), &bytes.extents) {
            let range = (run.first, run.blocks());
            let found = self.read_blocks(file, chain, run.chunk, range, deadline).await?;
            // Zeros that were written are not a hole.
            let is_in = |(at, (_, base)): (u32, &(ChunkVersion, Vec<u8>))| {
                let block = BlockIndex(run.first.0 + at);
                run.is_in(block, base) && run.reaches(block, base)
            };
            if !(0..).zip(&found).all(is_in) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a block beyond `length` is as this write left it. If so, no truncation has hit the
    /// write, whatever others wrote to its other blocks.
    async fn is_there_beyond(
        &self,
        file: &FileState,
        chain: ChainId,
        entry: &Entry,
        length: u64,
        deadline: Instant,
    ) -> Result<bool> {
        for run in &entry.runs {
            let range = (run.first, run.blocks);
            let block = |at: u32| BlockIndex(run.first.0 + at);
            let start = |at: u32| file.layout().block_start(run.chunk, block(at));
            if start(run.blocks) <= length {
                continue;
            }
            let found = self.read_blocks(file, chain, run.chunk, range, deadline).await?;
            let mut behind = (0..).zip(&found).filter(|&(at, _)| start(at) >= length);
            if behind.any(|(at, (version, _))| *version == run.version && entry.is_held_by(run, block(at))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the chain may have lost bytes of a write in this range, so that it was not a cut
    /// that removed them. A cut gives every chunk that it finds a version newer than all earlier
    /// writes. So a chunk that is older than the write has seen no cut since. Either it did not
    /// exist, or it lost the write and did not exist again, and nobody can tell whether the loss or
    /// the cut came first. The same is true if the chain was revived without what it had in memory,
    /// and the chunk was written or cut after that.
    async fn has_lost(
        &self,
        file: &FileState,
        chain: ChainId,
        (entry, removed): (&Entry, &Range<u64>),
        deadline: Instant,
    ) -> Result<bool> {
        for run in &entry.runs {
            let start = |block| file.layout().block_start(run.chunk, BlockIndex(block));
            if start(run.first.0 + run.blocks) <= removed.start || start(run.first.0) >= removed.end {
                continue;
            }
            let chunk = ChunkId::new(file.data(), run.chunk);
            let whose = (file.session, file.write_level);
            let found = self
                .chunks
                .read_latest(chain, (file.inode, chunk), (run.first, 1), whose, deadline)
                .await?;
            let revived = self.chunks.routing().current().chain(chain).map(|info| info.revived);
            let is_hidden = |revived| revived > run.version.epoch && found.version.epoch >= revived;
            if found.version < run.version || revived.is_none_or(is_hidden) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the last block of a write is exactly as the write left it. If so, no cut has hit the
    /// write: a cut removes everything from some offset on, so it would have hit that block.
    async fn ends_as_written(
        &self,
        file: &FileState,
        chain: ChainId,
        entry: &Entry,
        deadline: Instant,
    ) -> Result<bool> {
        let Some((index, block)) = entry.last_block() else {
            return Ok(true);
        };
        let found = self.read_blocks(file, chain, index, (block, 1), deadline).await?;
        let version = found.first().map(|(version, _)| *version);
        Ok(version == entry.written_as(index, block))
    }
}

/// These writes, as far as they are still kept.
fn still_kept(file: &FileState, chain: ChainId, entries: &[Entry]) -> Vec<Entry> {
    let numbers: BTreeSet<u64> = entries.iter().map(|entry| entry.number).collect();
    let left = file.inner.lock().kept().on(chain).into_iter();
    left.filter(|entry| numbers.contains(&entry.number)).collect()
}
