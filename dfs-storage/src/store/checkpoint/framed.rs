//! The checkpoint of format 7, which is written and read a frame at a time.
//!
//! ```text
//! file    magic | version u32 | frames of rows | an empty frame | the last frame | blake3
//! frame   length u32 | bytes
//! ```
//!
//! The last frame has the header, segments and shards, because they are known only at the end.

use std::io;

use dfs_disk::DiskFile;

use super::contents::{BATCH_CHUNKS, Checkpoint, ChunkSink};
use crate::store::format::{Reader, Writer};
use crate::store::index::Index;
use crate::store::places::{Place, Places};
use crate::store::rows::{Row, RowEncoder, decode_rows};
use crate::store::shards::Manifest;

/// The magic, and version 7.
pub(super) const START: [u8; 12] = *b"DFSCKPNT\x07\0\0\0";

/// A frame ends after this many bytes, even if its batch does not.
const FRAME_BYTES: usize = 256 << 10;

/// Produces the pieces of the file.
pub(in crate::store) struct Encoder {
    hasher: blake3::Hasher,
    /// Bytes that go before the next frame.
    pending: Writer,
    last: Option<Place>,
}

impl Encoder {
    pub(in crate::store) fn new() -> Self {
        Self {
            hasher: blake3::Hasher::new(),
            pending: Writer(START.into()),
            last: None,
        }
    }

    fn frame(&mut self, body: &Writer) -> Vec<u8> {
        let mut out = std::mem::take(&mut self.pending);
        out.u32(body.0.len() as u32);
        out.bytes(&body.0);
        self.hasher.update(&out.0);
        out.0
    }

    /// The next chunks. `None` after the last.
    pub(in crate::store) fn chunks(&mut self, index: &Index) -> Option<Vec<u8>> {
        let (mut body, mut rows) = (Writer::default(), RowEncoder::default());
        for (place, row) in index.chunks.table.rows(Places::ALL.after(self.last)).take(BATCH_CHUNKS) {
            let (kind, bytes) = row.encode();
            rows.push(&mut body, place, (kind, &bytes));
            self.last = Some(place);
            if body.0.len() >= FRAME_BYTES {
                break;
            }
        }
        (!body.0.is_empty()).then(|| self.frame(&body))
    }

    pub(in crate::store) fn end(mut self, checkpoint: &Checkpoint) -> Vec<u8> {
        let mut body = Writer::default();
        checkpoint.encode(&mut body);
        body.u64(checkpoint.number);
        checkpoint.manifest.encode(&mut body);
        if let Some(free) = &checkpoint.free {
            body.slots(free.iter().copied());
        }
        self.pending.u32(0);
        let mut out = self.frame(&body);
        out.extend(self.hasher.finalize().as_bytes());
        out
    }
}

fn decode_end(frame: &[u8]) -> Option<Checkpoint> {
    let mut reader = Reader(frame);
    let mut checkpoint = Checkpoint::decode(&mut reader)?;
    checkpoint.number = reader.u64()?;
    checkpoint.manifest = Manifest::decode(&mut reader)?;
    if !reader.0.is_empty() {
        checkpoint.free = Some(reader.slots()?);
    }
    reader.0.is_empty().then_some(checkpoint)
}

/// `None` unless the checkpoint is complete and undamaged. The caller has checked its [`START`].
pub(super) fn read(file: &dyn DiskFile, size: u64, sink: ChunkSink<'_>) -> io::Result<Option<Checkpoint>> {
    let (mut hasher, mut at) = (blake3::Hasher::new(), START.len() as u64);
    hasher.update(&START);
    let end = size.saturating_sub(blake3::OUT_LEN as u64);
    let mut take = |length: u32| {
        if at + u64::from(length) > end {
            return io::Result::Ok(None);
        }
        let bytes = file.read_vec(at, length as usize)?;
        hasher.update(&bytes);
        at += u64::from(length);
        Ok(Some(bytes))
    };
    let mut next_frame = || take(4)?.and_then(|it| Reader(&it).u32()).map_or(Ok(None), &mut take);
    let last = loop {
        match next_frame()? {
            Some(frame) if frame.is_empty() => break next_frame()?,
            Some(frame) if decode_rows(&frame, |place, row| Row::decode(row).map(|row| sink(place, row))).is_some() => {
            }
            _ => return Ok(None),
        }
    };
    let is_whole = at == end && file.read_vec(end, blake3::OUT_LEN)? == hasher.finalize().as_bytes();
    Ok(last.filter(|_| is_whole).and_then(|frame| decode_end(&frame)))
}
