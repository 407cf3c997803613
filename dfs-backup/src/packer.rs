//! Collects blobs into packs, and uploads those that are full.
//!
//! The last blob of each pack says which pieces of files it has. So a run that was interrupted
//! finds them again by the tag in the names of its packs.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::InodeId;
use dfs_crypto::key::fresh_secret;
use serde::Serialize;
use tokio::sync::Mutex;

use crate::crew::Job;
use crate::error::{Result, unless_damaged};
use crate::format::{BlobRef, PackId, Piece};
use crate::pack;
use crate::repository::{PackInfo, Repository};

const PACK_BYTES: usize = 16 << 20;
const PACK_BLOBS: usize = 8_192;
const PACK_PIECES: usize = 65_536;
const UPLOADS: usize = 2;

pub(crate) type RunTag = [u8; 6];

/// Pieces in the order of their inodes and indexes. A hash table of a million would take three
/// times the memory while it grows.
#[derive(Debug)]
pub(crate) struct UploadedPieces(Vec<(InodeId, Piece)>);

impl UploadedPieces {
    const fn key((inode, piece): &(InodeId, Piece)) -> (InodeId, u64) {
        (*inode, piece.index)
    }

    pub(crate) fn get(&self, inode: InodeId, index: u64) -> Option<&Piece> {
        let at = self.0.binary_search_by_key(&(inode, index), Self::key).ok()?;
        Some(&self.0[at].1)
    }
}

/// A piece of a file within a blob: its inode, index, offset and length.
pub(crate) type Part = (InodeId, u64, u32, u32);

const fn piece(blob: BlobRef, (_, index, offset, length): Part) -> Piece {
    Piece {
        index,
        blob,
        offset,
        length,
    }
}

#[derive(Debug)]
struct OpenPack {
    id: PackId,
    blobs: Vec<Bytes>,
    bytes: usize,
    pieces: Vec<(InodeId, Piece)>,
}

/// Directories have packs of their own, because the next backup reads only those.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Data,
    Tree,
}

#[derive(Debug, Default)]
struct Packs {
    open: [Option<OpenPack>; 2],
    uploads: VecDeque<Job<()>>,
    /// With their sizes.
    added: Vec<(PackId, u64)>,
}

#[derive(Debug)]
pub(crate) struct Packer {
    repository: Arc<Repository>,
    run: RunTag,
    packs: Mutex<Packs>,
}

impl Packer {
    pub(crate) fn new(repository: Arc<Repository>, run: RunTag) -> Self {
        Self {
            repository,
            run,
            packs: Mutex::default(),
        }
    }

    /// The pieces that earlier attempts of this run have uploaded.
    pub(crate) async fn uploaded(&self, packs: &[PackInfo]) -> Result<UploadedPieces> {
        let mut found = Vec::new();
        for pack in packs.iter().map(|it| it.id).filter(|id| id.0.starts_with(&self.run)) {
            let read = async {
                let number = self.repository.table(pack).await?.count().saturating_sub(1);
                self.repository
                    .value::<Vec<(InodeId, Piece)>>(BlobRef { pack, number })
                    .await
            };
            found.extend(unless_damaged(read.await)?.unwrap_or_default());
        }
        found.sort_unstable_by_key(UploadedPieces::key);
        Ok(UploadedPieces(found))
    }

    pub(crate) async fn add_data(&self, plain: &[u8], parts: &[Part]) -> Result<Vec<Piece>> {
        let blob = self.add(Kind::Data, plain, parts).await?;
        Ok(parts.iter().map(|&part| piece(blob, part)).collect())
    }

    pub(crate) async fn add_value(&self, value: &(impl Serialize + Sync + ?Sized)) -> Result<BlobRef> {
        self.add(Kind::Tree, &pack::encode(value)?, &[]).await
    }

    async fn add(&self, kind: Kind, plain: &[u8], parts: &[Part]) -> Result<BlobRef> {
        let compressed = pack::compress(plain)?;
        let mut packs = self.packs.lock().await;
        let mut open = packs.open[kind as usize].take().map_or_else(|| self.begin(), Ok)?;
        let blob = self.append(&mut open, &compressed)?;
        open.pieces
            .extend(parts.iter().map(|&part| (part.0, piece(blob, part))));
        if open.bytes >= PACK_BYTES || open.blobs.len() >= PACK_BLOBS || open.pieces.len() >= PACK_PIECES {
            self.upload(&mut packs, open).await?;
        } else {
            packs.open[kind as usize] = Some(open);
        }
        Ok(blob)
    }

    fn begin(&self) -> Result<OpenPack> {
        let mut id = [0; 16];
        id.copy_from_slice(&fresh_secret()?[..16]);
        id[..self.run.len()].copy_from_slice(&self.run);
        Ok(OpenPack {
            id: PackId(id),
            blobs: Vec::new(),
            bytes: 0,
            pieces: Vec::new(),
        })
    }

    fn append(&self, open: &mut OpenPack, compressed: &[u8]) -> Result<BlobRef> {
        let blob = BlobRef {
            pack: open.id,
            number: open.blobs.len() as u32,
        };
        let sealed = pack::seal_blob(&self.repository.sealer, blob, compressed)?;
        open.bytes += sealed.len();
        open.blobs.push(sealed);
        Ok(blob)
    }

    async fn upload(&self, packs: &mut Packs, mut open: OpenPack) -> Result<()> {
        let pieces = pack::compress(&pack::encode(&open.pieces)?)?;
        self.append(&mut open, &pieces)?;
        let (id, repository) = (open.id, Arc::clone(&self.repository));
        let parts = pack::assemble(&repository.sealer, id, open.blobs)?;
        packs.added.push((id, parts.iter().map(|part| part.len() as u64).sum()));
        if packs.uploads.len() >= UPLOADS
            && let Some(oldest) = packs.uploads.pop_front()
        {
            oldest.finish().await?;
        }
        packs.uploads.push_back(Job::spawn(
            async move { repository.store.put(&id.to_string(), parts).await },
        ));
        Ok(())
    }

    /// Returns the packs that it has uploaded, with their sizes.
    pub(crate) async fn finish(&self) -> Result<Vec<(PackId, u64)>> {
        let mut packs = self.packs.lock().await;
        for open in std::mem::take(&mut packs.open).into_iter().flatten() {
            self.upload(&mut packs, open).await?;
        }
        while let Some(upload) = packs.uploads.pop_front() {
            upload.finish().await?;
        }
        Ok(std::mem::take(&mut packs.added))
    }
}
