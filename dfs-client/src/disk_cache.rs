//! A bounded cache of sealed blocks on a local disk. It has no plaintext and no key.
//!
//! Each file is one piece of a chunk, with the version that the chunk had. A version identifies the
//! content, so the cache needs no recovery: a piece is used only once its version is known to be
//! the present one, and a damaged one fails to decrypt.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use dfs_common::wire::storage::BlockRun;
use dfs_common::{BlockIndex, ChunkId, ChunkVersion, ClusterId, codec};
use lru::LruCache;
use parking_lot::Mutex;

/// A file takes whole blocks of its disk.
const DISK_BLOCK_BYTES: u64 = 4_096;
/// Bounds the memory of the index.
const PIECES_MAX: usize = 1 << 21;
const TEMPORARY: &str = "piece-in-progress-";

pub(crate) type PieceId = blake3::Hash;

pub(crate) struct Piece {
    pub(crate) version: ChunkVersion,
    pub(crate) runs: Vec<BlockRun>,
    pub(crate) payload: Bytes,
}

#[derive(Debug)]
struct Index {
    sizes: LruCache<PieceId, u64>,
    bytes: u64,
}

/// Several clients of one process may share it. See [`crate::Client::use_cache`].
#[derive(Debug)]
pub struct DiskCache {
    directory: PathBuf,
    limit_bytes: u64,
    index: Mutex<Index>,
    numbers: AtomicU64,
    _lock: File,
}

impl DiskCache {
    /// Creates the directory if it is missing, and keeps what an earlier process has left there.
    /// This blocks.
    ///
    /// # Errors
    /// Also if another process uses the directory.
    pub fn open(directory: &Path, limit_bytes: u64) -> io::Result<Arc<Self>> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let lock = File::open(directory)?;
        lock.try_lock().map_err(|_| {
            io::Error::new(
                io::ErrorKind::ResourceBusy,
                "another mount or gateway has its cache there",
            )
        })?;
        let directory = directory.canonicalize()?.join("dfs-pieces");
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let mut found = Vec::new();
        for entry in fs::read_dir(&directory)? {
            let (name, metadata) = entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?)))?;
            match PieceId::from_hex(name.as_encoded_bytes()) {
                Ok(id) => found.push((metadata.modified()?, id, metadata.len())),
                Err(_) if name.as_encoded_bytes().starts_with(TEMPORARY.as_bytes()) => {
                    fs::remove_file(directory.join(name))?;
                }
                Err(_) => {}
            }
        }
        found.sort_by_key(|&(time, ..)| time);
        let index = Mutex::new(Index {
            sizes: LruCache::unbounded(),
            bytes: 0,
        });
        let cache = Self {
            directory,
            limit_bytes,
            index,
            numbers: AtomicU64::new(0),
            _lock: lock,
        };
        for (_, id, bytes) in found {
            cache.admit(id, bytes);
        }
        Ok(Arc::new(cache))
    }

    /// The bytes that it has, and those that it may have.
    pub fn usage(&self) -> (u64, u64) {
        (self.index.lock().bytes, self.limit_bytes)
    }

    pub(crate) fn id(cluster: ClusterId, chunk: ChunkId, first: BlockIndex) -> PieceId {
        blake3::hash(
            &[
                &cluster.0[..],
                &chunk.data.to_bytes(),
                &chunk.index.0.to_le_bytes(),
                &first.0.to_le_bytes(),
            ]
            .concat(),
        )
    }

    fn path(&self, id: PieceId) -> PathBuf {
        self.directory.join(id.to_hex().as_str())
    }

    /// Counts a file, and removes those that were used least recently until all fit.
    fn admit(&self, id: PieceId, bytes: u64) {
        let (bytes, mut evicted) = (bytes.next_multiple_of(DISK_BLOCK_BYTES), Vec::new());
        let mut index = self.index.lock();
        index.bytes += bytes;
        index.bytes -= index.sizes.put(id, bytes).unwrap_or(0);
        while (index.bytes > self.limit_bytes || index.sizes.len() > PIECES_MAX)
            && let Some((old, bytes)) = index.sizes.pop_lru()
        {
            index.bytes -= bytes;
            evicted.push(old);
        }
        drop(index);
        for old in evicted {
            let _ = fs::remove_file(self.path(old));
        }
    }

    pub(crate) async fn get(self: &Arc<Self>, id: PieceId) -> Option<Piece> {
        self.index.lock().sizes.get(&id)?;
        let path = self.path(id);
        let mut bytes = Bytes::from(dfs_tasks::spawn_blocking(move || fs::read(path)).await.ok()?.ok()?);
        let (length, rest) = bytes.split_first_chunk()?;
        let (hash, rest) = rest.split_first_chunk::<32>()?;
        // Blocks are authenticated, but which of them are holes is not.
        let head = rest
            .get(..u32::from_le_bytes(*length) as usize)
            .filter(|head| blake3::hash(head) == *hash)?;
        let (version, runs) = codec::decode(head).ok()?;
        let payload = bytes.split_off(bytes.len() - (rest.len() - head.len()));
        Some(Piece { version, runs, payload })
    }

    /// A full or broken disk only makes the cache useless.
    pub(crate) async fn put(self: &Arc<Self>, id: PieceId, piece: Piece) {
        let cache = Arc::clone(self);
        let _ = dfs_tasks::spawn_blocking(move || {
            let temporary = cache
                .directory
                .join(format!("{TEMPORARY}{}", cache.numbers.fetch_add(1, Ordering::Relaxed)));
            match write(&temporary, &piece).and_then(|bytes| fs::rename(&temporary, cache.path(id)).map(|()| bytes)) {
                Ok(bytes) => cache.admit(id, bytes),
                Err(error) => {
                    tracing::warn!(%error, directory = %cache.directory.display(), "a piece is not cached");
                    let _ = fs::remove_file(temporary);
                }
            }
        })
        .await;
    }
}

fn write(path: &Path, piece: &Piece) -> io::Result<u64> {
    let head = codec::encode(&(piece.version, &piece.runs)).map_err(io::Error::other)?;
    let head = [
        &(head.len() as u32).to_le_bytes()[..],
        blake3::hash(&head).as_bytes(),
        &head,
    ]
    .concat();
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(&head)?;
    file.write_all(&piece.payload)?;
    Ok((head.len() + piece.payload.len()) as u64)
}
