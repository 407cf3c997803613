//! What a file's state takes in from the chains: acknowledged writes, syncs, and the bases of
//! partially written blocks.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::{BlockIndex, ChainId, ChunkIndex, ChunkVersion, CutEpoch, InodeId, Layout, SessionId};

use super::acknowledged::{AcknowledgedRun, Entry, Lacks, WrittenRun};
use super::budget::Budget;
use super::dirty::Slab;
use super::spans::KeptSpans;
use super::state::FileCore;
use super::unsynced::UnsyncedWrites;

#[derive(Debug, thiserror::Error)]
enum Reason {
    #[error("inode {inode}: session {session} expired before everything that was written in it was committed")]
    ExpiredUncommitted { inode: InodeId, session: SessionId },
}

dfs_common::error_code!(Reason => SessionExpired);

/// A slab that its chain has acknowledged.
#[derive(Clone, Debug)]
pub struct Arrival {
    pub chain: ChainId,
    pub slab: Arc<Slab>,
    pub written: Vec<AcknowledgedRun>,
    /// Whether it is already durable.
    pub sync: bool,
    /// Whether this mount holds the file.
    pub alone: bool,
    /// When it was first sent, on the mount's clock.
    pub sent_ms: u64,
}

impl Arrival {
    /// Splits the runs by the truncation epoch in which they were acknowledged, because what a cut
    /// did to some says nothing about the others.
    fn by_cut(self, block_start: impl Fn(ChunkIndex, BlockIndex) -> u64) -> Vec<Self> {
        let cuts: BTreeSet<CutEpoch> = self.written.iter().map(|written| written.cut).collect();
        if cuts.len() <= 1 {
            return vec![self];
        }
        let part = |cut| {
            let (mine, others): (Vec<AcknowledgedRun>, Vec<AcknowledgedRun>) =
                self.written.iter().cloned().partition(|written| written.cut == cut);
            let mut slab = Slab::clone(&self.slab);
            for WrittenRun {
                chunk, first, blocks, ..
            } in others.into_iter().map(|written| written.run)
            {
                slab.erase(
                    block_start(chunk, first),
                    block_start(chunk, BlockIndex(first.0 + blocks)),
                );
            }
            Self {
                slab: Arc::new(slab),
                written: mine,
                ..self.clone()
            }
        };
        cuts.into_iter().map(part).collect()
    }
}

impl FileCore {
    /// Takes in what a block contained before this mount rewrote it; see `KeptWrites::found`.
    pub fn found(
        &mut self,
        layout: &Layout,
        (chain, chunk, block): (ChainId, ChunkIndex, BlockIndex),
        version: ChunkVersion,
        bytes: &[u8],
        spans: &KeptSpans,
    ) {
        if !self.kept.touches(chunk) {
            return;
        }
        let start = layout.block_start(chunk, block);
        // Computed for each entry by itself, because one that was cut may be dropped before another
        // is checked.
        let of_chain = |entry: &&Entry| entry.chain == chain;
        let uncut = |entry| {
            self.uncut_to(Some(entry).filter(of_chain).into_iter())
                .saturating_sub(start)
        };
        let uncut: Vec<u64> = self.kept.entries().map(uncut).collect();
        self.kept.found((chunk, block, start), version, (bytes, &uncut), spans);
    }

    /// A chain has acknowledged a slab.
    pub fn arrived(&mut self, arrival: Arrival, room: &Arc<Budget>) {
        let written_ms = arrival.slab.since_ms;
        for part in arrival.by_cut(|chunk, block| {
            let file = self.attributes.file.as_ref();
            file.map_or(0, |file| file.layout.block_start(chunk, block))
        }) {
            self.part_arrived(part, room);
        }
        self.note_pending(written_ms);
    }

    /// Records runs that were acknowledged in one truncation epoch.
    fn part_arrived(&mut self, part: Arrival, room: &Arc<Budget>) {
        let Arrival {
            chain,
            slab,
            written,
            sync,
            alone,
            sent_ms,
        } = part;
        let cut = written.first().map_or_else(|| self.cut(), |written| written.cut);
        let number = written.iter().map(|written| written.number).max().unwrap_or(0);
        let end = slab.end();
        // A chunk that did not exist cannot report a truncation that this mount does not know of.
        let uncertain = written.iter().any(|written| written.run.version.counter == 1);
        let lacks = Lacks {
            sync: !sync && self.unsynced.contains(chain),
            commit: end > self.attributes.length_bytes || cut != self.cut() || (uncertain && !alone),
        };

        if lacks.sync || lacks.commit || written.iter().any(|written| self.kept.touches(written.run.chunk)) {
            let entry = Entry {
                chain,
                number,
                slab: Some(slab),
                runs: written.into_iter().map(|written| written.run).collect(),
                cut,
                precedes_cuts: false,
                end,
                since_ms: sent_ms,
                lacks,
            };
            for (chain, number) in self.kept.push(entry, room) {
                self.unsynced.gap(chain, number);
            }
        }
    }

    /// A sync that began when there was no more than `writes` on the chain has succeeded, or has
    /// found a loss.
    pub fn chain_synced(&mut self, chain: ChainId, writes: &UnsyncedWrites) {
        self.unsynced.synced(chain, writes);
        self.kept.synced(chain, writes.number());
    }

    /// Takes over from the state of an earlier session, which has expired. This state now has to
    /// sync the earlier writes. What can no longer be committed becomes an error.
    pub fn inherit(&mut self, earlier: &mut Self, session: SessionId) {
        self.unsynced = earlier.retire().unsynced;
        // The kernel's pages outlive the session.
        self.watch.give();
        self.watch.note_age(0);
        (self.watch.length_as_of, self.watch.checked_as_of) = (0, u64::MAX);
        self.watch.is_mappable = earlier.watch.is_mappable;
        // Handles of the earlier session report the error too.
        if let Some(error) = earlier.errors.unreported() {
            self.lose(error);
        }
        if !earlier.is_committed() {
            self.lose(
                Reason::ExpiredUncommitted {
                    inode: self.attributes.inode,
                    session,
                }
                .into(),
            );
        }
    }
}
