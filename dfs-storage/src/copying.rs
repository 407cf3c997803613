//! Reads one chunk in parts for a syncing member. The chunk does not change meanwhile.

use std::collections::VecDeque;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::units::MAX_CHUNK_BLOCKS;
use dfs_common::wire::storage::{BlockRun, ChunkMemory, InstallPart};
use dfs_common::{BlockIndex, ChunkId, ChunkVersion, Result, SnapshotId};
use dfs_replica::CopyReport;

use crate::store::{ChunkRead, ChunkStore, Selection};

#[derive(Debug, thiserror::Error)]
#[error("chunk {chunk} went from {from} to {to} while it was copied")]
struct Changed {
    chunk: ChunkId,
    from: ChunkVersion,
    to: ChunkVersion,
}

dfs_common::error_code!(Changed => Internal);

/// The copy of one chunk, in progress.
#[derive(Debug)]
pub struct Copying {
    chunk: ChunkId,
    version: ChunkVersion,
    part_blocks: u32,
    /// The first block that is not read yet.
    first: u32,
    /// From here on the chunk has only holes, which one read covers.
    end: u32,
    size_bytes: u64,
    attempt: u64,
    parts_sent: u32,
    /// The part that was read last. It is sent only when the next one has been read, so that the
    /// last part with blocks can be marked as the final one.
    ready: Option<Blocks>,
    finished: bool,
    /// As they were at the beginning. Pins of removed snapshots may go meanwhile.
    memory: ChunkMemory,
    kept: VecDeque<(SnapshotId, BlockRun)>,
}

/// The content of one part.
#[derive(Debug, Default)]
struct Blocks {
    pin: Option<SnapshotId>,
    runs: Vec<BlockRun>,
    payload: Bytes,
}

/// What to do next.
#[derive(Debug)]
pub enum Part {
    ToSend(InstallPart, Bytes),
    /// Every part has arrived.
    NoMore(CopyReport),
}

impl Copying {
    #[must_use]
    pub fn new(store: &ChunkStore, chunk: ChunkId, part_blocks: u32, attempt: u64) -> Self {
        let (memory, mut kept) = store.history(chunk);
        if planted::is(Bug::CopyWithoutPins) {
            kept.clear();
        }
        let last = store.state(chunk).and_then(|state| state.runs.last().copied());
        Self {
            memory,
            kept: kept.into(),
            chunk,
            version: store.version(chunk),
            part_blocks,
            first: 0,
            end: last.map_or(0, |run| run.first.0 + run.blocks),
            size_bytes: 0,
            attempt,
            parts_sent: 0,
            ready: None,
            finished: false,
        }
    }

    #[must_use]
    pub const fn version(&self) -> ChunkVersion {
        self.version
    }

    /// Returns the next part. Call it again once the member has stored that part.
    ///
    /// # Errors
    /// Those of the store, and `Internal` if the chunk has changed.
    pub fn next(&mut self, store: &ChunkStore) -> Result<Part> {
        if self.finished {
            return Ok(Part::NoMore(CopyReport {
                version: self.version,
                size_bytes: self.size_bytes,
            }));
        }
        while let Some(blocks) = self.read(store)? {
            if let Some(before) = self.ready.replace(blocks) {
                return Ok(self.part(before, None));
            }
        }
        self.finished = true;
        let (last, memory) = (self.ready.take().unwrap_or_default(), std::mem::take(&mut self.memory));
        Ok(self.part(last, Some(memory)))
    }

    fn part(&mut self, Blocks { pin, runs, payload }: Blocks, memory: Option<ChunkMemory>) -> Part {
        self.size_bytes += payload.len() as u64;
        let part = InstallPart {
            attempt: self.attempt,
            number: self.parts_sent,
            done: memory.is_some(),
            runs,
            memory: memory.unwrap_or_default(),
            pin,
        };
        self.parts_sent += 1;
        Part::ToSend(part, payload)
    }

    /// Reads the next blocks that are not all holes.
    fn read(&mut self, store: &ChunkStore) -> Result<Option<Blocks>> {
        while self.first < MAX_CHUNK_BLOCKS {
            let mut blocks = MAX_CHUNK_BLOCKS - self.first;
            if self.first < self.end {
                blocks = blocks.min(self.part_blocks);
            }
            let ChunkRead { runs, payload, .. } =
                self.unchanged(store.read(self.chunk, BlockIndex(self.first), blocks)?)?;
            self.first += blocks;
            if !runs.is_empty() {
                return Ok(Some(Blocks {
                    pin: None,
                    runs,
                    payload,
                }));
            }
        }
        self.read_kept(store)
    }

    /// Reads the next blocks that one pin keeps.
    fn read_kept(&mut self, store: &ChunkStore) -> Result<Option<Blocks>> {
        let Some(&(pin, _)) = self.kept.front() else {
            return Ok(None);
        };
        let (mut runs, mut payload, mut room) = (Vec::new(), Vec::new(), self.part_blocks);
        while room > 0
            && let Some((_, run)) = self.kept.front_mut().filter(|(of, _)| *of == pin)
        {
            let blocks = run.blocks.min(room);
            let read = store.read_selected(self.chunk, Selection::WrittenBy(run.version), run.first, blocks)?;
            (run.first.0, run.blocks, room) = (run.first.0 + blocks, run.blocks - blocks, room - blocks);
            self.kept.pop_front_if(|(_, run)| run.blocks == 0);
            let read = self.unchanged(read)?;
            runs.extend(read.runs);
            payload.extend_from_slice(&read.payload);
        }
        Ok(Some(Blocks {
            pin: Some(pin),
            runs,
            payload: payload.into(),
        }))
    }

    fn unchanged(&self, read: ChunkRead) -> Result<ChunkRead> {
        if read.version == self.version {
            return Ok(read);
        }
        Err(Changed {
            chunk: self.chunk,
            from: self.version,
            to: read.version,
        }
        .into())
    }
}
