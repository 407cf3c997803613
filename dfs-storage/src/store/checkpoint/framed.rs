//! The checkpoint of format 7, which is written and read a frame at a time.
//!
//! ```text
//! file    magic | version u32 | frames of chunks | an empty frame | the last frame | blake3
//! frame   length u32 | bytes
//! chunk   bytes that its key shares with the one before u8 | the rest of the key | length | entry
//! ```
//!
//! The last frame has the header and the segments, because they are known only at the end.

use std::io;

use dfs_common::{ChainId, ChunkId, ChunkIndex, DataId, SessionId};
use dfs_disk::DiskFile;

use super::contents::{BATCH_CHUNKS, Checkpoint, ChunkSink};
use crate::store::format::{Reader, Writer};
use crate::store::index::Index;
use crate::store::packed::unpack;

/// The magic, and version 7.
pub(super) const START: [u8; 12] = *b"DFSCKPNT\x07\0\0\0";

/// A frame ends after this many bytes, even if its batch does not.
const FRAME_BYTES: usize = 256 << 10;

/// Big-endian, so that neighbours begin with the same bytes.
type Key = [u8; 24];

fn key_of(chain: ChainId, ChunkId { data, index }: ChunkId) -> Key {
    let mut key = Key::default();
    key[..4].copy_from_slice(&chain.0.to_be_bytes());
    key[4..12].copy_from_slice(&data.origin.0.to_be_bytes());
    key[12..20].copy_from_slice(&data.number.to_be_bytes());
    key[20..].copy_from_slice(&index.0.to_be_bytes());
    key
}

fn parts_of(key: &Key) -> Option<(ChainId, ChunkId)> {
    let mut reader = Reader(key);
    let chain = ChainId(u32::from_be_bytes(reader.array()?));
    let origin = SessionId(u64::from_be_bytes(reader.array()?));
    let number = u64::from_be_bytes(reader.array()?);
    let index = ChunkIndex(u32::from_be_bytes(reader.array()?));
    Some((chain, ChunkId::new(DataId { origin, number }, index)))
}

/// Produces the pieces of the file.
pub(in crate::store) struct Encoder {
    hasher: blake3::Hasher,
    /// Bytes that go before the next frame.
    pending: Writer,
    last: Option<(ChainId, ChunkId)>,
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
        let (mut body, mut before) = (Writer::default(), Key::default());
        for (chain, chunk, stored) in index.after(self.last).take(BATCH_CHUNKS) {
            let (key, entry) = (key_of(chain, chunk), stored.packed());
            let shared = key.iter().zip(before).take_while(|&(&new, old)| new == old).count();
            body.0.push(shared as u8);
            body.bytes(&key[shared..]);
            body.number(entry.len() as u64);
            body.bytes(&entry);
            (self.last, before) = (Some((chain, chunk)), key);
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
        if let Some(free) = &checkpoint.free {
            body.slots(free.iter().copied());
        }
        self.pending.u32(0);
        let mut out = self.frame(&body);
        out.extend(self.hasher.finalize().as_bytes());
        out
    }
}

fn decode_chunks(frame: &[u8], sink: ChunkSink<'_>) -> Option<()> {
    let (mut reader, mut key) = (Reader(frame), Key::default());
    while let Some(shared) = reader.byte() {
        let rest = key.get_mut(usize::from(shared)..)?;
        rest.copy_from_slice(reader.0.split_off(..rest.len())?);
        let ((chain, chunk), length) = (parts_of(&key)?, reader.number()?);
        sink(chain, chunk, &unpack(reader.0.split_off(..length)?)?);
    }
    Some(())
}

fn decode_end(frame: &[u8]) -> Option<Checkpoint> {
    let mut reader = Reader(frame);
    let mut checkpoint = Checkpoint::decode(&mut reader)?;
    checkpoint.number = reader.u64()?;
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
            Some(frame) if decode_chunks(&frame, sink).is_some() => {}
            _ => return Ok(None),
        }
    };
    let is_whole = at == end && file.read_vec(end, blake3::OUT_LEN)? == hasher.finalize().as_bytes();
    Ok(last.filter(|_| is_whole).and_then(|frame| decode_end(&frame)))
}
