//! One shard: a file with the entries of some neighbouring chunks of a chain. It never changes.
//!
//! ```text
//! file     pages | footer
//! page     rows | crc32c, which starts from the shard's number and the page's offset
//! footer   chain u32 | entries u32 | first chunk | count u32, each page's last chunk and end u32
//!          | count u32, chunks with their marks u8 | filter
//! ```
//!
//! The checkpoint has the place and the checksum of the footer, which stays in memory.

use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use dfs_common::{ChainId, ChunkId};
use dfs_disk::{Disk, DiskFile};

use super::filter::Filter;
use crate::store::entry::{Entry, Health};
use crate::store::format::{Reader, Writer};
use crate::store::places::{Place, Places};
use crate::store::rows::{ENTRY, RowEncoder, StoredEntry, decode_rows};

/// Begins the name of each shard, and of its temporary file.
pub(in crate::store) const SHARD_PREFIX: &str = "index-";

/// What a start must know of an entry without reading it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::store) struct Marks {
    pub(in crate::store) is_gone: bool,
    pub(in crate::store) has_kept: bool,
    pub(in crate::store) is_incomplete: bool,
}

impl Marks {
    pub(in crate::store) fn of(entry: &Entry) -> Self {
        Self {
            is_gone: entry.is_gone(),
            has_kept: entry.has_kept(),
            is_incomplete: entry.health == Health::Incomplete,
        }
    }
}

pub(in crate::store) type MarkedChunks = Vec<(Place, Marks)>;

/// How a checkpoint names a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::store) struct ShardId {
    pub(in crate::store) number: u64,
    pub(in crate::store) footer_at: u32,
    pub(in crate::store) footer_bytes: u32,
    pub(in crate::store) footer_sum: u32,
}

impl ShardId {
    pub(in crate::store) fn name(&self) -> String {
        format!("{SHARD_PREFIX}{:08}", self.number)
    }

    pub(in crate::store) fn size_bytes(&self) -> u64 {
        u64::from(self.footer_at) + u64::from(self.footer_bytes)
    }
}

fn page_sum(number: u64, offset: u32, rows: &[u8]) -> [u8; 4] {
    let place = crc32c::crc32c_append(offset, &number.to_le_bytes());
    crc32c::crc32c_append(place, rows).to_le_bytes()
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it does not match its checksum")
}

/// Builds the file in memory.
pub(in crate::store) struct ShardWriter {
    number: u64,
    chain: ChainId,
    page_bytes: usize,
    out: Writer,
    rows: RowEncoder,
    chunks: Vec<ChunkId>,
    pages: Vec<(ChunkId, u32)>,
    marked: Vec<(ChunkId, Marks)>,
}

impl ShardWriter {
    pub(in crate::store) fn new(number: u64, chain: ChainId, page_bytes: usize) -> Self {
        Self {
            number,
            chain,
            page_bytes,
            out: Writer::default(),
            rows: RowEncoder::default(),
            chunks: Vec::new(),
            pages: Vec::new(),
            marked: Vec::new(),
        }
    }

    pub(in crate::store) const fn size_bytes(&self) -> u64 {
        self.out.0.len() as u64
    }

    /// Chunks must come in order.
    pub(in crate::store) fn push(&mut self, chunk: ChunkId, packed: &[u8], marks: Marks) {
        self.rows.push(&mut self.out, (self.chain, chunk), (ENTRY, packed));
        self.chunks.push(chunk);
        self.marked
            .extend((marks != Marks::default()).then_some((chunk, marks)));
        self.end_page(self.page_bytes);
    }

    fn end_page(&mut self, least_bytes: usize) {
        let start = self.pages.last().map_or(0, |page| page.1);
        let rows = &self.out.0[start as usize..];
        if let Some(&last) = self.chunks.last().filter(|_| rows.len() >= least_bytes) {
            self.out.bytes(&page_sum(self.number, start, rows));
            self.pages.push((last, self.out.0.len() as u32));
            self.rows = RowEncoder::default();
        }
    }

    /// The whole file. `None` if it has no chunks.
    pub(in crate::store) fn finish(mut self) -> Option<(ShardId, Vec<u8>)> {
        self.end_page(1);
        let (footer_at, out) = (self.out.0.len(), &mut self.out);
        out.u32(self.chain.0);
        out.u32(self.chunks.len() as u32);
        out.chunk(*self.chunks.first()?);
        out.u32(self.pages.len() as u32);
        for (last, end) in self.pages {
            out.chunk(last);
            out.u32(end);
        }
        out.u32(self.marked.len() as u32);
        for (chunk, it) in self.marked {
            out.chunk(chunk);
            out.0
                .push(u8::from(it.is_gone) | u8::from(it.has_kept) << 1 | u8::from(it.is_incomplete) << 2);
        }
        out.bytes(Filter::of(&self.chunks).bytes());
        let id = ShardId {
            number: self.number,
            footer_at: footer_at as u32,
            footer_bytes: (out.0.len() - footer_at) as u32,
            footer_sum: crc32c::crc32c(&out.0[footer_at..]),
        };
        Some((id, self.out.0))
    }
}

pub(in crate::store) struct Shard {
    pub(in crate::store) id: ShardId,
    pub(in crate::store) entries: u32,
    pub(in crate::store) first: Place,
    pub(in crate::store) last: Place,
    file: Arc<dyn DiskFile>,
    /// The last chunk and the end of each.
    pages: Vec<(ChunkId, u32)>,
    filter: Filter,
}

impl Shard {
    /// The file stays open, so that no lookup fails for want of a descriptor.
    pub(in crate::store) fn open(disk: &dyn Disk, id: ShardId, marked: &mut MarkedChunks) -> io::Result<Self> {
        let file = disk.open(&id.name())?;
        file.keep_open()?;
        if file.size_bytes()? != id.size_bytes() {
            return Err(damaged());
        }
        let footer = file.read_vec(id.footer_at.into(), id.footer_bytes as usize)?;
        let is_sound = crc32c::crc32c(&footer) == id.footer_sum;
        let shard = is_sound.then(|| Self::decode(id, file, Reader(&footer), marked));
        shard.flatten().ok_or_else(damaged)
    }

    fn decode(id: ShardId, file: Arc<dyn DiskFile>, mut reader: Reader<'_>, marked: &mut MarkedChunks) -> Option<Self> {
        let (chain, entries, first) = (ChainId(reader.u32()?), reader.u32()?, reader.chunk()?);
        let pages = (0..reader.u32()?).map(|_| Some((reader.chunk()?, reader.u32()?)));
        let pages: Vec<_> = pages.collect::<Option<_>>()?;
        for _ in 0..reader.u32()? {
            let (chunk, flags) = (reader.chunk()?, reader.byte()?);
            let marks = Marks {
                is_gone: flags & 1 != 0,
                has_kept: flags & 2 != 0,
                is_incomplete: flags & 4 != 0,
            };
            marked.push(((chain, chunk), marks));
        }
        let &(last, end) = pages.last()?;
        let is_ordered = first <= pages[0].0 && pages.is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1);
        (is_ordered && end == id.footer_at).then_some(Self {
            id,
            entries,
            first: (chain, first),
            last: (chain, last),
            file,
            pages,
            filter: Filter::decode(reader.0)?,
        })
    }

    pub(super) fn may_have(&self, chunk: ChunkId) -> bool {
        (self.first.1..=self.last.1).contains(&chunk) && self.filter.may_have(chunk)
    }

    /// The first page that may have some of these places.
    pub(in crate::store) fn first_page(self: &Arc<Self>, places: Places) -> Option<Page> {
        let chain = self.first.0;
        let number = self.pages.partition_point(|page| places.begins_after((chain, page.0)));
        let &(last, end) = self.pages.get(number)?;
        let may_have = self.first <= places.to && places.file().is_none_or(|data| self.filter.may_have_file(data));
        may_have.then(|| Page {
            shard: Arc::clone(self),
            bytes: (number.checked_sub(1).map_or(0, |before| self.pages[before].1), end),
            places: places.up_to((chain, last)),
        })
    }
}

pub(in crate::store) type Entries = Vec<(Place, StoredEntry)>;

pub(in crate::store) struct Page {
    pub(super) shard: Arc<Shard>,
    bytes: (u32, u32),
    /// The beginning of what was asked for. No other page has any of these.
    pub(in crate::store) places: Places,
}

impl Page {
    /// The entries within [`Self::places`].
    pub(in crate::store) fn read(&self) -> io::Result<Entries> {
        let (start, end) = self.bytes;
        let bytes = self.shard.file.read_vec(start.into(), (end - start) as usize)?;
        let is_sound = |(rows, sum): &(&[u8], &[u8; 4])| **sum == page_sum(self.shard.id.number, start, rows);
        let (rows, _) = bytes.split_last_chunk().filter(is_sound).ok_or_else(damaged)?;
        let mut entries = Vec::new();
        let decoded = decode_rows(rows, |place, (kind, packed)| {
            if self.places.contains(&place) {
                entries.push((place, StoredEntry::Packed(packed.into())));
            }
            (kind == ENTRY).then_some(())
        });
        decoded.map(|()| entries).ok_or_else(damaged)
    }
}
