//! The names of directories in the order of S3. The group stores them by hash, so a directory is
//! read whole, sorted, and kept for as long as its version stays.

use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_client::Client;
use dfs_common::wire::meta::InodeVersion;
use dfs_common::wire::namespace::{Attributes, FileKind, NAMES_MAX, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result};
use lru::LruCache;
use parking_lot::Mutex;

use super::key::is_printable;
use super::record::may_read;

/// Of all cached directories. One directory may not need more.
const MEMORY_BYTES: usize = 256 << 20;
/// What a name or a directory takes besides its characters.
const OVERHEAD_BYTES: usize = 48;
const KINDS_MAX: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();

#[derive(Debug)]
pub(super) struct Name {
    /// That of a directory ends with a slash.
    pub(super) text: Box<str>,
    pub(super) inode: InodeId,
}

pub(super) type SortedNames = Arc<[Name]>;

#[derive(Debug)]
struct Cache {
    all: LruCache<InodeId, (InodeVersion, SortedNames, usize)>,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Directories {
    cache: Mutex<Cache>,
    /// Inodes that are directories, which never changes.
    kinds: Mutex<LruCache<InodeId, ()>>,
    /// Bounds the memory of directories that are being read.
    readers: tokio::sync::Semaphore,
}

impl Directories {
    pub(super) fn new() -> Self {
        Self {
            cache: Mutex::new(Cache {
                all: LruCache::unbounded(),
                bytes: 0,
            }),
            kinds: Mutex::new(LruCache::new(KINDS_MAX)),
            readers: tokio::sync::Semaphore::new(2),
        }
    }

    pub(super) async fn is_directory(&self, client: &Client, inode: InodeId) -> Result<bool> {
        if self.kinds.lock().get(&inode).is_some() {
            return Ok(true);
        }
        let is_directory = client.attributes(inode).await?.kind == FileKind::Directory;
        if is_directory {
            self.kinds.lock().put(inode, ());
        }
        Ok(is_directory)
    }

    /// Files and directories whose names can be keys.
    pub(super) async fn sorted(&self, client: &Client, directory: &Attributes) -> Result<SortedNames> {
        let (version, may_list) = (InodeVersion::from(directory), may_read(directory));
        let cached = || {
            self.cache
                .lock()
                .all
                .get(&version.inode)
                .filter(|it| it.0 == version && may_list)
                .map(|it| Arc::clone(&it.1))
        };
        if let Some(names) = cached() {
            return Ok(names);
        }
        let is_large = directory.length_bytes > dfs_common::units::DIRECTORY_ENTRY_BYTES * NAMES_MAX as u64;
        let _turn = if is_large {
            self.readers.acquire().await.ok()
        } else {
            None
        };
        if let Some(names) = cached() {
            return Ok(names);
        }
        let (names, bytes) = read(client, version.inode).await?;
        let mut cache = self.cache.lock();
        cache.bytes += bytes;
        cache.bytes -= cache
            .all
            .put(version.inode, (version, Arc::clone(&names), bytes))
            .map_or(0, |(.., bytes)| bytes);
        while cache.bytes > MEMORY_BYTES
            && let Some((_, (.., bytes))) = cache.all.pop_lru()
        {
            cache.bytes -= bytes;
        }
        Ok(names)
    }
}

async fn read(client: &Client, inode: InodeId) -> Result<(SortedNames, usize)> {
    let (mut all, mut bytes, mut cookie) = (Vec::new(), 4 * OVERHEAD_BYTES, 0);
    loop {
        let read = NamespaceRead::ReadNames {
            inode,
            cookie,
            limit: NAMES_MAX as u32,
        };
        let Some(NamespaceAnswer::Names { names, end }) = client.read_uncached(&[read]).await?.pop().transpose()?
        else {
            return Err(ErrorCode::BadMessage.into());
        };
        for entry in names {
            cookie = entry.cookie;
            let Some(mut text) = String::from_utf8(entry.name.into())
                .ok()
                .filter(|text| is_printable(text))
            else {
                continue;
            };
            match entry.kind {
                FileKind::Directory => text.push('/'),
                FileKind::Regular => {}
                _ => continue,
            }
            bytes += text.len() + OVERHEAD_BYTES;
            all.push(Name {
                text: text.into(),
                inode: entry.inode,
            });
        }
        if bytes > MEMORY_BYTES {
            return Err(dfs_common::Error::from(ErrorCode::ArgumentTooBig)
                .context("the names of one directory may take 256 MiB"));
        }
        if end {
            all.sort_unstable_by(|one, other| one.text.cmp(&other.text));
            return Ok((all.into(), bytes));
        }
    }
}
