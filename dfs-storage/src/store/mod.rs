//! The block log: stores all chunks of a storage node in large append-only segments, with an index
//! in memory and, if it is large, in shards on disk.
//!
//! Invariant: acknowledged mutations are a prefix of the log, synced ones a prefix of those, and
//! the index is a function of the log alone. So a killed process loses no acknowledged mutation, a
//! power cut loses no synced one, and neither leaves a torn or half-applied mutation.
//!
//! Why a log: writes are sequential, one fdatasync covers all waiting callers, a crash cannot tear
//! a block that is overwritten, and a small file costs one append. `format` defines the bytes,
//! `log` orders the writes, `recovery` rebuilds the index, and `maintain` compacts and has
//! `checkpointing` save the index and `merge` move it to shards.

pub mod adopt;
mod change;
mod changed;
mod checkpoint;
mod checkpointing;
mod entry;
mod error;
mod fault;
mod format;
mod headers;
mod index;
mod install;
mod inventory;
mod layers;
mod log;
mod lookup;
mod maintain;
mod mend;
mod merge;
mod packed;
mod patch;
mod pins;
mod places;
mod queries;
mod quiet;
mod read;
mod recovery;
mod replay;
mod rows;
mod scan;
mod segments;
mod shard_files;
mod shards;
mod start;
mod superblock;
mod table;
#[cfg(test)]
mod tests;
mod trouble;
mod types;
mod unpin;
mod victims;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::storage::{BlockRun, ChunkSummary, Mutation, Origin};
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkVersion, Scarce, StoreId};
use dfs_disk::Disk;

use self::change::BlockChange;
use self::changed::CHANGED_FILE;
use self::checkpoint::CHECKPOINT_FILE;
use self::entry::Extent;
use self::fault::POISON_FILE;
use self::format::{Kind, Superblock, checksums, payload_bytes};
use self::index::IndexChange;
use self::install::check_blocks;
use self::log::{Draft, Log};
use self::segments::{Geometry, RESERVE_SEGMENTS, segment_slot};
use self::shards::SHARD_PREFIX;
use self::superblock::{SUPERBLOCK_COPY_FILE, SUPERBLOCK_FILE, heal_superblock, superblock};
use self::types::Urgency;

pub use error::StoreError;
pub use types::{
    ChunkRead, DigestOf, HeaderCheck, MaintainReport, REMEMBERED_REQUESTS, RecoveryReport, Rot, SEGMENT_SIZE_BYTES,
    Selection, StoreFormat, StoreOptions, Usage,
};

/// The fewest segments with which a store works.
const MIN_SLOTS: u32 = RESERVE_SEGMENTS + 2;

/// The chunks of one storage node. Cheap to clone. Every call may block briefly and may come from
/// any thread.
#[derive(Clone)]
pub struct ChunkStore {
    log: Arc<Log>,
}

impl std::fmt::Debug for ChunkStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChunkStore")
            .field("node", &self.log.geometry.node)
            .finish_non_exhaustive()
    }
}

impl ChunkStore {
    /// Returns the id of the store in a directory without opening it; the default id, which no
    /// store has, if it cannot be read.
    pub fn id_of(disk: &dyn Disk) -> StoreId {
        [SUPERBLOCK_FILE, SUPERBLOCK_COPY_FILE]
            .iter()
            .filter_map(|name| disk.read_file(name).ok())
            .find_map(|bytes| Superblock::decode(&bytes).ok())
            .map_or_else(StoreId::default, |superblock| superblock.store)
    }

    /// Version of the store's files.
    pub const FORMAT_VERSION: u32 = format::FORMAT_VERSION;

    /// The file that marks a store as poisoned; see [`Self::poisoned`].
    pub const FAULT_MARK: &'static str = POISON_FILE;

    /// Whether this is the name of a file of the log.
    pub fn is_segment(name: &str) -> bool {
        segment_slot(name).is_some()
    }

    /// Whether this is the name of a file of the index.
    pub fn is_shard(name: &str) -> bool {
        name.starts_with(SHARD_PREFIX)
    }

    /// Returns why an earlier run condemned a store that is not open; `None` if none did.
    ///
    /// # Errors
    /// If the marker cannot be read. The store may be poisoned then and must not be opened.
    pub fn poisoned(disk: &dyn Disk) -> Result<Option<String>, StoreError> {
        match disk.read_file(POISON_FILE) {
            Ok(reason) => Ok(Some(String::from_utf8_lossy(&reason).into_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::io("reading whether the store is poisoned", error)),
        }
    }

    /// Removes everything from a store that is not open, so that the next [`Self::open`] creates a
    /// new one. The marker of its fault is removed last, so that a half-emptied store is never
    /// opened.
    pub fn wipe(disk: &dyn Disk) -> Result<(), StoreError> {
        let io = |error| StoreError::io("emptying the store", error);
        let names = disk.list().map_err(io)?;
        let ours = |name: &&String| {
            Self::is_segment(name)
                || Self::is_shard(name)
                || [SUPERBLOCK_FILE, SUPERBLOCK_COPY_FILE, CHECKPOINT_FILE, CHANGED_FILE].contains(&name.as_str())
        };
        for name in names.iter().filter(ours) {
            disk.remove(name).map_err(io)?;
        }
        disk.sync_directory().map_err(io)?;
        if names.iter().any(|name| name == POISON_FILE) {
            disk.remove(POISON_FILE).map_err(io)?;
            disk.sync_directory().map_err(io)?;
        }
        Ok(())
    }

    #[allow(clippy::needless_pass_by_value)] // options are passed by value everywhere
    /// Opens or creates the store in `disk`'s directory and rebuilds its index.
    pub fn open(disk: Arc<dyn Disk>, options: StoreOptions) -> Result<(Self, RecoveryReport), StoreError> {
        Self::recover(&disk, &options).map_err(|error| fault::opening_failed(&*disk, error))
    }

    fn recover(disk: &Arc<dyn Disk>, options: &StoreOptions) -> Result<(Self, RecoveryReport), StoreError> {
        let disk = Arc::clone(disk);
        if let Some(reason) = Self::poisoned(&*disk)? {
            return Err(StoreError::Poisoned { reason: reason.into() });
        }
        let mut rebuilt = heal_superblock(&*disk)?;
        let superblock = superblock(&*disk, options)?;
        rebuilt.extend(heal_superblock(&*disk)?);
        let mut geometry = Geometry {
            cluster: superblock.cluster,
            node: superblock.node,
            store: superblock.store,
            segment_size_bytes: superblock.segment_size_bytes,
        };
        let max_slots = slots(options.capacity_bytes, 0, &geometry);
        if max_slots < MIN_SLOTS {
            return Err(StoreError::Incompatible(format!(
                "a capacity of {} bytes is too small: a store needs at least {}",
                options.capacity_bytes,
                u64::from(MIN_SLOTS) * u64::from(superblock.segment_size_bytes)
            )));
        }
        // A store that lost something must not pass for the one that the metadata group knows: if
        // it brought a chain back alone, the loss would spread to every member. Under a new id it
        // only ever catches up with the others.
        let mut renamed = false;
        let mut give_up = || {
            let block = Superblock {
                store: options.new_store,
                ..superblock
            };
            renamed = true;
            [SUPERBLOCK_FILE, SUPERBLOCK_COPY_FILE]
                .iter()
                .try_for_each(|name| disk.replace(name, &[&block.encode()]))
                .map_err(|error| StoreError::io("writing the store's superblock", error))
        };
        let mut recovered = recovery::recover(&*disk, &geometry, &mut give_up)?;
        if renamed {
            geometry.store = options.new_store;
            tracing::error!(store = %geometry.store, "data in the store is lost: it gets a new id and catches up with its peers");
        }
        recovered.report.rebuilt.splice(0..0, rebuilt);
        let start = (recovered.start, recovered.changed_slots);
        let log = Log::new(disk, geometry, max_slots, recovered.index, start, options)?;
        if recovered.checkpoint {
            log.checkpoint()?;
        }
        Ok((Self { log: Arc::new(log) }, recovered.report))
    }

    /// Applies `mutation` under the `version` that the caller chose. The store checks neither order
    /// nor conditions. On return the mutation is visible and survives the process; [`Self::sync`]
    /// makes it survive a power cut.
    pub fn apply(
        &self,
        chain: ChainId,
        chunk: ChunkId,
        version: ChunkVersion,
        origin: Origin,
        mutation: &Mutation,
        payload: &Bytes,
    ) -> Result<(), StoreError> {
        self.check_chain(chain, chunk)?;
        let mut draft = Draft {
            kind: Kind::Remove,
            origin,
            ..Draft::state(chain, chunk, version)
        };
        match *mutation {
            Mutation::Remove => self
                .log
                .append(&draft, &[], &[], |_, _| IndexChange::Mutate(BlockChange::Remove)),
            Mutation::Punch { first, blocks } => {
                draft.kind = Kind::Punch;
                draft.first = first;
                draft.blocks = blocks;
                let end = first.0.saturating_add(blocks);
                self.log.append(&draft, &[], &[], |_, _| {
                    IndexChange::Mutate(BlockChange::Punch(first.0..end))
                })
            }
            Mutation::Write {
                first,
                blocks,
                last_length_bytes,
                ..
            } => {
                check_blocks(chunk, first, blocks, last_length_bytes)?;
                let expected = payload_bytes(blocks, last_length_bytes);
                if payload.len() != expected {
                    return Err(StoreError::Invalid {
                        chunk,
                        reason: format!("the payload has {} bytes instead of {expected}", payload.len()),
                    });
                }
                draft.kind = Kind::Write;
                draft.first = first;
                draft.blocks = blocks;
                draft.last_length_bytes = last_length_bytes;
                draft.urgency = Urgency::Data;
                let sums = checksums(chunk, version, first, blocks, payload);
                self.log.with_room(|| {
                    self.log.append(&draft, &sums, payload, |file, offset| {
                        IndexChange::Mutate(BlockChange::Write(Extent {
                            sequence: file.sequence,
                            version,
                            offset,
                            first,
                            record_blocks: blocks as u16,
                            skip: 0,
                            blocks: blocks as u16,
                            last_length_bytes: last_length_bytes as u16,
                        }))
                    })
                })
            }
        }
    }

    fn check_chain(&self, chain: ChainId, chunk: ChunkId) -> Result<(), StoreError> {
        let holds = self.chain_of(chunk);
        self.check_index()?;
        match holds {
            Some(holds) if holds != chain => Err(StoreError::WrongChain {
                chunk,
                holds,
                asked: chain,
            }),
            _ => Ok(()),
        }
    }

    /// Whether a write waits for compaction.
    pub(crate) fn is_making_room(&self) -> bool {
        Arc::strong_count(&self.log.making_room) > 1
    }

    /// Makes everything durable that was applied before the call. Concurrent callers share one
    /// fdatasync.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.log.sync().map(drop)
    }

    /// Approximate number of bytes appended since the last sync began.
    pub fn unsynced_bytes(&self) -> u64 {
        self.log.lock().unsynced_bytes
    }

    /// Reads blocks `first .. first + blocks` and verifies their checksums. An unknown chunk is one
    /// hole of version `NONE`.
    pub fn read(&self, chunk: ChunkId, first: BlockIndex, blocks: u32) -> Result<ChunkRead, StoreError> {
        self.read_selected(chunk, Selection::Present, first, blocks)
    }

    /// Like [`Self::read`], for other versions of the blocks.
    pub fn read_selected(
        &self,
        chunk: ChunkId,
        selection: Selection,
        first: BlockIndex,
        blocks: u32,
    ) -> Result<ChunkRead, StoreError> {
        read::read(&self.log, chunk, selection, first, blocks)
    }

    /// Version, size and digest of a chunk.
    pub fn summarize(&self, chunk: ChunkId, digest: DigestOf) -> Result<ChunkSummary, StoreError> {
        read::summarize(&self.log, chunk, digest)
    }

    /// Blocks of a chunk that do not match their checksums, with the version that each should have.
    /// Fails with `Corrupt` if a mutation of the chunk is lost: only a copy of the whole chunk
    /// helps then.
    pub fn bad_blocks(&self, chunk: ChunkId) -> Result<Vec<BlockRun>, StoreError> {
        self.log.bad_blocks(chunk)
    }

    /// Replaces blocks by a neighbour's copies of the same version; payload as in [`ChunkRead`].
    /// Returns how many were replaced. Blocks that have changed meanwhile stay as they are.
    pub fn mend(&self, chunk: ChunkId, runs: &[BlockRun], payload: &Bytes) -> Result<u64, StoreError> {
        self.log.mend(chunk, runs, payload)
    }

    /// Checks the store's own files and rewrites damaged ones. Returns what was damaged.
    pub fn check_files(&self) -> Result<Vec<String>, StoreError> {
        let mut rebuilt = heal_superblock(self.log.disk())?;
        if !self.log.checkpoint_is_sound()? {
            self.log.checkpoint()?;
            rebuilt.push("the checkpoint was unreadable: written again".into());
        }
        Ok(rebuilt)
    }

    /// Approximate size of a chunk on the disk.
    pub fn size_bytes(&self, chunk: ChunkId) -> u64 {
        self.log
            .index_for(chunk)
            .get(chunk)
            .map_or(0, |entry| entry.size_bytes())
    }

    /// Chain of a chunk in the store.
    pub fn chain_of(&self, chunk: ChunkId) -> Option<ChainId> {
        self.log.index_for(chunk).chain_of(chunk)
    }

    /// Forgets a chunk entirely; no tombstone remains.
    pub fn drop_chunk(&self, chain: ChainId, chunk: ChunkId) -> Result<(), StoreError> {
        self.check_chain(chain, chunk)?;
        let draft = Draft {
            kind: Kind::Drop,
            ..Draft::state(chain, chunk, ChunkVersion::NONE)
        };
        self.log
            .append_state(draft, |_, _, index| {
                index.get(chunk).map(|_| (Vec::new(), IndexChange::Drop))
            })
            .map(drop)
    }

    /// Forgets those of the given chunks that are still tombstones of removed files at the given
    /// version.
    pub fn forget_gone(&self, chain: ChainId, chunks: &[(ChunkId, ChunkVersion)]) -> Result<(), StoreError> {
        for &(chunk, version) in chunks {
            let draft = Draft {
                kind: Kind::Drop,
                ..Draft::state(chain, chunk, ChunkVersion::NONE)
            };
            self.log.append_state(draft, |draft, _, index| {
                let entry = index.head(chunk)?;
                draft.chain = index.chain_of(chunk)?;
                // The head has seen the last snapshot of it go, even if this member has not.
                (entry.is_purged() && entry.version == version).then(|| (Vec::new(), IndexChange::Drop))
            })?;
        }
        Ok(())
    }

    /// Id of this store. It changes when an opening finds that the store lost something.
    pub fn id(&self) -> StoreId {
        self.log.geometry.store
    }

    pub fn usage(&self) -> Usage {
        let total_bytes = self.log.lock().usable_bytes(&self.log.geometry);
        let index = self.log.index.read();
        Usage {
            total_bytes,
            used_bytes: index.live_bytes(),
            chunks: index.live_chunks(),
        }
    }

    /// Size of the log's files.
    pub fn file_bytes(&self) -> u64 {
        u64::from(self.log.lock().slots) * u64::from(self.log.geometry.segment_size_bytes)
    }

    /// Size of the index's files, without the checkpoint.
    pub fn shard_bytes(&self) -> u64 {
        let obsolete = self.log.shard_files.lock().obsolete_bytes();
        let index = self.log.index.read();
        obsolete + index.chunks.shards.all.iter().map(|it| it.id.size_bytes()).sum::<u64>()
    }

    /// Sets how much of its disk the store may use. The store keeps what it has, even if that is
    /// more.
    pub fn set_capacity(&self, bytes: u64) {
        let slots = slots(bytes, self.shard_bytes(), &self.log.geometry);
        self.log.lock().max_slots = slots.max(MIN_SLOTS);
    }

    /// Why the store accepts no more writes; `None` if it has no fault.
    pub fn fault(&self) -> Option<String> {
        self.log.fault().map(|fault| fault.reason.to_string())
    }

    /// Why the store cannot be trusted any more; `None` if it can. After any other fault it is as
    /// good as before once it has been reopened.
    pub fn condemned(&self) -> Option<String> {
        self.log
            .fault()
            .filter(|fault| fault.condemned)
            .map(|fault| fault.reason.to_string())
    }

    /// The resource that has just run out, if any. The store waits for it.
    pub fn shortage(&self) -> Option<Scarce> {
        self.log.shortage.lock().now()
    }

    /// Does one bounded step of checkpointing and compaction, for a background task. After each
    /// part of the work `pace` receives the time that it took and returns how long to pause; `None`
    /// ends the step. While space is short there are no pauses.
    pub fn maintain(&self, pace: &dyn Fn(Duration) -> Option<Duration>) -> Result<MaintainReport, StoreError> {
        self.log.evict_bulk();
        self.log.maintain(pace)
    }

    /// Switches to [`StoreFormat::Current`].
    pub fn finalize(&self) -> Result<(), StoreError> {
        self.log.finalize()
    }

    /// Writes a checkpoint and syncs, so that the next start is quick. The store stays usable.
    pub fn close(&self) -> Result<(), StoreError> {
        self.log.checkpoint()
    }
}

/// Segments that fit into a capacity. The index may grow after all of them are created, so it gets
/// the room that it would need for random writes. Its first GiB fits into what a node leaves free.
fn slots(capacity_bytes: u64, shard_bytes: u64, geometry: &Geometry) -> u32 {
    let index_bytes = (capacity_bytes / 400).saturating_sub(1 << 30).max(shard_bytes);
    u32::try_from(capacity_bytes.saturating_sub(index_bytes) / u64::from(geometry.segment_size_bytes))
        .unwrap_or(u32::MAX)
}
