//! File keys: wrapped for the volume and data id of a new file, unwrapped, and cached.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_common::wire::namespace::{Attributes, FileAttributes, FileKind, NewData, NewKey, WrappedKey};
use dfs_common::{ClusterId, DataId, Error, InodeId, Result, SessionId, VolumeId};
use dfs_crypto::block::BlockCipher;
use dfs_crypto::{KeyBinding, Keyring};
use lru::LruCache;
use parking_lot::Mutex;

/// Ciphers in the cache. Each takes about a kilobyte, so all take a few megabytes.
const KEPT: NonZeroUsize = NonZeroUsize::new(4096).unwrap();

/// Directories whose volume is remembered. The first create in a forgotten one is sent twice.
const DIRECTORIES: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();

type Ciphers = LruCache<(VolumeId, DataId), (WrappedKey, Arc<BlockCipher>)>;

pub(crate) struct Keys {
    cluster: ClusterId,
    ring: Keyring,
    ciphers: Mutex<Ciphers>,
    /// Only directories outside the default volume. These never change their volume.
    volumes: Mutex<LruCache<InodeId, VolumeId>>,
    next_number: AtomicU64,
}

impl Keys {
    pub(crate) fn new(cluster: ClusterId, ring: Keyring) -> Self {
        Self {
            cluster,
            ring,
            ciphers: Mutex::new(LruCache::new(KEPT)),
            volumes: Mutex::new(LruCache::new(DIRECTORIES)),
            next_number: AtomicU64::new(1),
        }
    }

    const fn binding(&self, volume: VolumeId, data: DataId) -> KeyBinding {
        KeyBinding {
            cluster: self.cluster,
            volume,
            data,
        }
    }

    /// Remembers the volume of a directory, for the keys of files that will be created in it.
    pub(crate) fn note_volume(&self, attributes: &Attributes) {
        if attributes.kind == FileKind::Directory && attributes.volume != VolumeId::DEFAULT {
            self.volumes.lock().put(attributes.inode, attributes.volume);
        }
    }

    /// Makes the key of a file that gets this reserved inode number, in a held directory. Only
    /// directories of the default volume are held.
    pub(crate) fn for_reserved(&self, session: SessionId, inode: InodeId) -> Result<NewKey> {
        let (volume, data) = (VolumeId::DEFAULT, NewData::LikeInode);
        let wrapped = self.ring.new_file_key(self.binding(volume, data.id(session, inode)))?;
        Ok(NewKey { volume, data, wrapped })
    }

    /// Makes the key of a file in this directory whose inode number the group will choose.
    pub(crate) fn for_unnumbered(&self, origin: SessionId, directory: InodeId) -> Result<NewKey> {
        let volume = self
            .volumes
            .lock()
            .get(&directory)
            .copied()
            .unwrap_or(VolumeId::DEFAULT);
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let wrapped = self
            .ring
            .new_file_key(self.binding(volume, DataId { origin, number }))?;
        let data = NewData::OfSession(number);
        Ok(NewKey { volume, data, wrapped })
    }

    pub(crate) fn cipher(&self, attributes: &Attributes, file: &FileAttributes) -> Result<Arc<BlockCipher>> {
        let (inode, volume, data) = (attributes.inode, attributes.volume, file.data);
        if let Some((known, cipher)) = self.ciphers.lock().get(&(volume, data))
            && *known == file.key
        {
            return Ok(Arc::clone(cipher));
        }
        let cipher = self.ring.file_cipher(self.binding(volume, data), &file.key);
        let cipher = Arc::new(cipher.map_err(|error| {
            Error::from(error).context(format!(
                "the key of inode {inode} cannot be decrypted; does files.key belong to this cluster? If so, the key \
                 was not made for data {data} in volume {volume}"
            ))
        })?);
        self.ciphers
            .lock()
            .put((volume, data), (file.key.clone(), Arc::clone(&cipher)));
        Ok(cipher)
    }
}
