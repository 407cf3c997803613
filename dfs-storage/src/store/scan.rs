//! Scans a segment: finds its records in order, and the places where it is damaged. Pure.

use std::collections::BTreeMap;

use dfs_common::{ChainId, ChunkId};

use super::entry::Entry;
use super::format::{
    DATA_START, Kind, Lsn, RECORD_ALIGN_BYTES, RECORD_HEADER_BYTES, Reader, RecordHeader, Sequence, first_rotten,
};

/// [`list_chunks`] reads this much at a time.
const PIECE_BYTES: usize = 256 << 10;

#[derive(Clone, Debug)]
pub(super) struct ScannedRecord {
    pub(super) offset: u32,
    pub(super) header: RecordHeader,
    /// Seals and ciphertexts match their checksums (and a `State`'s body decodes).
    pub(super) sound: bool,
    pub(super) state: Option<Entry>,
}

/// Contents of a segment.
#[derive(Clone, Debug, Default)]
pub(super) struct Scan {
    pub(super) records: Vec<ScannedRecord>,
    /// Damaged ranges: index in `records` of the record that follows, offset, length.
    pub(super) damage: Vec<(usize, u32, u32)>,
    /// Where the last record ends.
    pub(super) end: u32,
}

impl Scan {
    /// Highest LSN that any of these records names as durable.
    pub(super) fn durable(&self) -> Lsn {
        self.records
            .iter()
            .map(|record| record.header.durable)
            .max()
            .unwrap_or_default()
    }
}

/// Scans a segment's bytes. `first`: LSN of its first record.
///
/// Where no valid record starts, the scan tries every later place at which one could start, so that
/// damage does not hide the records after it.
pub(super) fn scan(bytes: &[u8], sequence: Sequence, first: Lsn) -> Scan {
    let mut out = Scan {
        end: DATA_START,
        ..Scan::default()
    };
    let mut expected = first;
    let mut at = DATA_START as usize;
    let mut hole: Option<usize> = None;
    while at + RECORD_HEADER_BYTES <= bytes.len() {
        let found = RecordHeader::decode(&bytes[at..], sequence, at as u32)
            // Every lost record took up at least one place. A record whose LSN skips more than the
            // hole had places for is not valid.
            .filter(|(header, _)| match hole {
                None => header.lsn == expected,
                Some(from) => {
                    let places = ((at - from) / RECORD_ALIGN_BYTES) as u64;
                    header.lsn > expected && header.lsn.0 <= expected.0 + places || header.lsn == expected && places > 0
                }
            });
        let Some((header, meta)) = found else {
            hole.get_or_insert(at);
            at += RECORD_ALIGN_BYTES;
            continue;
        };
        if let Some(from) = hole.take() {
            out.damage.push((out.records.len(), from as u32, (at - from) as u32));
        }
        let payload_at = at + RECORD_HEADER_BYTES + meta.len();
        let payload = &bytes[payload_at..payload_at + header.payload_length_bytes as usize];
        let state = (header.kind == Kind::State)
            .then(|| Entry::decode(&mut Reader(meta)))
            .flatten();
        let sound = match header.kind {
            Kind::Write | Kind::Data => {
                first_rotten(header.chunk, header.version, header.first, header.blocks, payload, meta).is_none()
            }
            Kind::State => state.is_some(),
            Kind::Punch | Kind::Remove | Kind::Drop => true,
        };
        out.records.push(ScannedRecord {
            offset: at as u32,
            header,
            sound,
            state,
        });
        expected = Lsn(header.lsn.0 + 1);
        at += header.length_bytes();
        out.end = at as u32;
    }
    out
}

/// The chunks that have records in a segment whose last record ends at `end`. `None` if a record's
/// header is damaged. `read` fills a buffer with the bytes at an offset.
///
/// It reads in pieces: filling fresh memory for a whole segment can take so long that the node
/// misses its heartbeats. It reads the payloads too, which brings the segment into the page cache.
/// When the segment is used again, a write to part of a page would otherwise wait for the disk.
pub(super) fn list_chunks<E>(
    (sequence, first): (Sequence, Lsn),
    end: u32,
    mut read: impl FnMut(u64, &mut [u8]) -> Result<(), E>,
) -> Result<Option<BTreeMap<ChunkId, ChainId>>, E> {
    let (mut at, end, mut expected) = (DATA_START as usize, end as usize, first);
    let mut chunks = BTreeMap::new();
    // The buffer has the segment's bytes from `at` on, after `used` bytes of earlier records.
    let (mut buffer, mut used) = (Vec::new(), 0);
    while at < end {
        if let Some((header, _)) = RecordHeader::decode(&buffer[used..], sequence, at as u32) {
            if header.lsn != expected {
                return Ok(None);
            }
            chunks.insert(header.chunk, header.chain);
            expected = Lsn(header.lsn.0 + 1);
            at += header.length_bytes();
            used += header.length_bytes();
            continue;
        }
        buffer.drain(..std::mem::take(&mut used));
        let known = buffer.len();
        if at + known == end {
            return Ok(None);
        }
        buffer.resize((known + PIECE_BYTES).min(end - at), 0);
        read((at + known) as u64, &mut buffer[known..])?;
    }
    Ok((at == end).then_some(chunks))
}
