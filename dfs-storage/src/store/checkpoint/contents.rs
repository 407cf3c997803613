//! What a checkpoint has in both encodings.

use std::collections::BTreeMap;

use dfs_common::{ClusterId, StorageId};

use crate::store::format::{Lsn, Reader, Sequence, Writer};
use crate::store::index::SegmentEnd;
use crate::store::places::Place;
use crate::store::rows::Row;
use crate::store::shards::Manifest;

pub(super) const MAGIC: [u8; 8] = *b"DFSCKPNT";

/// Chunks copied while the index is locked once.
pub(super) const BATCH_CHUNKS: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::store) struct Header {
    pub(in crate::store) cluster: ClusterId,
    pub(in crate::store) node: StorageId,
    /// Every record up to here is included.
    pub(in crate::store) published: Lsn,
    /// Everything up to here was durable before the checkpoint was written.
    pub(in crate::store) durable: Lsn,
    /// First segment that may hold records after `published`.
    pub(in crate::store) replay_from: Sequence,
    /// Sequences below this have been used.
    pub(in crate::store) next_sequence: Sequence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::store) struct SegmentEntry {
    pub(in crate::store) slot: u32,
    pub(in crate::store) sealed: SegmentEnd,
    pub(in crate::store) rotten: bool,
}

/// Segments before `replay_from`.
pub(in crate::store) type SegmentTable = BTreeMap<Sequence, SegmentEntry>;

/// All of a checkpoint except its chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::store) struct Checkpoint {
    pub(in crate::store) header: Header,
    pub(in crate::store) segments: SegmentTable,
    /// Counts the checkpoints of a store. 0 in format 6.
    pub(in crate::store) number: u64,
    /// Empty in format 6.
    pub(in crate::store) manifest: Manifest,
    /// `Some` if a start need not read the headers of `segments`, nor those of these free slots;
    /// see [`crate::store::changed`].
    pub(in crate::store) free: Option<Vec<u32>>,
}

/// Receives the rows of a checkpoint before its hash is verified.
pub(in crate::store) type ChunkSink<'a> = &'a mut dyn FnMut(Place, Row);

impl Checkpoint {
    /// Encodes what both encodings have.
    pub(super) fn encode(&self, out: &mut Writer) {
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

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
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
            manifest: Manifest::default(),
            free: None,
        })
    }
}
