//! Finds out which acknowledged writes were removed by truncations and holes since, so that they
//! are not sent again.

use std::collections::BTreeSet;
use std::ops::Range;

use dfs_common::planted::{self, Bug};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, CutEpoch, Result};
use dfs_file::acknowledged::{Entry, WrittenRun};
use dfs_file::blocks::{PlannedRun, plan};
use dfs_file::fate::uncovered;
use dfs_net::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use tokio::time::Instant;

use super::waiting::{AT_A_TIME, any, finish_all, overlapped};
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// What the truncations since a write have done to it.
#[derive(Clone, Copy, Debug)]
enum Truncation {
    /// A block shows that none has hit it.
    Missed,
    /// Its bytes are there, or must be sent again.
    Stays,
    To(u64),
}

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
            for first in (0..entries.len()).step_by(AT_A_TIME) {
                let check = |at: usize| self.drop_punched((file, chain), (&entries[at], &entries[at + 1..]), deadline);
                let some = (first..entries.len()).take(AT_A_TIME);
                finish_all(some.map(|at| check(at).boxed()).collect()).await?;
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
        let read = |run: &WrittenRun| self.read_blocks(file, chain, run.chunk, (run.first, run.blocks), deadline);
        let found: Vec<_> = overlapped(entry.runs.iter().map(read).collect()).try_collect().await?;
        for (run, found) in entry.runs.iter().zip(found) {
            for (at, (version, bytes)) in (0..).zip(found) {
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
        let check = async |hole: Range<u64>| -> Result<()> {
            if self.has_lost(file, chain, (entry, &hole), deadline).await? {
                return Err(Reason::LostAroundHole {
                    inode: file.inode,
                    start: hole.start,
                    end: hole.end,
                }
                .into());
            }
            Ok(())
        };
        // A hole that came after the write would have removed the bytes in any case.
        if !entry.precedes_cuts {
            let checks = gone.iter().map(|hole| check(hole.clone()).boxed()).collect();
            overlapped(checks).try_collect::<()>().await?;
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
        let mut left: Vec<Entry> = entries.iter().rev().cloned().collect();
        let mut first = 0;
        while first < left.len() {
            let some = first..first + count_apart(&left[first..]);
            let check = |at: usize| self.truncation_of((file, chain), (&left[at], &left[..at]), cut, deadline);
            let checks = some.clone().map(|at| check(at).boxed()).collect();
            let found: Vec<_> = overlapped(checks).try_collect().await?;
            first = some.end;
            for (entry, truncation) in left[some].iter_mut().zip(found) {
                match truncation {
                    Truncation::Missed => uncut.push(entry.number),
                    Truncation::Stays => {}
                    Truncation::To(length) => {
                        gone.push((entry.number, length));
                        entry.truncate(length);
                    }
                }
            }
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

    async fn truncation_of(
        &self,
        (file, chain): (&FileState, ChainId),
        (entry, newer): (&Entry, &[Entry]),
        cut: CutEpoch,
        deadline: Instant,
    ) -> Result<Truncation> {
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
            return Ok(Truncation::Missed);
        }
        // If the cuts are forgotten, they may have removed everything.
        let length = since.map_or(Some(0), |since| since.truncated_to);
        let Some(length) = length.filter(|&length| entry.end > length) else {
            return Ok(Truncation::Stays);
        };
        if self.outlived((file, chain), (entry, newer), length, deadline).await? {
            return Ok(Truncation::Stays);
        }
        // This mount itself may have truncated the file since the list was made.
        let end = file.inner.lock().kept().end_of(entry.number);
        let why = match since {
            _ if end.is_none_or(|end| end <= length) => return Ok(Truncation::To(length)),
            None => "the file was cut too often since then to tell why",
            // The truncation came after the write, so it would have removed it in any case.
            Some(_) if entry.precedes_cuts => return Ok(Truncation::To(length)),
            Some(_)
                if self
                    .has_lost(file, chain, (entry, &(length..u64::MAX)), deadline)
                    .await? =>
            {
                "they were lost before or after the file was truncated"
            }
            Some(_) => return Ok(Truncation::To(length)),
        };
        Err(Reason::LostBeforeCut {
            inode: file.inode,
            end: entry.end,
            why,
        }
        .into())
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
        let is_missing = async |run: &PlannedRun<'_>| {
            let range = (run.first, run.blocks());
            let found = self.read_blocks(file, chain, run.chunk, range, deadline).await?;
            // Zeros that were written are not a hole.
            let is_in = |(at, (_, base)): (u32, &(ChunkVersion, Vec<u8>))| {
                let block = BlockIndex(run.first.0 + at);
                run.is_in(block, base) && run.reaches(block, base)
            };
            Ok(!(0..).zip(&found).all(is_in))
        };
        let runs = plan(&file.layout(), &bytes.extents);
        Ok(!any(runs.iter().map(|run| is_missing(run).boxed()).collect()).await?)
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
        let is_there = async |run: &WrittenRun| {
            let range = (run.first, run.blocks);
            let block = |at: u32| BlockIndex(run.first.0 + at);
            let start = |at: u32| file.layout().block_start(run.chunk, block(at));
            if start(run.blocks) <= length {
                return Ok(false);
            }
            let found = self.read_blocks(file, chain, run.chunk, range, deadline).await?;
            let mut behind = (0..).zip(&found).filter(|&(at, _)| start(at) >= length);
            Ok(behind.any(|(at, (version, _))| *version == run.version && entry.is_held_by(run, block(at))))
        };
        any(entry.runs.iter().map(|run| is_there(run).boxed()).collect()).await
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
        let is_lost = async |run: &WrittenRun| {
            let start = |block| file.layout().block_start(run.chunk, BlockIndex(block));
            if start(run.first.0 + run.blocks) <= removed.start || start(run.first.0) >= removed.end {
                return Ok(false);
            }
            let chunk = ChunkId::new(file.data(), run.chunk);
            let whose = (file.session, file.write_level);
            let found = self
                .chunks
                .read_latest(chain, (file.inode, chunk), (run.first, 1), whose, deadline)
                .await?;
            let revived = self.chunks.routing().current().chain(chain).map(|info| info.revived);
            let is_hidden = |revived| revived > run.version.epoch && found.version.epoch >= revived;
            Ok(found.version < run.version || revived.is_none_or(is_hidden))
        };
        any(entry.runs.iter().map(|run| is_lost(run).boxed()).collect()).await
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

/// How many of the first writes can be checked together. What is left of a write matters to the
/// older ones in its blocks, so no two of them may share a block.
fn count_apart(entries: &[Entry]) -> usize {
    let mut taken = BTreeSet::new();
    let is_apart = |entry: &&Entry| {
        let blocks = entry
            .runs
            .iter()
            .flat_map(|run| (0..run.blocks).map(|at| (run.chunk, run.first.0 + at)));
        let blocks: BTreeSet<_> = blocks.collect();
        blocks.into_iter().all(|block| taken.insert(block))
    };
    entries.iter().take(AT_A_TIME).take_while(is_apart).count()
}

/// These writes, as far as they are still kept.
fn still_kept(file: &FileState, chain: ChainId, entries: &[Entry]) -> Vec<Entry> {
    let numbers: BTreeSet<u64> = entries.iter().map(|entry| entry.number).collect();
    let left = file.inner.lock().kept().on(chain).into_iter();
    left.filter(|entry| numbers.contains(&entry.number)).collect()
}
