//! Stores the content of files: only the pieces that have changed, and small files together.

use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::InodeId;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::Attributes;
use futures_util::stream::{self, StreamExt as _};
use lru::LruCache;
use parking_lot::Mutex;

use super::Backup;
use super::scope::Scope;
use crate::cluster::{Baseline, Cluster};
use crate::copy::is_zero;
use crate::error::{Result, unless_damaged};
use crate::format::{Body, Node, PIECE_BYTES, Piece, Pieces};
use crate::packer::{Packer, Part, UploadedPieces};
use crate::repository::Repository;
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
    uploaded: UploadedPieces,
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
    pub(super) fn new(backup: &Backup, packer: Arc<Packer>, uploaded: UploadedPieces) -> Self {
        Self {
            repository: Arc::clone(&backup.repository),
            cluster: Arc::clone(&backup.cluster),
            uploaded,
            packer,
            tally: Arc::clone(&backup.tally),
            linked: Mutex::new(LruCache::new(LINKED)),
        }
    }

    /// The pieces of a file that need not be read.
    fn known(&self, scope: &Scope, file: &File) -> Option<Pieces> {
        if let (Some(Body::File { length, stamp, pieces }), Body::File { stamp: present, .. }, Some(data)) = (
            file.old.as_ref().map(|old| &old.body),
            &file.node.body,
            &file.attributes.file,
        ) {
            let changes = scope.changes.as_ref();
            let is_unwritten = changes.map_or(planted::is(Bug::AttributesTrusted), |it| !it.writes.may_have(data.data));
            // A clone changes without a write to the chains.
            if is_unwritten && (stamp, *length) == (present, file.attributes.length_bytes) {
                return Some(pieces.clone());
            }
        }
        self.linked.lock().get(&file.attributes.inode).cloned()
    }

    /// Its pieces in the last backup.
    async fn old_pieces(&self, file: &File) -> Result<Option<Vec<Piece>>> {
        match file.old.as_ref().map(|old| &old.body) {
            Some(Body::File { pieces, .. }) => unless_damaged(self.repository.pieces(pieces).await),
            _ => Ok(None),
        }
    }

    /// Without the last backup's snapshot, only a comparison shows that a stored piece is still
    /// right.
    async fn reusable(&self, stored: Option<Piece>, bytes: &[u8]) -> Result<Option<Piece>> {
        let Some(piece) = stored.filter(|piece| piece.length as usize == bytes.len()) else {
            return Ok(None);
        };
        let stored = unless_damaged(self.repository.piece(piece).await)?;
        Ok(stored.is_some_and(|stored| stored == bytes).then_some(piece))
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

    /// Turns an error into a problem of this file, unless its whole snapshot has been removed.
    async fn tolerate<T>(&self, file: &File, outcome: Result<T>) -> Result<Option<T>> {
        if outcome.is_err() {
            self.cluster.attributes(file.attributes.inode).await?;
        }
        self.tally.tolerate(&file.path, outcome)
    }

    /// Files of one piece at most. The result is `None` for those that cannot be read.
    pub(super) async fn store_small(&self, scope: &Scope, files: Vec<File>) -> Result<Vec<Option<Node>>> {
        let known = |file: &File| {
            let uploaded = self.uploaded.get(file.attributes.inode, 0);
            self.known(scope, file)
                .or_else(|| uploaded.map(|piece| Pieces::Inline(vec![*piece])))
        };
        let mut stored: Vec<Option<Pieces>> = files.iter().map(known).collect();
        let unknown: Vec<usize> = (0..files.len()).filter(|&at| stored[at].is_none()).collect();
        let read = |at: usize| {
            let file = &files[at];
            let read = async move {
                let bytes = self.read(&file.attributes, 0).await?;
                // A move to another tier writes the same bytes again.
                let has_moved = file.attributes.file.as_ref().is_some_and(|it| it.origin.is_some());
                let old = if scope.changes.is_none() || has_moved {
                    self.old_pieces(file).await?
                } else {
                    None
                };
                let first = old.and_then(|old| old.first().copied()).filter(|it| it.index == 0);
                Ok((self.reusable(first, &bytes).await?, bytes))
            };
            async move { (at, read.await) }
        };
        let (mut reads, mut bundle) = (stream::iter(unknown).map(read).buffered(SMALL_READS), Bundle::default());
        while let Some((at, bytes)) = reads.next().await {
            match self.tolerate(&files[at], bytes).await? {
                Some((Some(piece), _)) => stored[at] = Some(Pieces::Inline(vec![piece])),
                Some((None, bytes)) if is_zero(&bytes) => stored[at] = Some(Pieces::Inline(Vec::new())),
                Some((None, bytes)) => {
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
            None => self.tolerate(&file, self.store_pieces(scope, &file).await).await?,
        };
        Ok(pieces.map(|pieces| self.complete(file.node, pieces)))
    }

    async fn store_pieces(&self, scope: &Scope, file: &File) -> Result<Pieces> {
        let (attributes, before) = (&file.attributes, self.old_pieces(file).await?);
        let base = scope
            .changes
            .as_ref()
            .zip(file.old.as_ref())
            .filter(|_| before.is_some());
        let since = base.map(|(changes, old)| Baseline {
            snapshot: changes.base.id,
            later: attributes,
            other_length: old.length(),
        });
        let (wanted, before) = (
            self.cluster.pieces_to_read(attributes, since).await?,
            before.unwrap_or_default(),
        );
        let is_kept = |piece: &&Piece| {
            since.is_some() && piece.index * PIECE_BYTES < attributes.length_bytes && !wanted.contains(&piece.index)
        };
        let mut all: Vec<Piece> = before.iter().filter(is_kept).copied().collect();
        let store = |index: u64| {
            let at = before.binary_search_by_key(&index, |piece| piece.index).ok();
            self.store_piece(attributes, index, at.filter(|_| since.is_none()).map(|at| before[at]))
        };
        let mut stored = stream::iter(wanted).map(store).buffered(LARGE_READS);
        while let Some(piece) = stored.next().await {
            all.extend(piece?);
        }
        all.sort_by_key(|piece| piece.index);
        if all.len() <= INLINE_PIECES {
            return Ok(Pieces::Inline(all));
        }
        let mut lists = Vec::new();
        for list in all.chunks(LISTED_PIECES) {
            lists.push(self.packer.add_value(list).await?);
        }
        Ok(Pieces::Stored(lists))
    }

    async fn store_piece(&self, file: &Attributes, index: u64, old: Option<Piece>) -> Result<Option<Piece>> {
        if let Some(piece) = self.uploaded.get(file.inode, index) {
            return Ok(Some(*piece));
        }
        let bytes = self.read(file, index).await?;
        if is_zero(&bytes) {
            return Ok(None);
        }
        if let Some(piece) = self.reusable(old, &bytes).await? {
            return Ok(Some(piece));
        }
        Ok(self
            .packer
            .add_data(&bytes, &[(file.inode, index, 0, bytes.len() as u32)])
            .await?
            .pop())
    }
}
