//! Storage nodes without faults. A chunk keeps a copy of itself for each snapshot that it outlives.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dfs_common::units::{BLOCK_SIZE_BYTES as BLOCK, SEAL_SIZE_BYTES as SEAL};
use dfs_common::wire::storage::{BlockRun, FileRun, FileRuns, Mutation, RunsWanted, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, ErrorCode, Generation,
    LiveSnapshots, Result, SnapshotId, SnapshotSlot, VolumeId,
};

/// The version, the seal and the data of each.
type Blocks = BTreeMap<u32, (ChunkVersion, Bytes, Bytes)>;

#[derive(Default)]
struct Chunk {
    version: ChunkVersion,
    cut: CutEpoch,
    blocks: Blocks,
    pins: Vec<(Generation, Blocks)>,
}

impl Chunk {
    fn as_of(&self, snapshot: Option<SnapshotId>) -> &Blocks {
        let pin = snapshot.and_then(|id| self.pins.iter().find(|(pin, _)| pin.after >= id));
        pin.map_or(&self.blocks, |(_, blocks)| blocks)
    }

    fn begin_mutation(&mut self, generation: Generation, epoch: Epoch, cut: CutEpoch) {
        if generation.after > self.pins.last().map_or(SnapshotId(0), |(pin, _)| pin.after) {
            self.pins.push((generation, self.blocks.clone()));
        }
        (self.version, self.cut) = (self.version.successor(epoch), self.cut.max(cut));
    }

    fn mutate(&mut self, mutation: &Mutation, payload: &Bytes) {
        match *mutation {
            Mutation::Write { first, blocks, .. } => {
                let data = payload.slice(blocks as usize * SEAL..);
                for at in 0..blocks as usize {
                    let seal = payload.slice(at * SEAL..(at + 1) * SEAL);
                    let block = data.slice(at * BLOCK..data.len().min((at + 1) * BLOCK));
                    self.blocks.insert(first.0 + at as u32, (self.version, seal, block));
                }
            }
            Mutation::Punch { first, blocks } => self.blocks.retain(|at, _| !(first.0..first.0 + blocks).contains(at)),
            Mutation::Remove => self.blocks.clear(),
        }
    }
}

#[derive(Default)]
pub struct Storage {
    chunks: BTreeMap<(ChainId, ChunkId), Chunk>,
    /// Reads of these fail.
    pub damaged: BTreeSet<DataId>,
}

fn snapshot_of(live: &LiveSnapshots, data: DataId, slot: Option<SnapshotSlot>) -> Result<Option<SnapshotId>> {
    slot.map(|slot| live.of_data(data, slot).ok_or(ErrorCode::StaleInode.into()))
        .transpose()
}

impl Storage {
    fn of_file(
        &mut self,
        chain: ChainId,
        data: DataId,
        from: ChunkIndex,
    ) -> impl Iterator<Item = (ChunkIndex, &mut Chunk)> {
        let [first, last] = [from, ChunkIndex(u32::MAX)].map(|index| (chain, ChunkId::new(data, index)));
        self.chunks
            .range_mut(first..=last)
            .map(|((_, id), chunk)| (id.index, chunk))
    }

    fn read(
        &self,
        key: (ChainId, ChunkId),
        blocks: std::ops::Range<u32>,
        snapshot: Option<SnapshotId>,
    ) -> (StorageResponse, Bytes) {
        let (chunk, mut runs, mut payload) = (self.chunks.get(&key), Vec::new(), Vec::new());
        for (&index, (version, seal, data)) in chunk.iter().flat_map(|it| it.as_of(snapshot).range(blocks.clone())) {
            runs.push(BlockRun {
                first: BlockIndex(index),
                blocks: 1,
                last_length_bytes: data.len() as u32,
                version: *version,
            });
            payload.extend_from_slice(seal);
            payload.extend_from_slice(data);
        }
        let version = chunk.map_or(ChunkVersion::NONE, |it| it.version);
        (StorageResponse::Read { version, runs }, payload.into())
    }

    fn runs(
        &mut self,
        (chain, data): (ChainId, DataId),
        from: (ChunkIndex, BlockIndex),
        wanted: RunsWanted,
        [since, snapshot]: [Option<SnapshotId>; 2],
    ) -> FileRuns {
        let mut found = FileRuns::default();
        for (index, chunk) in self.of_file(chain, data, from.0) {
            let (before, blocks) = (since.map(|_| chunk.as_of(since)), chunk.as_of(snapshot));
            let all: BTreeSet<&u32> = blocks.keys().chain(before.iter().flat_map(|it| it.keys())).collect();
            let is_wanted = |at: &&u32| before.is_none_or(|it| it.get(at) != blocks.get(at));
            for at in all.into_iter().filter(is_wanted) {
                let run = FileRun {
                    chunk: index,
                    first: BlockIndex(*at),
                    blocks: 1,
                };
                assert!((run.chunk, run.first) < from || found.add(wanted, run));
            }
        }
        found
    }

    pub fn answer(
        &mut self,
        live: &LiveSnapshots,
        request: &StorageRequest,
        payload: &[Bytes],
    ) -> Result<(StorageResponse, Bytes)> {
        let response = match *request {
            StorageRequest::Mutate(ref it) => {
                let chunk = self.chunks.entry((it.chain, it.chunk)).or_default();
                if it.cut < chunk.cut {
                    return Err(ErrorCode::StaleCut.into());
                }
                chunk.begin_mutation(live.generation(it.volume, it.chunk.data), it.epoch, it.cut);
                chunk.mutate(&it.mutation, &payload.concat().into());
                StorageResponse::Mutated { version: chunk.version }
            }
            StorageRequest::Read { chunk, .. } if self.damaged.contains(&chunk.data) => {
                return Err(ErrorCode::Corrupt.into());
            }
            StorageRequest::Read {
                chain,
                chunk,
                first,
                blocks,
                snapshot,
                ..
            } => {
                return Ok(self.read(
                    (chain, chunk),
                    first.0..first.0 + blocks,
                    snapshot_of(live, chunk.data, snapshot)?,
                ));
            }
            StorageRequest::RemoveRange {
                chain,
                epoch,
                ref data_ids,
                from,
                cut,
                volume,
                ..
            } => {
                for &data in data_ids {
                    for (_, chunk) in self.of_file(chain, data, from).filter(|(_, it)| it.cut <= cut) {
                        chunk.begin_mutation(live.generation(volume, data), epoch, cut);
                        chunk.blocks.clear();
                    }
                }
                StorageResponse::RangeRemoved { chunks: 0 }
            }
            StorageRequest::FileEnd { chain, data, from, .. } => {
                let end = |(index, chunk): (ChunkIndex, &mut Chunk)| {
                    let (last, (_, _, data)) = chunk.blocks.last_key_value()?;
                    Some((index, last * BLOCK as u32 + data.len() as u32))
                };
                StorageResponse::FileEnd(self.of_file(chain, data, from).filter_map(end).last())
            }
            StorageRequest::FileRuns {
                chain,
                data,
                from,
                wanted,
                snapshot,
                ..
            } => {
                let since = match wanted {
                    RunsWanted::ChangedSince(slot) => Some(slot),
                    _ => None,
                };
                let [since, snapshot] = [since, snapshot].map(|slot| snapshot_of(live, data, slot));
                StorageResponse::FileRuns(self.runs((chain, data), from, wanted, [since?, snapshot?]))
            }
            StorageRequest::Written(query) => {
                let is_between = |(pin, _): &(Generation, Blocks)| {
                    (query.since..query.until).contains(&pin.after)
                        && [query.volume, VolumeId::UNKNOWN].contains(&pin.volume)
                };
                let chunks = self.chunks.iter();
                let written = chunks.filter(|(key, chunk)| key.0 == query.chain && chunk.pins.iter().any(is_between));
                let data = written.map(|(key, _)| key.1.data).collect();
                StorageResponse::Written { data, next: None }
            }
            StorageRequest::Sync { .. } | StorageRequest::Snapshots(_) => StorageResponse::Synced,
            ref other => panic!("nobody asks for {other:?}"),
        };
        Ok((response, Bytes::new()))
    }
}
