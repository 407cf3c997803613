//! Fetches data before a program asks for it, where the read-ahead of a handle does not: the
//! segments in which random reads are dense, and the small files that follow in a directory.
//!
//! Only leased files are fetched, and only used while that lease lasts. A failed fetch costs
//! nothing but time, since the read then goes to the chain.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChainId, ChunkId, ChunkIndex, DataId, ErrorCode, InodeId, Level, Result};
use dfs_crypto::block::BlockCipher;
use dfs_file::window::SEGMENT_SIZE_BYTES;
use tokio::time::Instant;

use crate::mount::Mount;
use crate::mount::cached::Calm;
use crate::mount::read_ahead::fetched;
use crate::mount::state::{FileState, Reading};

/// The longest file that is fetched before it is opened.
const SMALL_FILE_BYTES: u64 = 256 << 10;

/// A longer read gains little from fetching its whole segment.
const SMALL_READ_BYTES: u64 = 64 << 10;

/// A small file that this mount can read without asking the metadata group.
struct SmallFile {
    inode: InodeId,
    data: DataId,
    chain: ChainId,
    length_bytes: u64,
    level: Level,
    cipher: Arc<BlockCipher>,
    calm: Calm,
}

impl Mount {
    /// Returns these bytes if they were fetched ahead. Starts the fetches that this read suggests.
    pub(super) async fn prefetched(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        (offset, size): (u64, u64),
        length: u64,
        deadline: Instant,
    ) -> Option<Bytes> {
        // The disk cache has these bytes for longer.
        if self.cache.get().is_some() {
            return None;
        }
        if offset == 0 {
            self.fetch_following(file.inode);
        }
        // A replica that lags would leave its old bytes here.
        let calm = self.calm(file).filter(|_| file.read_level != Level::One)?;
        let id = (file.inode, offset / SEGMENT_SIZE_BYTES);
        let start = id.1 * SEGMENT_SIZE_BYTES;
        let range = (offset - start) as usize..(offset - start + size) as usize;
        let Some(segment) = self.prefetched.get(id, calm) else {
            if size <= SMALL_READ_BYTES && self.prefetched.is_dense_after_read(id, calm) {
                let mount = Arc::clone(self);
                let file = Arc::clone(file);
                let size = SEGMENT_SIZE_BYTES.min(length - start);
                let fetch = async move { mount.fetch(&file, start, size, mount.deadline()).await.map(Bytes::from) };
                self.prefetched.add((id, calm), size, fetch);
            }
            return None;
        };
        let bytes = fetched(segment, deadline).await;
        // The kernel keeps what it has read.
        if bytes.as_ref().is_none_or(|bytes| range == (0..bytes.len())) {
            self.prefetched.remove(id);
        }
        let bytes = bytes.filter(|bytes| bytes.len() >= range.end && self.calm(file) == Some(calm))?;
        // An fsync must cover what its caller has read.
        file.inner.lock().note_unannounced_data();
        Some(bytes.slice(range))
    }

    /// A program begins to read this file.
    fn fetch_following(self: &Arc<Self>, inode: InodeId) {
        let following = self.session.prefetcher.lock().read_after(inode);
        let known = |inode| match self.session.known(&NamespaceRead::GetAttributes { inode })? {
            Ok(NamespaceAnswer::Attributes(attributes)) => self.small_file(&attributes),
            _ => None,
        };
        let files: Vec<SmallFile> = following.into_iter().filter_map(known).collect();

        for file in files {
            let mount = Arc::clone(self);
            self.prefetched
                .add(((file.inode, 0), file.calm), file.length_bytes, async move {
                    mount.fetch_small(&file).await
                });
        }
    }

    /// `None`: the file is not to be fetched ahead.
    fn small_file(&self, attributes: &Attributes) -> Option<SmallFile> {
        let (inode, file, length_bytes) = (attributes.inode, attributes.file.as_ref()?, attributes.length_bytes);
        let level = self.bounds.read_level.unwrap_or(attributes.policy.read);
        file.layout.check().ok()?;
        let is_small = !file.placement.is_in_metadata()
            && length_bytes > 0
            && length_bytes <= SMALL_FILE_BYTES
            && file.layout.chunk_of(length_bytes - 1).0 == 0;
        // A refusal or an open would enter the audit trail, although the user has tried nothing.
        let may_read =
            attributes.rights.is_none_or(|rights| rights.read) && !self.session.records_opens(attributes.volume);
        let calm = self
            .calm_of(attributes)
            .filter(|_| is_small && may_read && level != Level::One)?;
        if self.prefetched.has((inode, 0), calm) {
            return None;
        }
        let routing = self.chunks.routing().current();
        Some(SmallFile {
            inode,
            data: file.data,
            chain: file
                .layout
                .chain_of(routing.tables.get(&file.layout.table)?, ChunkIndex(0))?,
            length_bytes,
            level,
            cipher: self.session.keys.known_cipher(attributes, file).ok()??,
            calm,
        })
    }

    async fn fetch_small(&self, file: &SmallFile) -> Result<Bytes> {
        let reading = Reading {
            inode: file.inode,
            snapshot: file.inode.snapshot(),
            cipher: &file.cipher,
            level: file.level,
            session: self.session.id(),
        };
        let length = file.length_bytes as usize;
        let chunk = ChunkId::new(file.data, ChunkIndex(0));
        let blocks = length.div_ceil(BLOCK_SIZE_BYTES) as u32;
        let (runs, mut plain) = self
            .open_blocks(reading, file.chain, chunk, (BlockIndex(0), blocks), self.deadline())
            .await?;
        // Only an open file knows what its holes stand for.
        if runs.iter().map(BlockRun::data_size_bytes).sum::<usize>() < length {
            return Err(ErrorCode::NotSupported.into());
        }
        plain.truncate(length);
        Ok(plain.into())
    }
}
