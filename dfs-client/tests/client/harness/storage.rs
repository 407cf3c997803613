//! The chunks of one chain: what its complete members have in memory, and how much of it is on
//! their disks.
//!
//! All members share one copy here. How members agree is covered by the storage node's own tests
//! and the simulator. This models what a mount can observe: versions, conditions, remembered
//! requests and truncation epochs. When all members with the data lose power, the synced data
//! remains, and some prefix of what came after it, as in a log.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::storage::{BlockRun, FileRun, FileRuns, MutateRequest, Mutation, RunsWanted};
use dfs_common::{
    BlockIndex, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, Error, ErrorCode, RequestId, Result,
};

const SEAL: usize = dfs_common::units::SEAL_SIZE_BYTES;
const BLOCK: usize = dfs_common::units::BLOCK_SIZE_BYTES;

#[derive(Debug)]
struct Block {
    version: ChunkVersion,
    seal: Bytes,
    data: Bytes,
}

#[derive(Clone, Debug, Default)]
pub struct Chunk {
    version: ChunkVersion,
    cut: CutEpoch,
    /// The last mutation that removed blocks.
    trimmed: ChunkVersion,
    blocks: BTreeMap<u32, Arc<Block>>,
    remembered: BTreeMap<RequestId, ChunkVersion>,
}

/// What is needed to revert one mutation.
#[derive(Debug)]
struct Undo {
    chunk: ChunkId,
    version: ChunkVersion,
    cut: CutEpoch,
    trimmed: ChunkVersion,
    blocks: Vec<(u32, Option<Arc<Block>>)>,
    request: RequestId,
}

/// See the module.
#[derive(Debug, Default)]
pub struct ChainData {
    pub chunks: BTreeMap<ChunkId, Chunk>,
    unsynced: VecDeque<Undo>,
    /// Number of mutations that are on disk.
    synced: u64,
    /// Power cuts that lost data. A sync that was in progress during one must fail.
    pub losses: u64,
}

/// Whether reads of removed data ids fail, or return holes as old storage nodes do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tombstones {
    Fail,
    ReadAsHoles,
}

fn stale(chunk: ChunkId, cut: CutEpoch) -> Error {
    let code = if cut == CutEpoch::GONE {
        ErrorCode::StaleInode
    } else {
        ErrorCode::StaleCut
    };
    Error::new(code, format!("chunk {chunk} has seen truncation epoch {cut}"))
}

impl ChainData {
    /// Number of mutations so far. A sync that begins now covers them.
    pub fn position(&self) -> u64 {
        self.synced + self.unsynced.len() as u64
    }

    pub fn synced_to(&mut self, position: u64) {
        while self.synced < position && self.unsynced.pop_front().is_some() {
            self.synced += 1;
        }
    }

    /// All members with the data lost power. Of the unsynced mutations, only the first `kept` had
    /// reached a disk by chance. Returns how many were lost.
    pub fn lose(&mut self, kept: u64) -> u64 {
        let mut lost = 0;
        while self.unsynced.len() as u64 > kept {
            let Some(undo) = self.unsynced.pop_back() else { break };
            let chunk = self.chunks.entry(undo.chunk).or_default();
            chunk.version = undo.version;
            chunk.cut = undo.cut;
            chunk.trimmed = undo.trimmed;
            chunk.remembered.remove(&undo.request);
            for (index, block) in undo.blocks.into_iter().rev() {
                match block {
                    Some(block) => chunk.blocks.insert(index, block),
                    None => chunk.blocks.remove(&index),
                };
            }
            lost += 1;
        }
        // The remaining ones had reached the disk.
        self.synced += self.unsynced.len() as u64;
        self.unsynced.clear();
        self.losses += u64::from(lost > 0);
        lost
    }

    pub fn remembers(&self, request: &MutateRequest) -> bool {
        self.chunks
            .get(&request.chunk)
            .is_some_and(|it| it.remembered.contains_key(&request.id))
    }

    pub fn unsynced(&self) -> u64 {
        self.unsynced.len() as u64
    }

    pub fn mutate(&mut self, epoch: Epoch, request: &MutateRequest, payload: &[Bytes]) -> Result<ChunkVersion> {
        let chunk = self.chunks.entry(request.chunk).or_default();
        if let Some(&version) = chunk.remembered.get(&request.id) {
            return Ok(version);
        }
        if request.cut < chunk.cut {
            return Err(stale(request.chunk, chunk.cut));
        }
        if let Mutation::Write { conditions, .. } = &request.mutation {
            for condition in conditions {
                let found = chunk
                    .blocks
                    .get(&condition.block.0)
                    .map_or(ChunkVersion::NONE, |block| block.version);
                if found != condition.version {
                    return Err(Error::new(
                        ErrorCode::ConditionFailed,
                        format!("block {} is at {found}, not {}", condition.block, condition.version),
                    ));
                }
            }
            if request.uncut_since.is_some_and(|expected| expected != chunk.trimmed) {
                return Err(ErrorCode::ConditionFailed.into());
            }
        }
        let version = chunk.version.successor(epoch);
        let mut undo = Undo {
            chunk: request.chunk,
            version: chunk.version,
            cut: chunk.cut,
            trimmed: chunk.trimmed,
            blocks: Vec::new(),
            request: request.id,
        };
        match &request.mutation {
            Mutation::Write {
                first,
                blocks,
                last_length_bytes,
                ..
            } => chunk.write(version, (*first, *blocks, *last_length_bytes), payload, &mut undo),
            Mutation::Punch { first, blocks } => chunk.punch(first.0..first.0 + blocks, version, &mut undo),
            Mutation::Remove => chunk.punch(0..u32::MAX, version, &mut undo),
        }
        chunk.version = version;
        chunk.cut = chunk.cut.max(request.cut);
        chunk.remembered.insert(request.id, version);
        self.unsynced.push_back(undo);
        Ok(version)
    }

    /// Empties the chunks at or after `from`, except those that have seen a later truncation.
    pub fn remove_range(&mut self, epoch: Epoch, data_ids: &[DataId], from: ChunkIndex, cut: CutEpoch) -> u64 {
        let mut removed = 0;
        for &data in data_ids {
            let all = ChunkId::new(data, from)..=ChunkId::new(data, ChunkIndex(u32::MAX));
            for (&id, chunk) in self.chunks.range_mut(all) {
                if chunk.cut > cut || chunk.version.is_none() {
                    continue;
                }
                let version = chunk.version.successor(epoch);
                let mut undo = Undo {
                    chunk: id,
                    version: chunk.version,
                    cut: chunk.cut,
                    trimmed: chunk.trimmed,
                    blocks: Vec::new(),
                    request: RequestId::SYSTEM,
                };
                chunk.punch(0..u32::MAX, version, &mut undo);
                chunk.version = version;
                chunk.cut = cut;
                self.unsynced.push_back(undo);
                removed += 1;
            }
        }
        removed
    }

    /// Returns runs of one block each, and their payload.
    pub fn read(
        &self,
        id: ChunkId,
        first: BlockIndex,
        blocks: u32,
        tombstones: Tombstones,
    ) -> Result<(ChunkVersion, Vec<BlockRun>, Bytes)> {
        let Some(chunk) = self.chunks.get(&id) else {
            return Ok((ChunkVersion::NONE, Vec::new(), Bytes::new()));
        };
        if chunk.cut == CutEpoch::GONE && tombstones == Tombstones::Fail {
            return Err(stale(id, chunk.cut));
        }
        let mut runs = Vec::new();
        let mut payload = Vec::new();
        for (&index, block) in chunk.blocks.range(first.0..first.0 + blocks) {
            runs.push(BlockRun {
                first: BlockIndex(index),
                blocks: 1,
                last_length_bytes: block.data.len() as u32,
                version: block.version,
            });
            payload.extend_from_slice(&block.seal);
            payload.extend_from_slice(&block.data);
        }
        Ok((chunk.version, runs, Bytes::from(payload)))
    }

    /// The blocks of a file from a position on, as many as are `wanted`.
    pub fn file_runs(&self, data: DataId, from: (ChunkIndex, BlockIndex), wanted: RunsWanted) -> FileRuns {
        let mut found = FileRuns::default();
        let all = ChunkId::new(data, from.0)..=ChunkId::new(data, ChunkIndex(u32::MAX));
        for (id, chunk) in self.chunks.range(all) {
            let least = if id.index == from.0 { from.1.0 } else { 0 };
            for &block in chunk.blocks.range(least..).map(|(block, _)| block) {
                let run = FileRun {
                    chunk: id.index,
                    first: BlockIndex(block),
                    blocks: 1,
                };
                if !found.add(wanted, run) {
                    return found;
                }
            }
        }
        found
    }

    /// The last chunk of the file that has data, and where the data ends in that chunk, in bytes.
    pub fn file_end(&self, data: DataId, from: ChunkIndex) -> Option<(ChunkIndex, u32)> {
        let all = ChunkId::new(data, from)..=ChunkId::new(data, ChunkIndex(u32::MAX));
        self.chunks.range(all).rev().find_map(|(id, chunk)| {
            let (&last, block) = chunk.blocks.last_key_value()?;
            Some((id.index, last * BLOCK as u32 + block.data.len() as u32))
        })
    }
}

impl Chunk {
    /// A copy with only these runs of blocks.
    pub fn part(&self, runs: &[(BlockIndex, u32)]) -> Self {
        let mut part = self.clone();
        part.blocks.retain(|at, _| {
            runs.iter()
                .any(|(first, count)| (first.0..first.0 + count).contains(at))
        });
        part
    }

    fn write(
        &mut self,
        version: ChunkVersion,
        (first, blocks, last): (BlockIndex, u32, u32),
        payload: &[Bytes],
        undo: &mut Undo,
    ) {
        let payload = match payload {
            [one] => one.clone(),
            parts => Bytes::from(parts.concat()),
        };
        let count = blocks as usize;
        let size = (count - 1) * BLOCK + last as usize;
        assert_eq!(payload.len(), count * SEAL + size, "payload and header disagree");
        for i in 0..count {
            let data = count * SEAL + i * BLOCK..count * SEAL + ((i + 1) * BLOCK).min(size);
            let block = Block {
                version,
                seal: payload.slice(i * SEAL..(i + 1) * SEAL),
                data: payload.slice(data),
            };
            let index = first.0 + i as u32;
            undo.blocks.push((index, self.blocks.insert(index, Arc::new(block))));
        }
    }

    fn punch(&mut self, hole: Range<u32>, version: ChunkVersion, undo: &mut Undo) {
        self.trimmed = version;
        let removed = self.blocks.extract_if(hole, |_, _| true);
        undo.blocks.extend(removed.map(|(index, block)| (index, Some(block))));
    }
}
