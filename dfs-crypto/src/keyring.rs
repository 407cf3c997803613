//! The keys that clients have, and what they do with them.

use std::path::Path;

use dfs_common::VolumeId;
use dfs_common::config::CipherLibrary;
use dfs_common::wire::namespace::WrappedKey;

use crate::block::BlockCipher;
use crate::error::{CryptoError, Result};
use crate::key::{FileKey, Kek, KeyBinding, RootKey, load_hex, save_hex};

/// The only version of the key-encryption key so far.
const KEK_VERSION: u32 = 1;

/// The epoch of a file's data key. Always 0, since no file is sealed again with another key.
const KEY_EPOCH: u32 = 0;

/// The key-encryption keys that a client has.
#[derive(Clone, Debug)]
pub struct Keyring {
    kek: Kek,
    library: CipherLibrary,
}

impl From<&RootKey> for Keyring {
    fn from(root: &RootKey) -> Self {
        Self {
            kek: root.kek(KEK_VERSION),
            library: CipherLibrary::default(),
        }
    }
}

impl Keyring {
    /// Reads `files.key`. Directories that were made before it existed have `root.key`.
    pub fn load(directory: &Path, library: CipherLibrary) -> Result<Self> {
        let (own, root) = (directory.join("files.key"), directory.join("root.key"));
        let kek = if !own.exists() && root.exists() {
            RootKey::load(&root)?.kek(KEK_VERSION)
        } else {
            Kek::from_bytes(load_hex(&own)?)
        };
        Ok(Self { kek, library })
    }

    /// Writes `files.key` into an existing directory.
    pub fn save(&self, directory: &Path) -> Result<()> {
        save_hex(&directory.join("files.key"), self.kek.bytes())
    }

    /// Makes the key of a new file.
    pub fn new_file_key(&self, binding: KeyBinding) -> Result<WrappedKey> {
        self.kek.wrap(self.library, binding, KEK_VERSION, &FileKey::generate()?)
    }

    /// What seals and opens the blocks of the file with this key.
    ///
    /// # Errors
    /// `KeyDoesNotOpen` when this client does not have that version of the key-encryption key, or
    /// when the file's key is bound to something else.
    pub fn file_cipher(&self, binding: KeyBinding, wrapped: &WrappedKey) -> Result<BlockCipher> {
        let key = self.open(binding, wrapped)?;
        BlockCipher::new(self.library, binding.cluster, binding.data, &key, KEY_EPOCH)
    }

    /// The same key, for a file that moves to another volume.
    ///
    /// # Errors
    /// As for [`Self::file_cipher`].
    pub fn rewrap(&self, binding: KeyBinding, wrapped: &WrappedKey, volume: VolumeId) -> Result<WrappedKey> {
        let key = self.open(binding, wrapped)?;
        self.kek
            .wrap(self.library, KeyBinding { volume, ..binding }, KEK_VERSION, &key)
    }

    fn open(&self, binding: KeyBinding, wrapped: &WrappedKey) -> Result<FileKey> {
        if wrapped.kek_version != KEK_VERSION {
            return Err(CryptoError::KeyDoesNotOpen {
                kek_version: wrapped.kek_version,
            });
        }
        self.kek.unwrap(self.library, binding, wrapped)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ClusterId, DataId};

    use super::*;

    #[test]
    fn a_keyring_survives_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let root = RootKey::generate().unwrap();
        root.save(&directory.path().join("root.key")).unwrap();
        let loads = || {
            let ring = Keyring::load(directory.path(), CipherLibrary::AwsLc).unwrap();
            ring.kek.bytes() == root.kek(KEK_VERSION).bytes()
        };
        assert!(loads(), "an old directory");
        std::fs::remove_file(directory.path().join("root.key")).unwrap();
        Keyring::from(&root).save(directory.path()).unwrap();
        assert!(loads());
    }

    #[test]
    fn a_file_opens_with_its_own_key() {
        let binding = KeyBinding {
            cluster: ClusterId([3; 16]),
            volume: VolumeId(2),
            data: DataId::numbered(7),
        };
        let ring = Keyring::from(&RootKey::from_bytes([1; 32]));
        let key = ring.new_file_key(binding).unwrap();
        assert!(ring.file_cipher(binding, &key).is_ok());
        let moved = KeyBinding {
            volume: VolumeId(3),
            ..binding
        };
        assert!(ring.file_cipher(moved, &key).is_err());
        let again = ring.rewrap(binding, &key, moved.volume).unwrap();
        assert_eq!(
            ring.open(moved, &again).unwrap().bytes(),
            ring.open(binding, &key).unwrap().bytes()
        );
        assert!(ring.file_cipher(binding, &again).is_err());
        let newer = WrappedKey { kek_version: 2, ..key };
        assert!(ring.file_cipher(binding, &newer).is_err());
    }
}
