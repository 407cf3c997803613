//! Goes through the pins of all chunks: frees the blocks of removed snapshots, adds up what the
//! others hold, and finds what was written between two.
//!
//! Each member frees blocks by itself. A removed snapshot never returns, so members need not agree
//! on when its blocks go.

use std::collections::HashMap;

use dfs_common::wire::snapshots::{SnapshotSpace, WrittenQuery};
use dfs_common::{ChainId, ChunkId, ChunkVersion, DataId, LiveSnapshots};

use super::entry::{Entry, Health};
use super::index::IndexChange;
use super::log::Draft;
use super::places::Places;
use super::types::Urgency;
use super::{ChunkStore, StoreError};

/// Chunks that one call examines.
const BATCH_CHUNKS: usize = 256;
const BATCH_EXTENTS: usize = 8_192;

/// The same for a search that only looks at the pins.
const SEARCHED_CHUNKS: usize = 8_192;

type Cursor = Option<(ChainId, ChunkId)>;

impl ChunkStore {
    /// Visits a batch of the chunks that keep blocks, and returns the last. `None`: there are no
    /// more.
    fn visit_pinned(&self, after: Cursor, mut visit: impl FnMut(ChainId, ChunkId, &Entry)) -> Cursor {
        let places: Vec<_> = {
            let pinned = &self.log.index.read().pinned;
            pinned
                .range(Places::ALL.after(after))
                .take(BATCH_CHUNKS)
                .copied()
                .collect()
        };
        let (mut last, mut extents) = (None, 0);
        for (chain, chunk) in places {
            let index = self.log.index_for(chunk);
            let entry = index.get(chunk).unwrap_or_default();
            visit(chain, chunk, &entry);
            last = Some((chain, chunk));
            extents += entry.pins.iter().map(|pin| pin.kept.len()).sum::<usize>();
            if extents >= BATCH_EXTENTS {
                break;
            }
        }
        last
    }

    /// Frees what a batch of chunks keeps for snapshots that are gone. Returns where to go on.
    pub fn unpin(&self, live: &LiveSnapshots, after: Cursor) -> Result<Cursor, StoreError> {
        let mut due = Vec::new();
        let last = self.visit_pinned(after, |chain, chunk, entry| {
            if entry.has_dead_pins(chunk.data, live) {
                due.push((chain, chunk));
            }
        });
        for (chain, chunk) in due {
            let append = |urgency| {
                self.log
                    .append_state(
                        Draft {
                            urgency,
                            ..Draft::state(chain, chunk, ChunkVersion::NONE)
                        },
                        |draft, _, index| {
                            let mut entry = index.get(chunk)?.into_owned();
                            entry.unpin(chunk.data, live);
                            if entry.is_gone() {
                                entry.health = Health::Sound;
                            }
                            (draft.version, draft.chain) = (entry.version, index.chain_of(chunk)?);
                            Some((entry.seal_state(), IndexChange::State(entry)))
                        },
                    )
                    .map(drop)
            };
            // These records can be large. The reserve is used only when compaction has nothing more
            // to give.
            match self.log.with_room(|| append(Urgency::Data)) {
                Err(StoreError::NoSpace { .. }) => append(Urgency::Essential)?,
                done => done?,
            }
        }
        Ok(last)
    }

    /// The data that a batch of chunks says was written, and the chunk after which to go on.
    pub fn written(&self, query: WrittenQuery) -> (Vec<DataId>, Option<ChunkId>) {
        let places = Places::of_chain(query.chain).after(query.after.map(|it| (query.chain, it)));
        let mut data = Vec::new();
        let searched = self.log.collect(places, SEARCHED_CHUNKS, |(_, chunk), stored| {
            let entry = stored.entry();
            if entry.health == Health::Incomplete || entry.is_written(query.volume, query.since..query.until) {
                data.push(chunk.data);
            }
            Some(chunk)
        });
        let next = searched.get(SEARCHED_CHUNKS - 1).copied();
        data.dedup();
        (data, next)
    }

    /// What only snapshots have of these chains.
    pub fn snapshot_space(&self, live: &LiveSnapshots, counts: impl Fn(ChainId) -> bool) -> SnapshotSpace {
        let (mut space, mut owners, mut cursor) = (SnapshotSpace::default(), HashMap::new(), None);
        loop {
            cursor = self.visit_pinned(cursor, |chain, chunk, entry| {
                for (extent, after, until) in counts(chain).then(|| entry.kept_spans()).into_iter().flatten() {
                    if live.bases_between(chunk.data, after, until.after).next().is_some() {
                        continue;
                    }
                    let two = || live.between(after, until).take(2).collect::<Vec<_>>();
                    let owners = owners.entry((after, until.after, until.volume)).or_insert_with(two);
                    let bytes = extent.run().data_size_bytes() as u64;
                    if let [only] = owners[..] {
                        *space.exclusive.entry(only).or_default() += bytes;
                    }
                    if !owners.is_empty() {
                        *space.volumes.entry(until.volume).or_default() += bytes;
                    }
                }
            });
            if cursor.is_none() {
                return space;
            }
        }
    }
}
