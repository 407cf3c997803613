//! The checkpoint of format 6. Its hash is in front, so it is built whole in memory.

use dfs_common::ChainId;

use super::contents::{BATCH_CHUNKS, Checkpoint, ChunkSink, MAGIC};
use crate::store::entry::Entry;
use crate::store::format::{FILE_VERSION, Reader, Writer};
use crate::store::index::Index;
use crate::store::places::{Place, Places};
use crate::store::rows::Row;

/// Collects chunks a batch at a time.
#[derive(Debug, Default)]
pub(in crate::store) struct Chunks {
    body: Writer,
    count: u64,
    last: Option<Place>,
}

impl Chunks {
    /// Copies the next batch. Returns whether there may be another one.
    pub(in crate::store) fn take(&mut self, index: &Index) -> bool {
        let mut taken = 0;
        for ((chain, chunk), stored) in index
            .chunks
            .table
            .entries(Places::ALL.after(self.last))
            .take(BATCH_CHUNKS)
        {
            self.body.u32(chain.0);
            self.body.chunk(chunk);
            stored.entry().encode_placed(&mut self.body);
            self.last = Some((chain, chunk));
            taken += 1;
        }
        self.count += taken as u64;
        taken == BATCH_CHUNKS
    }
}

/// The file's bytes, in the order in which they have to be written.
pub(in crate::store) fn encode(checkpoint: &Checkpoint, chunks: Chunks) -> [Vec<u8>; 3] {
    let mut head = Writer::default();
    checkpoint.encode(&mut head);
    head.u64(chunks.count);
    let body = chunks.body.0;
    let mut hasher = blake3::Hasher::new();
    hasher.update(&head.0);
    hasher.update(&body);
    let mut front = Writer::default();
    front.bytes(&MAGIC);
    front.u32(FILE_VERSION);
    front.u32(0);
    front.u64((head.0.len() + body.len()) as u64);
    front.bytes(hasher.finalize().as_bytes());
    [front.0, head.0, body]
}

/// `None` unless the checkpoint is complete and undamaged.
pub(in crate::store) fn decode(bytes: &[u8], sink: ChunkSink<'_>) -> Option<Checkpoint> {
    let mut reader = Reader(bytes);
    if reader.array()? != MAGIC || reader.u32()? != FILE_VERSION {
        return None;
    }
    reader.u32()?;
    let length = reader.u64()?;
    let hash: [u8; 32] = reader.array()?;
    if reader.0.len() as u64 != length || *blake3::hash(reader.0).as_bytes() != hash {
        return None;
    }
    let checkpoint = Checkpoint::decode(&mut reader)?;
    for _ in 0..reader.u64()? {
        let (chain, chunk) = (ChainId(reader.u32()?), reader.chunk()?);
        sink((chain, chunk), Row::Entry((&Entry::decode_placed(&mut reader)?).into()));
    }
    reader.0.is_empty().then_some(checkpoint)
}
