//! Checkpoint: a copy of the index in one file, so that a start replays only the end of the log.
//!
//! A checkpoint is fuzzy: chunks are copied while the log continues, each with the LSN of its last
//! record, and a replay skips the records that a chunk already includes. It replaces the previous
//! one by a rename, only after a sync of everything that it may contain, and is verified by a
//! blake3 hash. It is a cache: if it is missing or rotten, the index is rebuilt from the whole log.
//!
//! [`framed`] is the present encoding. [`plain`] is that of format 6, which is written until the
//! cluster's upgrade is finalized.

pub(super) mod framed;
pub(super) mod plain;

use std::collections::BTreeMap;
use std::io;

use dfs_common::{ChainId, ChunkId, ClusterId, StorageId};
use dfs_disk::Disk;

use super::entry::Entry;
use super::format::{Lsn, Reader, Sequence, Writer};
use super::index::SegmentEnd;

pub(super) const CHECKPOINT_FILE: &str = "checkpoint";

const MAGIC: [u8; 8] = *b"DFSCKPNT";

/// Chunks copied while the index is locked once.
const BATCH_CHUNKS: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) cluster: ClusterId,
    pub(super) node: StorageId,
    /// Every record up to here is included.
    pub(super) published: Lsn,
    /// Everything up to here was durable before the checkpoint was written.
    pub(super) durable: Lsn,
    /// First segment that may hold records after `published`.
    pub(super) replay_from: Sequence,
    /// Sequences below this have been used.
    pub(super) next_sequence: Sequence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentEntry {
    pub(super) slot: u32,
    pub(super) sealed: SegmentEnd,
    pub(super) rotten: bool,
}

/// Segments before `replay_from`.
pub(super) type SegmentTable = BTreeMap<Sequence, SegmentEntry>;

/// All of a checkpoint except its chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checkpoint {
    pub(super) header: Header,
    pub(super) segments: SegmentTable,
    /// Counts the checkpoints of a store. 0 in format 6.
    pub(super) number: u64,
    /// `Some` if a start need not read the headers of `segments`, nor those of these free slots;
    /// see [`super::changed`].
    pub(super) free: Option<Vec<u32>>,
}

/// Receives the chunks of a checkpoint before its hash is verified.
pub(super) type ChunkSink<'a> = &'a mut dyn FnMut(ChainId, ChunkId, &Entry);

/// Reads the checkpoint, and returns it with its size in bytes. `None`: it is damaged.
pub(super) fn read(disk: &dyn Disk, sink: ChunkSink<'_>) -> io::Result<Option<(Checkpoint, u64)>> {
    let file = disk.open(CHECKPOINT_FILE)?;
    let size = file.size_bytes()?;
    let found = if file.read_vec(0, framed::START.len().min(size as usize))? == framed::START {
        framed::read(&*file, size, sink)?
    } else {
        plain::decode(&disk.read_file(CHECKPOINT_FILE)?, sink)
    };
    Ok(found.map(|found| (found, size)))
}

impl Checkpoint {
    /// Encodes what both encodings have.
    fn encode(&self, out: &mut Writer) {
        let header = &self.header;
        out.bytes(&header.cluster.0);
        out.u32(header.node.0);
        out.u64(header.published.0);
        out.u64(header.durable.0);
        out.u64(header.replay_from.0);
        out.u64(header.next_sequence.0);
        out.u32(self.segments.len() as u32);
        for (sequence, segment) in &self.segments {
            out.u64(sequence.0);
            out.u32(segment.slot);
            out.u32(segment.sealed.end);
            out.u64(segment.sealed.last.0);
            out.u32(u32::from(segment.rotten));
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let header = Header {
            cluster: ClusterId(reader.array()?),
            node: StorageId(reader.u32()?),
            published: Lsn(reader.u64()?),
            durable: Lsn(reader.u64()?),
            replay_from: Sequence(reader.u64()?),
            next_sequence: Sequence(reader.u64()?),
        };
        let mut segments = SegmentTable::new();
        for _ in 0..reader.u32()? {
            let sequence = Sequence(reader.u64()?);
            let segment = SegmentEntry {
                slot: reader.u32()?,
                sealed: SegmentEnd {
                    end: reader.u32()?,
                    last: Lsn(reader.u64()?),
                },
                rotten: reader.u32()? != 0,
            };
            segments.insert(sequence, segment);
        }
        Some(Self {
            header,
            segments,
            number: 0,
            free: None,
        })
    }
}
