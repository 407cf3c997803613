//! Stores the content of files: only the pieces that have changed, and small files together.

use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::InodeId;
use dfs_common::wire::namespace::Attributes;
use futures_util::stream::{self, StreamExt as _};
use lru::LruCache;
use parking_lot::Mutex;

use super::Backup;
use super::changes::Scope;
use crate::error::{Error, Result};
use crate::format::{Body, Node, PIECE_BYTES, Piece, Pieces};
use crate::packer::{Packer, Part};
use crate::repository::Repository;
use crate::source::{Cluster, Since, is_zero};
use crate::tally::{Path, Tally};

/// Reads of one worker that are in flight.
const SMALL_READS: usize = 8;
const LARGE_READS: usize = 3;
/// A longer list of pieces has blobs of its own, so that its directory's page stays small.
const INLINE_PIECES: usize = 32;
const LISTED_PIECES: usize = 16_384;
/// Files with several names that are remembered, so that each is stored once.
const LINKED: NonZeroUsize = NonZeroUsize::new(1 << 17).unwrap();

#[derive(Debug)]
pub(super) struct File {
    pub(super) path: Path,
    pub(super) attributes: Attributes,
    pub(super) node: Node,
    /// The same inode in the last backup.
    pub(super) old: Option<Node>,
}

#[derive(Debug)]
pub(super) struct Contents {
    repository: Arc<Repository>,
    cluster: Arc<Cluster>,
    packer: Arc<Packer>,
    tally: Arc<Tally>,
    /// What an interrupted attempt has stored.
    uploaded: HashMap<(InodeId, u64), Piece>,
    linked: Mutex<LruCache<InodeId, Pieces>>,
}

/// Small files that will share a blob.
#[derive(Default)]
struct Bundle {
    bytes: Vec<u8>,
    parts: Vec<Part>,
    /// The place of each in the caller's list.
    files: Vec<usize>,
}

impl Contents {
    pub(super) async fn new(backup: &Backup, packer: Arc<Packer>) -> Result<Self> {
        Ok(Self {
            repository: Arc::clone(&backup.repository),
            cluster: Arc::clone(&backup.cluster),
            uploaded: packer.uploaded().await?,
            packer,
            tally: Arc::clone(&backup.tally),
            linked: Mutex::new(LruCache::new(LINKED)),
        })
    }

    /// The pieces of a file that need not be read.
    fn known(&self, scope: &Scope, file: &File) -> Option<Pieces> {
        if let (Some(Body::File { length, stamp, pieces }), Body::File { stamp: present, .. }, Some(data)) = (
            file.old.as_ref().map(|old| &old.body),
            &file.node.body,
            &file.attributes.file,
        ) {
            // A clone changes without a write to the chains.
            let is_unwritten = stamp == present
                && scope
                    .base
                    .as_ref()
                    .is_none_or(|(_, written)| !written.contains(&data.data));
            if is_unwritten && *length == file.attributes.length_bytes {
                return Some(pieces.clone());
            }
        }
        self.linked.lock().get(&file.attributes.inode).cloned()
    }

    fn complete(&self, mut node: Node, stored: Pieces) -> Node {
        if node.nlink > 1 {
            self.linked.lock().put(node.inode, stored.clone());
        }
        if let Body::File { pieces, .. } = &mut node.body {
            *pieces = stored;
        }
        self.tally.advance(node.totals());
        Node {
            inode: node.inode.original(),
            ..node
        }
    }

    async fn read(&self, file: &Attributes, index: u64) -> Result<Vec<u8>> {
        let bytes = self.cluster.client.read_mebibyte(file, index).await?;
        self.tally.note_moved(bytes.len());
        Ok(bytes)
    }

    /// Files of one piece at most. The result is `None` for those that cannot be read.
    pub(super) async fn store_small(&self, scope: &Scope, files: Vec<File>) -> Result<Vec<Option<Node>>> {
        let known = |file: &File| {
            let uploaded = self.uploaded.get(&(file.attributes.inode, 0));
            self.known(scope, file)
                .or_else(|| uploaded.map(|piece| Pieces::Inline(vec![*piece])))
        };
        let mut stored: Vec<Option<Pieces>> = files.iter().map(known).collect();
        let unknown: Vec<usize> = (0..files.len()).filter(|&at| stored[at].is_none()).collect();
        let read = |at: usize| {
            let file = &files[at].attributes;
            async move { (at, self.read(file, 0).await) }
        };
        let (mut reads, mut bundle) = (stream::iter(unknown).map(read).buffered(SMALL_READS), Bundle::default());
        while let Some((at, bytes)) = reads.next().await {
            match self.tally.tolerate(&files[at].path, bytes)? {
                Some(bytes) if is_zero(&bytes) => stored[at] = Some(Pieces::Inline(Vec::new())),
                Some(bytes) => {
                    bundle.parts.push((
                        files[at].attributes.inode,
                        0,
                        bundle.bytes.len() as u32,
                        bytes.len() as u32,
                    ));
                    bundle.bytes.extend_from_slice(&bytes);
                    bundle.files.push(at);
                }
                None => {}
            }
            if bundle.bytes.len() as u64 >= PIECE_BYTES {
                self.store_bundle(std::mem::take(&mut bundle), &mut stored).await?;
            }
        }
        drop(reads);
        self.store_bundle(bundle, &mut stored).await?;
        Ok(files
            .into_iter()
            .zip(stored)
            .map(|(file, pieces)| Some(self.complete(file.node, pieces?)))
            .collect())
    }

    async fn store_bundle(&self, bundle: Bundle, stored: &mut [Option<Pieces>]) -> Result<()> {
        if !bundle.files.is_empty() {
            for (at, piece) in bundle
                .files
                .into_iter()
                .zip(self.packer.add_data(&bundle.bytes, &bundle.parts).await?)
            {
                stored[at] = Some(Pieces::Inline(vec![piece]));
            }
        }
        Ok(())
    }

    pub(super) async fn store_large(&self, scope: &Scope, file: File) -> Result<Option<Node>> {
        let pieces = match self.known(scope, &file) {
            Some(pieces) => Some(pieces),
            None => self.tally.tolerate(&file.path, self.store_pieces(scope, &file).await)?,
        };
        Ok(pieces.map(|pieces| self.complete(file.node, pieces)))
    }

    async fn store_pieces(&self, scope: &Scope, File { attributes, old, .. }: &File) -> Result<Pieces> {
        let (mut all, mut since) = (BTreeMap::new(), None);
        if let (Some((base, _)), Some(Body::File { length, pieces, .. })) =
            (&scope.base, old.as_ref().map(|old| &old.body))
        {
            match self.repository.pieces(pieces).await {
                Ok(before) => {
                    all.extend(before.into_iter().map(|piece| (piece.index, piece)));
                    since = Some(Since {
                        snapshot: base.id,
                        later: attributes,
                        other_length: *length,
                    });
                }
                Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let wanted = self.cluster.pieces_to_read(attributes, since).await?;
        all.retain(|index, _| index * PIECE_BYTES < attributes.length_bytes && !wanted.contains(index));
        let mut stored = stream::iter(wanted)
            .map(|index| self.store_piece(attributes, index))
            .buffered(LARGE_READS);
        while let Some(piece) = stored.next().await {
            all.extend(piece?.map(|piece| (piece.index, piece)));
        }
        let all: Vec<Piece> = all.into_values().collect();
        if all.len() <= INLINE_PIECES {
            return Ok(Pieces::Inline(all));
        }
        let mut lists = Vec::new();
        for list in all.chunks(LISTED_PIECES) {
            lists.push(self.packer.add_value(list).await?);
        }
        Ok(Pieces::Stored(lists))
    }

    async fn store_piece(&self, file: &Attributes, index: u64) -> Result<Option<Piece>> {
        if let Some(piece) = self.uploaded.get(&(file.inode, index)) {
            return Ok(Some(*piece));
        }
        let bytes = self.read(file, index).await?;
        if is_zero(&bytes) {
            return Ok(None);
        }
        Ok(self
            .packer
            .add_data(&bytes, &[(file.inode, index, 0, bytes.len() as u32)])
            .await?
            .pop())
    }
}
