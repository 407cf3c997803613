//! Messages of the storage service: from clients to replicas, between neighbouring replicas, and
//! from the metadata group when it removes data.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::snapshots::{SnapshotSpace, WrittenQuery};
use super::warrant::{Deed, Warrant};
use crate::access::Capability;
use crate::cut::CutEpoch;
use crate::error::Error;
use crate::id::{BlockIndex, ChainId, ChunkId, ChunkIndex, DataId, Epoch, RequestId, SessionId, SnapshotId, StorageId};
use crate::level::Level;
use crate::snapshot::{Generation, LiveSnapshots, SnapshotSlot};
use crate::time::Timestamp;
use crate::units::MAX_CHUNK_BLOCKS;
use crate::version::{ChunkVector, ChunkVersion, HybridClock};
use crate::volume::VolumeId;

/// Capabilities in one [`StorageRequest::Present`].
pub const PRESENTED_MAX: usize = 64;

/// What a mutation does to its chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mutation {
    /// Writes contiguous blocks from `first` on. Payload: `blocks` seals of 28 B, then the
    /// ciphertexts. Every block is full (4096 B) except the last, which has `last_length_bytes`
    /// (1..=4096).
    Write {
        first: BlockIndex,
        blocks: u32,
        last_length_bytes: u32,
        conditions: Vec<BlockCondition>,
    },
    /// Turns `blocks` blocks from `first` on into holes.
    Punch { first: BlockIndex, blocks: u32 },
    /// Empties the chunk. Its version remains as a tombstone.
    Remove,
}

impl Mutation {
    /// Turns the blocks from `blocks` on into holes.
    #[must_use]
    pub const fn truncate(blocks: u32) -> Self {
        Self::Punch {
            first: BlockIndex(blocks),
            blocks: MAX_CHUNK_BLOCKS.saturating_sub(blocks),
        }
    }
}

/// The write takes effect only if the block was last written at this version. `ChunkVersion::NONE`:
/// only if the block is a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockCondition {
    pub block: BlockIndex,
    pub version: ChunkVersion,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutateRequest {
    pub chain: ChainId,
    pub epoch: Epoch,
    pub chunk: ChunkId,
    pub id: RequestId,
    pub level: Level,
    /// Acknowledge only when the mutation is on the disks of as many members as `level` requires.
    pub sync: bool,
    /// Apply only if this was the last mutation that removed blocks of the chunk (`NONE`: there was
    /// none). A condition on a block cannot distinguish a hole that was never written from one that
    /// was made later.
    pub uncut_since: Option<ChunkVersion>,
    /// The file's truncation epoch as the sender knows it. A chunk that has seen a later one
    /// refuses the mutation with `StaleCut`; otherwise the chunk adopts this one. Mutations of the
    /// system (`RequestId::SYSTEM`) are exempt from the check and leave the chunk's epoch
    /// unchanged.
    pub cut: CutEpoch,
    pub mutation: Mutation,
    /// The file's volume, whose snapshots must keep what the mutation replaces.
    pub volume: VolumeId,
    /// `None` unless writes are signed.
    pub warrant: Option<Arc<Warrant>>,
}

impl MutateRequest {
    pub fn deed(&self, payload: &[u8]) -> Result<Deed, Error> {
        Deed::of_mutation(&(self.chunk, self.id, self.cut, &self.mutation), payload)
    }
}

/// One hop down the chain. The head has decided on the mutation; the other members only apply it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardRequest {
    pub request: MutateRequest,
    /// Version of the chunk before the mutation. A replica that is not at this version answers
    /// `OutOfOrder` (it will get there), or `NeedsResync` while it is syncing.
    pub before: ChunkVersion,
    pub version: ChunkVersion,
    /// When the head assigned the version.
    pub stamp: HybridClock,
    /// Other processes may still believe that the chain rests, so this mutation counts at QUORUM
    /// only once every member has it.
    pub everywhere: bool,
    pub generation: Generation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StorageRequest {
    Mutate(MutateRequest),
    /// Reads the blocks `first .. first + blocks` of a chunk.
    Read {
        chain: ChainId,
        epoch: Epoch,
        chunk: ChunkId,
        first: BlockIndex,
        blocks: u32,
        level: Level,
        /// For ONE: the newest version of the chunk that this client has seen. A replica with an
        /// older version answers `Behind`.
        not_before: ChunkVersion,
        /// The session that reads. If it has been evicted, the read is refused with
        /// `SessionExpired`.
        session: SessionId,
        /// Reads the blocks as they were at this snapshot.
        snapshot: Option<SnapshotSlot>,
        /// The payload of the answer is only the digest of the blocks, which confirms another read.
        only_digest: bool,
    },
    /// Makes everything that this chain has acknowledged durable on as many replicas as the level
    /// requires. The caller's writes were acknowledged from epoch `since` on, at level `written` or
    /// higher. If some of them may be lost, the request is refused with `UnsyncedLost`. (NFS uses a
    /// write verifier for this, RFC 1813 section 3.3.21.)
    Sync {
        chain: ChainId,
        epoch: Epoch,
        level: Level,
        since: Epoch,
        written: Level,
        session: SessionId,
    },
    /// Removes, on every member of this chain, all chunks of this data at or after `from`. A chunk
    /// that has seen a later truncation epoch stays, so a late duplicate of this request removes
    /// nothing that was written after its cut.
    RemoveRange {
        chain: ChainId,
        epoch: Epoch,
        data_ids: Vec<DataId>,
        from: ChunkIndex,
        cut: CutEpoch,
        session: SessionId,
        volume: VolumeId,
        warrant: Option<Arc<Warrant>>,
    },
    /// Where the data at or after chunk `from` ends on this chain. The head answers,
    /// because it has every acknowledged write, and waits until its successor has the same data.
    FileEnd {
        chain: ChainId,
        epoch: Epoch,
        data: DataId,
        from: ChunkIndex,
    },
    /// Which blocks of the data exist on this chain, starting at `from`. Answered by the head.
    FileRuns {
        chain: ChainId,
        epoch: Epoch,
        data: DataId,
        from: (ChunkIndex, BlockIndex),
        wanted: RunsWanted,
        snapshot: Option<SnapshotSlot>,
    },

    // Replica to its successor.
    Forward(ForwardRequest),
    /// Syncs the receiver. Only at ALL does the receiver forward it to the members after it.
    ForwardSync {
        chain: ChainId,
        epoch: Epoch,
        level: Level,
        /// Tombstones of removed files that every member has on its disk. The receiver drops them
        /// and then syncs.
        forget: Vec<(ChunkId, ChunkVersion)>,
    },
    /// Sent by a member to its predecessor. The member had acknowledged `Forward`s of these chunks
    /// early. Now every version up to the given one is on this member and on all members after it.
    Stable {
        chain: ChainId,
        epoch: Epoch,
        chunks: Vec<(ChunkId, ChunkVersion)>,
    },
    /// Chunks after `after` that the successor has, for comparison. Answered by a syncing member.
    Inventory {
        chain: ChainId,
        epoch: Epoch,
        after: Option<ChunkId>,
        limit: u32,
    },
    /// Replaces a chunk on a syncing member with its predecessor's copy, in parts; the payload has
    /// the format of `Read`'s response. The last part (`done`) makes the copy visible as `version`.
    InstallChunk {
        chain: ChainId,
        epoch: Epoch,
        chunk: ChunkId,
        version: ChunkVersion,
        part: InstallPart,
    },
    /// Removes chunks that the predecessor does not have.
    DropChunks {
        chain: ChainId,
        epoch: Epoch,
        chunks: Vec<ChunkId>,
    },

    /// Reads blocks of a chunk as this node has them, whatever its state in the chain. A neighbour
    /// uses them to repair blocks that fail their checksums. The response names the mutation that
    /// wrote each block. One mutation writes the same bytes on every member, so no epoch is needed.
    CopyBlocks {
        chain: ChainId,
        chunk: ChunkId,
        first: BlockIndex,
        blocks: u32,
        /// The blocks of this mutation, also if only snapshots have them. `None`: the present ones.
        written_by: Option<ChunkVersion>,
    },

    /// Everything about a chunk except its data, as this node has it, whatever its state in the
    /// chain. Requested from a returning member before it gets the chain's copy.
    ChunkState {
        chain: ChainId,
        chunk: ChunkId,
    },

    // Administrators.
    /// Results of the scrub; `start` begins a new round now.
    Scrub {
        start: bool,
    },
    /// Chunks of one chain with version and digest, for `dfs chain verify`. `deep` also reads and
    /// hashes the data.
    ListChunks {
        chain: ChainId,
        after: Option<ChunkId>,
        limit: u32,
        deep: bool,
    },
    NodeStatus,

    /// Presents capabilities of a user, for the requests that follow.
    Present(Vec<Capability>),
    /// For administrators.
    Observe(super::observe::Question),
    /// From the metadata leader, which cannot wait for a heartbeat. The node then syncs its store.
    Snapshots(Arc<LiveSnapshots>),
    /// For administrators: what snapshots hold on the chains that the node heads.
    SnapshotSpace,
    /// For administrators.
    Written(WrittenQuery),
    /// From a reader that has outvoted the node. It compares its copy with the other members'.
    Recheck {
        chain: ChainId,
        chunk: ChunkId,
    },
    /// From a client or a predecessor. Each write is checked and answered as if it had come alone.
    /// Their payloads follow each other.
    Writes(Vec<BatchedWrite>),
    /// From another member of the erasure set: the shards that this serving member has, after
    /// those of this chunk of a file. From protocol 37 on.
    Shards {
        chain: ChainId,
        after: Option<ChunkId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallPart {
    /// The sender's attempt to copy the chunk. Parts of an earlier one may still arrive.
    pub attempt: u64,
    /// The place among the parts of this attempt. Part 0 discards any staged copy.
    pub number: u32,
    /// Last part: the staged copy replaces the chunk. On disk it is ordered after the data that it
    /// replaces.
    pub done: bool,
    /// The pin that keeps these runs. `None`: they are the present blocks.
    pub pin: Option<SnapshotId>,
    pub runs: Vec<BlockRun>,
    /// Only with `done`.
    pub memory: ChunkMemory,
}

/// A chunk's history. Every copy of the chunk includes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkMemory {
    /// The last version of each epoch before the present one; see [`ChunkVector`].
    pub earlier: Vec<ChunkVersion>,
    /// The last mutation that cut blocks off. It shows whether a hole may have been written since a
    /// given version.
    pub trimmed: ChunkVersion,
    /// The newest truncation epoch of any mutation of this chunk.
    pub cut: CutEpoch,
    /// Timestamp of the newest version.
    pub stamp: HybridClock,
    /// The last mutations, oldest first, to recognise retries.
    pub requests: Vec<Remembered>,
    /// The oldest first.
    pub pins: Vec<PinMark>,
}

/// The first mutation of a chunk in a generation. Snapshots up to that generation's show the chunk
/// as it was before this version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinMark {
    pub generation: Generation,
    pub version: ChunkVersion,
}

/// Origin of a mutation: what a store records about it in addition to its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    pub id: RequestId,
    pub level: Level,
    /// The file's truncation epoch as the sender knew it. `NONE` leaves the chunk's epoch
    /// unchanged.
    pub cut: CutEpoch,
    pub stamp: HybridClock,
    pub generation: Generation,
}

/// A mutation that a chunk remembers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remembered {
    pub id: RequestId,
    pub version: ChunkVersion,
    /// At ONE, a head may have acknowledged it while no other member had it.
    pub level: Level,
}

/// Everything about a chunk except its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkState {
    pub chunk: ChunkId,
    pub version: ChunkVersion,
    pub memory: ChunkMemory,
    /// In block order, without holes.
    pub runs: Vec<BlockRun>,
}

impl ChunkState {
    #[must_use]
    pub fn vector(&self) -> ChunkVector {
        ChunkVector::new(&self.memory.earlier, self.version)
    }
}

/// Contiguous blocks in a payload, written by one mutation. Every block is full except the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRun {
    pub first: BlockIndex,
    pub blocks: u32,
    pub last_length_bytes: u32,
    pub version: ChunkVersion,
}

impl BlockRun {
    /// Splits the run into runs of one block each.
    pub fn each_block(self) -> impl Iterator<Item = Self> {
        (0..self.blocks).map(move |number| Self {
            first: BlockIndex(self.first.0 + number),
            blocks: 1,
            last_length_bytes: if number + 1 == self.blocks {
                self.last_length_bytes
            } else {
                crate::units::BLOCK_SIZE_BYTES as u32
            },
            version: self.version,
        })
    }

    /// Whether `next` directly follows this run and was written by the same mutation.
    #[must_use]
    pub fn joins(&self, next: &Self) -> bool {
        self.version == next.version
            && self.first.0 + self.blocks == next.first.0
            && self.last_length_bytes as usize == crate::units::BLOCK_SIZE_BYTES
    }

    /// Appends a run for which [`Self::joins`] is `true`.
    pub const fn extend(&mut self, next: &Self) {
        self.blocks += next.blocks;
        self.last_length_bytes = next.last_length_bytes;
    }

    /// Bytes from the start of the chunk to the end of the last block.
    #[must_use]
    pub const fn end_bytes(&self) -> u32 {
        let last = self.first.0 + self.blocks.saturating_sub(1);
        last.saturating_mul(crate::units::BLOCK_SIZE_BYTES as u32)
            .saturating_add(self.last_length_bytes)
    }

    /// Bytes of ciphertext in this run.
    #[must_use]
    pub const fn data_size_bytes(&self) -> usize {
        (self.blocks as usize).saturating_sub(1) * crate::units::BLOCK_SIZE_BYTES + self.last_length_bytes as usize
    }

    /// Bytes of seals and ciphertext in this run.
    #[must_use]
    pub const fn payload_size_bytes(&self) -> usize {
        self.blocks as usize * crate::units::SEAL_SIZE_BYTES + self.data_size_bytes()
    }
}

/// Most runs in one [`FileRuns`].
pub const FILE_RUNS_MAX: usize = 1_024;

/// What to return about the blocks of a data id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunsWanted {
    /// The first [`FILE_RUNS_MAX`] runs.
    First,
    /// Only the total number of blocks, without runs.
    Count,
    /// Like `First`, for the blocks that were written or removed since this earlier snapshot.
    ChangedSince(SnapshotSlot),
}

/// Consecutive blocks of one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRun {
    pub chunk: ChunkIndex,
    pub first: BlockIndex,
    pub blocks: u32,
}

/// The blocks of a data id that a chain has. Everything between the runs is a hole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRuns {
    /// In order.
    pub runs: Vec<FileRun>,
    /// Number of blocks in these runs, or in the whole file for [`RunsWanted::Count`].
    pub blocks: u64,
    /// There are more runs than these.
    pub more: bool,
}

impl FileRuns {
    /// Adds blocks that follow all those added before. `false`: no more are needed.
    pub fn add(&mut self, wanted: RunsWanted, run: FileRun) -> bool {
        if wanted == RunsWanted::Count {
            self.blocks += u64::from(run.blocks);
            return true;
        }
        let has_room = self.runs.len() < FILE_RUNS_MAX;
        match self.runs.last_mut() {
            Some(last) if last.chunk == run.chunk && last.first.0 + last.blocks == run.first.0 => {
                last.blocks += run.blocks;
            }
            _ if has_room => self.runs.push(run),
            _ => {
                self.more = true;
                return false;
            }
        }
        self.blocks += u64::from(run.blocks);
        true
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StorageResponse {
    Mutated {
        version: ChunkVersion,
    },
    /// Runs in block order, without holes. Payload: for each run its seals, then its ciphertexts.
    Read {
        version: ChunkVersion,
        runs: Vec<BlockRun>,
    },
    Synced,
    RangeRemoved {
        chunks: u64,
    },
    /// The last chunk that has data, and the number of bytes from its start to the end of that
    /// data. `u32::MAX`: the chunk is damaged and the end is unknown.
    FileEnd(Option<(ChunkIndex, u32)>),
    FileRuns(FileRuns),
    /// This member has the mutation; with `stable`, so has every member after it. At ONE and QUORUM
    /// a member answers early, at ALL only when the mutation is stable.
    Forwarded {
        stable: bool,
    },
    StableNoted,
    Inventory {
        chunks: Vec<(ChunkId, ChunkVersion)>,
        end: bool,
    },
    Installed,
    Dropped,
    /// `None`: the node has lost a mutation of the chunk.
    ChunkState(Option<Box<ChunkState>>),
    Chunks {
        chunks: Vec<ChunkSummary>,
        end: bool,
    },
    NodeStatus(NodeStatus),
    Scrub(ScrubReport),
    Failed(Error),
    Presented,
    Observed(super::observe::Answer),
    SnapshotSpace(SnapshotSpace),
    Written {
        data: Vec<DataId>,
        next: Option<ChunkId>,
    },
    Rechecking,
    /// One for each write, in order.
    Writes(Vec<Result<WriteAnswer, Error>>),
    /// The chunks of files to which the shards belong, and where the next page begins.
    Shards {
        chunks: Vec<ChunkId>,
        more_after: Option<ChunkId>,
    },
}

/// Progress and findings of a node's scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// A round is in progress.
    pub running: bool,
    /// Start of the present round, or of the last one if none is running.
    pub began: Option<Timestamp>,
    /// End of the last complete round.
    pub ended: Option<Timestamp>,
    pub rounds: u64,
    /// In the present round.
    pub checked_bytes: u64,
    pub total_bytes: u64,
    /// Bytes per second that the present round may read.
    pub rate_bytes: u64,
    pub found: u64,
    pub mended: u64,
    /// Chunks that are damaged now.
    pub open: u64,
    /// Damaged chunks of which no node has a sound copy.
    pub lost: u64,
    /// Newest last. The oldest entries are dropped.
    pub damage: Vec<Damage>,
}

/// One case of damage on a node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    pub at: Timestamp,
    pub chain: Option<ChainId>,
    /// `None`: the damage is in a structure of the store itself.
    pub chunk: Option<ChunkId>,
    pub found_by: FoundBy,
    pub what: String,
    pub outcome: DamageOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FoundBy {
    /// When the store was opened.
    Start,
    /// When a client or a neighbour read the data.
    Read,
    Scrub,
    /// When the store moved its data.
    Compaction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DamageOutcome {
    /// Repair is in progress.
    Open,
    /// The bytes were copied from this node.
    Mended { from: StorageId },
    /// The data was written or removed in the meantime, or a resync copied the whole chunk.
    Replaced,
    /// The node rebuilt its own copy of the structure.
    Rebuilt,
    /// Every member of the chain was asked, and none has a sound copy.
    Lost,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkSummary {
    pub chunk: ChunkId,
    pub version: ChunkVersion,
    pub blocks: u32,
    pub data_size_bytes: u64,
    /// blake3 over (block, seal, length) of every block, and with `deep` also over the ciphertext;
    /// the first 16 bytes.
    pub digest: [u8; 16],
    /// A block that does not match its checksum, if there is one.
    pub rotten: Option<BlockIndex>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub node: StorageId,
    pub lease: bool,
    pub chunks: u64,
    pub total_bytes: u64,
    pub used_bytes: u64,
    pub fault: Option<String>,
}

/// Most writes in one request.
pub const BATCH_WRITES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Write {
    Mutate(MutateRequest),
    Forward(ForwardRequest),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchedWrite {
    pub write: Write,
    pub payload_bytes: u32,
}

impl BatchedWrite {
    /// `None` if the request is no write.
    #[must_use]
    pub fn of(request: &StorageRequest, payload_bytes: usize) -> Option<Self> {
        let write = match request {
            StorageRequest::Mutate(request) => Write::Mutate(request.clone()),
            StorageRequest::Forward(forward) => Write::Forward(forward.clone()),
            _ => return None,
        };
        let payload_bytes = payload_bytes.try_into().ok()?;
        Some(Self { write, payload_bytes })
    }
}

impl From<Write> for StorageRequest {
    fn from(write: Write) -> Self {
        match write {
            Write::Mutate(request) => Self::Mutate(request),
            Write::Forward(forward) => Self::Forward(forward),
        }
    }
}

/// The answer to one write of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteAnswer {
    Mutated { version: ChunkVersion },
    Forwarded { stable: bool },
}

impl WriteAnswer {
    /// `None` if the response is not that of a write.
    #[must_use]
    pub const fn of(response: &StorageResponse) -> Option<Self> {
        match *response {
            StorageResponse::Mutated { version } => Some(Self::Mutated { version }),
            StorageResponse::Forwarded { stable } => Some(Self::Forwarded { stable }),
            _ => None,
        }
    }
}

impl From<WriteAnswer> for StorageResponse {
    fn from(answer: WriteAnswer) -> Self {
        match answer {
            WriteAnswer::Mutated { version } => Self::Mutated { version },
            WriteAnswer::Forwarded { stable } => Self::Forwarded { stable },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_runs_are_gathered_than_go_into_an_answer() {
        let run = |first| FileRun {
            chunk: ChunkIndex(0),
            first: BlockIndex(first),
            blocks: 1,
        };
        let mut found = FileRuns::default();
        let alone = (0..).map(|number| 2 * number);
        let taken = alone
            .take_while(|&first| found.add(RunsWanted::First, run(first)))
            .count();
        assert_eq!(
            (taken, found.runs.len(), found.more),
            (FILE_RUNS_MAX, FILE_RUNS_MAX, true)
        );
        assert_eq!(found.blocks, FILE_RUNS_MAX as u64);
        let mut counted = FileRuns::default();
        assert!((0..5_000).all(|number| counted.add(RunsWanted::Count, run(2 * number))));
        assert_eq!((counted.blocks, counted.runs.len(), counted.more), (5_000, 0, false));
    }
}
