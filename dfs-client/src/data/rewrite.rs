//! Sends acknowledged writes again that a chain lost, or that another mount cut.
//!
//! A write is acknowledged when enough replicas have it in memory; only fsync waits for their
//! disks. If all of them lose power in between, the chain comes back without the write, and refuses
//! the sync that would guarantee it. Also, another mount may take what lies beyond the end of a
//! file for garbage and cut it. This mount keeps the bytes of writes that are not synced or not
//! committed, up to a bound, so it can send them again. NFS clients keep unstable writes for the
//! same reason (RFC 1813, section 3.3.21).
//!
//! Invariants: all kept writes of a chain are merged first, with the newest bytes on top, so their
//! order is preserved. What other mounts wrote later is never overwritten: a block is sent again on
//! the condition that it still has the version that was found, and only if that version is no newer
//! than this mount's own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::BlockCondition;
use dfs_common::{BlockIndex, ChainId, ChunkIndex, CutEpoch, Error, ErrorCode, Result};
use dfs_file::acknowledged::{Entry, WrittenRun};
use dfs_file::blocks::{PlannedRun, plan};
use dfs_file::fate::{BlockFate, Fate, FoundBlock, fate, merged, touched};
use dfs_file::spans::KeptSpans;
use dfs_net::BoxFuture;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use super::fsync::VOUCHES_FOR_NOTHING;
use super::layers::absent;
use super::waiting::{AT_A_TIME, finish_all, timeout};
use crate::chunks::Durability;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Kept writes that must be on their chain.
struct Replay<'a> {
    file: &'a FileState,
    chain: ChainId,
    touched: BTreeMap<(ChunkIndex, BlockIndex), BlockFate>,
    spans: KeptSpans,
    /// The offset up to which the file's bytes have survived all cuts since the writes were
    /// acknowledged.
    uncut_to: u64,
    /// The truncation epoch in which they are sent.
    cut: CutEpoch,
    deadline: Instant,
}

impl Mount {
    /// A sync has failed with `refusal`, because the chain has lost writes. Sends this file's
    /// unsynced writes on the chain again, and makes them durable. Returns `refusal` if some of
    /// them are not kept any more.
    pub(super) async fn write_again(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        chain: ChainId,
        refusal: Error,
        deadline: Instant,
    ) -> Result<()> {
        tracing::warn!(inode = file.inode.0, "{refusal}: the missing writes are sent again");
        loop {
            let alone = self.alone_with_chunks(file, deadline).await?;
            // The chain answers this pass in this epoch or a later one, so the sync after it
            // guarantees what the pass reads and writes.
            let epoch = self.chunks.routing().current().chain(chain).map(|info| info.epoch);
            self.refresh(file, deadline).await?;
            let (writes, entries, cut, has_gaps) = {
                let inner = file.inner.lock();
                let Some(writes) = inner.unsynced().on(chain) else {
                    // Another task that waited for the same has done it.
                    return Ok(());
                };
                (
                    writes,
                    inner.kept().on(chain),
                    inner.cut(),
                    inner.unsynced().has_gaps(chain),
                )
            };
            // Nobody knows yet what the cut will leave. It may be this mount's own cut.
            if cut.is_cutting() {
                drop(alone);
                let _turn = self.turn(file, "fsync", deadline).await?;
                self.outwait_cut(file, deadline).await?;
                continue;
            }
            if writes.is_loss_reported() {
                // Another task that waited for the same has reported the loss.
                let (level, whose) = (file.write_level, (file.session, file.inode));
                return self
                    .chunks
                    .sync(chain, level, VOUCHES_FOR_NOTHING, whose, deadline)
                    .await;
            }
            let (Some(epoch), false) = (epoch, has_gaps) else {
                return Err(refusal);
            };
            match self.replay(file, chain, entries, cut, deadline).await {
                // The file was cut again in the meantime.
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => continue,
                outcome => outcome?,
            }
            if planted::is(Bug::ReplayUnsynced) {
                return Ok(());
            }
            let (level, whose) = (file.write_level, (file.session, file.inode));
            match self.chunks.sync(chain, level, (epoch, level), whose, deadline).await {
                // The chain lost data again in the meantime, or the epoch was an old one.
                Err(error) if error.code == ErrorCode::UnsyncedLost && Instant::now() < deadline => {}
                outcome => return outcome,
            }
        }
    }

    /// Makes sure that uncommitted writes have survived every cut since they were acknowledged, so
    /// that their length can be committed in the present epoch. Writes that have not survived are
    /// sent again, or recorded as an error of the file if that is impossible. While a cut is in
    /// progress this does nothing: nobody knows what the cut will leave, and no length can be
    /// committed. The caller must hold the commit turn.
    pub(super) async fn confirm_kept(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        let is_done = || {
            let mut inner = file.inner.lock();
            inner.confirm_untouched();
            inner.cut().is_cutting() || inner.kept().uncommitted_before(inner.cut()).is_empty()
        };
        if is_done() {
            return Ok(());
        }
        let _alone = self.alone_with_chunks(file, deadline).await?;
        while !is_done() {
            let (by_chain, cut) = {
                let inner = file.inner.lock();
                let cut = inner.cut();
                let chains = inner
                    .kept()
                    .uncommitted_before(cut)
                    .into_iter()
                    .map(|entry| entry.chain);
                let chains: BTreeSet<ChainId> = chains.collect();
                // Including what lies on top of them.
                let all = chains.into_iter().map(|chain| (chain, inner.kept().on(chain)));
                (all.collect::<Vec<_>>(), cut)
            };
            for (chain, entries) in by_chain {
                let numbers: Vec<u64> = entries.iter().map(|entry| entry.number).collect();
                match self.replay(file, chain, entries, cut, deadline).await {
                    Ok(()) => file.inner.lock().kept_mut().confirmed(&numbers, cut),
                    Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                        self.refresh(file, deadline).await?;
                    }
                    Err(error) if error.code == ErrorCode::UnsyncedLost => {
                        self.session.losses.note(&error);
                        file.inner.lock().lose_kept(&numbers, error);
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Waits until this mount has nothing in flight to the file's chunks. Nothing is sent to them
    /// while the permit is held.
    async fn alone_with_chunks<'a>(&self, file: &'a FileState, deadline: Instant) -> Result<SemaphorePermit<'a>> {
        let all = u32::try_from(self.bounds.file_in_flight_bytes).unwrap_or(u32::MAX);
        timeout(deadline, file.in_flight.acquire_many(all), || {
            format!(
                "inode {}: the requests in flight to its chunks have not finished",
                file.inode
            )
        })
        .await?
        .map_err(|_| Reason::Closing.into())
    }

    fn replay<'a>(
        &'a self,
        file: &'a FileState,
        chain: ChainId,
        entries: Vec<Entry>,
        cut: CutEpoch,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let entries = self.drop_cut(file, chain, entries, deadline).await?;
            let entries = entries.as_slice();
            let uncut_to = file.inner.lock().uncut_to(entries.iter());
            let uncut = |chunk, block| uncut_bytes(file, uncut_to, chunk, block);
            let spans = self.chunks.routing().kept_spans(chain, file.write_level);
            let replay = Replay {
                file,
                chain,
                touched: touched(entries, uncut, &spans),
                spans,
                uncut_to,
                cut,
                deadline,
            };
            let Some(slabs) = merged(entries, file.inner.lock().dirty().slab_size_bytes) else {
                return self.look_for(&replay, entries).await;
            };
            let runs = slabs.values().flat_map(|slab| plan(&file.layout(), &slab.extents));
            let mut runs: Vec<_> = runs.collect();
            for some in runs.chunks_mut(AT_A_TIME) {
                finish_all(some.iter_mut().map(|run| self.restore(&replay, run)).collect()).await?;
            }
            Ok(())
        })
    }

    fn restore<'a>(&'a self, replay: &'a Replay<'_>, run: &'a mut PlannedRun<'_>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            while !self.replay_run(replay, run).await? {
                if Instant::now() >= replay.deadline {
                    return Err(Reason::RewriteOvertaken(replay.file.inode).into());
                }
            }
            Ok(())
        })
    }

    /// Sends again what is missing of a run. Returns `false` if another mount wrote to one of the
    /// blocks in the meantime.
    async fn replay_run(&self, replay: &Replay<'_>, run: &mut PlannedRun<'_>) -> Result<bool> {
        let &Replay {
            file,
            chain,
            ref touched,
            ref spans,
            uncut_to,
            deadline,
            ..
        } = replay;
        let range = (run.first, run.blocks());
        let found = self.read_blocks(file, chain, run.chunk, range, deadline).await?;
        let absent = (run.chunk, absent((run.first.0..).map(BlockIndex), &found));
        let mut below = self.blocks_of_base(file, &file.layers(), absent, deadline).await?;
        let mut missing = Vec::new();
        for (at, (version, base)) in (0_u32..).zip(found) {
            let block = BlockIndex(run.first.0 + at);
            let ours = touched.get(&(run.chunk, block)).copied().unwrap_or_default();
            let length_bytes = base.len();
            let base = below.remove(&block).unwrap_or(base);
            let found = FoundBlock {
                version,
                length_bytes,
                is_whole: run.is_in(block, &base),
                uncut_bytes: uncut_bytes(file, uncut_to, run.chunk, block),
            };
            match fate(found, ours, spans) {
                Fate::There => {}
                Fate::Cut => {
                    let start = file.layout().block_start(run.chunk, block);
                    file.inner.lock().kept_mut().overlay((run.chunk, block, start), &base);
                    run.leave(block, base.len());
                    run.merge(block, &base);
                    missing.push(BlockCondition { block, version });
                }
                Fate::Lost => {
                    run.merge(block, &base);
                    missing.push(BlockCondition { block, version });
                }
                Fate::Mixed => {
                    return Err(Reason::LostAndOverwritten {
                        inode: file.inode,
                        chunk: run.chunk,
                        block,
                    }
                    .into());
                }
            }
        }
        self.send_missing(replay, run, &missing).await
    }

    /// Sends these blocks of a run. Returns `false` if the condition of one has failed.
    async fn send_missing(
        &self,
        replay: &Replay<'_>,
        run: &PlannedRun<'_>,
        missing: &[BlockCondition],
    ) -> Result<bool> {
        let file = replay.file;
        let send = |conditions: &[BlockCondition]| -> BoxFuture<'_, Result<()>> {
            let part = run.part(conditions.iter().map(|condition| condition.block));
            let conditions = (conditions.to_vec(), replay.cut);
            Box::pin(async move {
                let sent = self.send_run(file, replay.chain, &part, conditions, Durability::Now, replay.deadline);
                let rewritten = WrittenRun {
                    version: sent.await?.version,
                    chunk: part.chunk,
                    first: part.first,
                    blocks: part.blocks(),
                    // The run contains what the bases had.
                    bases: Vec::new(),
                };
                file.inner.lock().rewritten(&rewritten, self.now_ms());
                Ok(())
            })
        };
        let sends = missing.chunk_by(|a, b| b.block.0 == a.block.0 + 1).map(send).collect();
        match finish_all(sends).await {
            Ok(()) => Ok(true),
            Err(error) if error.code == ErrorCode::ConditionFailed => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// For writes of which some bytes are not kept any more: checks that every block is as the
    /// writes left it, or was written on top of them. A block that a cut may have touched must be
    /// exactly as one of the writes left it, because there are no bytes to compare it with.
    async fn look_for(&self, replay: &Replay<'_>, entries: &[Entry]) -> Result<()> {
        let runs = entries
            .iter()
            .flat_map(|entry| entry.runs.iter().map(move |run| (entry, run)));
        for some in runs.collect::<Vec<_>>().chunks(AT_A_TIME) {
            let looks = some.iter().map(|(entry, run)| self.look_for_run(replay, entry, run));
            finish_all(looks.collect()).await?;
        }
        Ok(())
    }

    fn look_for_run<'a>(
        &'a self,
        replay: &'a Replay<'_>,
        entry: &'a Entry,
        run: &'a WrittenRun,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (file, range) = (replay.file, (run.first, run.blocks));
            let found = self
                .read_blocks(file, replay.chain, run.chunk, range, replay.deadline)
                .await?;
            for (at, (version, _)) in (0..).zip(found) {
                let block = BlockIndex(run.first.0 + at);
                let ours = replay.touched.get(&(run.chunk, block)).copied().unwrap_or_default();
                let is_there = if uncut_bytes(file, replay.uncut_to, run.chunk, block) < BLOCK_SIZE_BYTES {
                    entry.written_as(run.chunk, block) == Some(version)
                } else {
                    ours.is_newest(version) || ours.is_under(version, &replay.spans)
                };
                if !is_there {
                    return Err(Reason::LostAndNotKept {
                        inode: file.inode,
                        chunk: run.chunk,
                        block,
                    }
                    .into());
                }
            }
            Ok(())
        })
    }
}

/// How many bytes of a block lie before this offset.
fn uncut_bytes(file: &FileState, uncut_to: u64, chunk: ChunkIndex, block: BlockIndex) -> usize {
    let uncut = uncut_to.saturating_sub(file.layout().block_start(chunk, block));
    uncut.min(BLOCK_SIZE_BYTES as u64) as usize
}
