//! The keys that clients have, and what they do with them.

use std::collections::BTreeMap;
use std::path::Path;

use dfs_common::config::{CipherLibrary, ClusterConfig};
use dfs_common::wire::keys::{Envelope, PublicKey};
use dfs_common::wire::namespace::WrappedKey;
use dfs_common::{KekVersion, VolumeId};
use zeroize::Zeroizing;

use crate::aead::KEY_SIZE_BYTES;
use crate::block::{BlockCipher, KEY_EPOCH};
use crate::envelope::{self, Recipient};
use crate::error::{CryptoError, Result};
use crate::key::{FileKey, Kek, KeyBinding, RootKey};

const FILES_KEY: &str = "files.key";

/// A version and its key in an envelope.
const ENTRY_BYTES: usize = 4 + KEY_SIZE_BYTES;

/// The versions of one volume's KEK. New files use the highest.
#[derive(Clone, Debug, Default)]
pub struct Keks(pub BTreeMap<KekVersion, Kek>);

impl Keks {
    pub fn seal_to(&self, to: PublicKey, volume: VolumeId) -> Result<Envelope> {
        let mut plain = Zeroizing::new(Vec::with_capacity(self.0.len() * ENTRY_BYTES));
        for (version, kek) in &self.0 {
            plain.extend_from_slice(&version.0.to_le_bytes());
            plain.extend_from_slice(kek.bytes());
        }
        envelope::seal(to, &volume.0.to_le_bytes(), &plain)
    }

    pub fn receive(recipient: &Recipient, volume: VolumeId, envelope: &Envelope) -> Result<Self> {
        let plain = recipient.open(&volume.0.to_le_bytes(), envelope)?;
        let entry = |entry: &[u8]| {
            let (version, key) = entry.split_first_chunk()?;
            Some((
                KekVersion(u32::from_le_bytes(*version)),
                Kek::from_bytes(key.try_into().ok()?),
            ))
        };
        let keks: Option<_> = plain.chunks(ENTRY_BYTES).map(entry).collect();
        keks.map(Self).ok_or(CryptoError::EnvelopeDoesNotOpen)
    }
}

/// The key-encryption keys that a client has.
#[derive(Clone, Debug)]
pub struct Keyring {
    /// Version 1 of every volume.
    files_key: Option<Kek>,
    /// What the key service has handed out.
    volumes: BTreeMap<VolumeId, Keks>,
    library: CipherLibrary,
}

impl From<&RootKey> for Keyring {
    fn from(root: &RootKey) -> Self {
        Self::new(Some(root.kek(KekVersion::FILES_KEY.0)), CipherLibrary::default())
    }
}

impl From<RootKey> for Keyring {
    fn from(root: RootKey) -> Self {
        Self::from(&root)
    }
}

impl Keyring {
    const fn new(files_key: Option<Kek>, library: CipherLibrary) -> Self {
        Self {
            files_key,
            volumes: BTreeMap::new(),
            library,
        }
    }

    /// Reads `files.key`. Directories that were made before it existed have `root.key`.
    pub fn load(directory: &Path, library: CipherLibrary) -> Result<Self> {
        let (own, root) = (directory.join(FILES_KEY), directory.join("root.key"));
        let kek = if !own.exists() && root.exists() {
            RootKey::load(&root)?.kek(KekVersion::FILES_KEY.0)
        } else {
            Kek::load(&own)?
        };
        Ok(Self::new(Some(kek), library))
    }

    /// The keys among a member's credentials. With a key service, it may have none.
    pub fn of_member(config: &ClusterConfig) -> Result<Self> {
        if config.keys.is_empty() || config.credentials.join(FILES_KEY).exists() {
            return Self::load(&config.credentials, config.cipher_library);
        }
        Ok(Self::new(None, config.cipher_library))
    }

    /// Writes `files.key` into an existing directory, if this ring has that key.
    pub fn save(&self, directory: &Path) -> Result<()> {
        let kek = self.files_key.as_ref();
        kek.map_or(Ok(()), |kek| kek.save(&directory.join(FILES_KEY)))
    }

    /// Replaces the keys of a volume. Returns whether that has removed a version.
    pub fn set(&mut self, volume: VolumeId, keks: Keks) -> bool {
        let before = self.volumes.remove(&volume).unwrap_or_default();
        let is_lost = before.0.keys().any(|version| !keks.0.contains_key(version));
        if !keks.0.is_empty() {
            self.volumes.insert(volume, keks);
        }
        is_lost
    }

    #[must_use]
    pub fn has(&self, volume: VolumeId, version: KekVersion) -> bool {
        self.kek(volume, version).is_some()
    }

    /// The version that wraps the keys of new files.
    #[must_use]
    pub fn current(&self, volume: VolumeId) -> KekVersion {
        let last = self.volumes.get(&volume).and_then(|keks| keks.0.keys().next_back());
        last.copied().unwrap_or(KekVersion::FILES_KEY)
    }

    /// Makes the key of a new file.
    pub fn new_file_key(&self, binding: KeyBinding) -> Result<WrappedKey> {
        self.wrap(binding, &FileKey::generate()?)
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

    /// The same key under the current version of `volume`, in which the file is or will be.
    ///
    /// # Errors
    /// As for [`Self::file_cipher`].
    pub fn rewrap(&self, binding: KeyBinding, wrapped: &WrappedKey, volume: VolumeId) -> Result<WrappedKey> {
        self.wrap(KeyBinding { volume, ..binding }, &self.open(binding, wrapped)?)
    }

    fn kek(&self, volume: VolumeId, version: KekVersion) -> Option<&Kek> {
        if version == KekVersion::FILES_KEY {
            return self.files_key.as_ref();
        }
        self.volumes.get(&volume)?.0.get(&version)
    }

    fn wrap(&self, binding: KeyBinding, key: &FileKey) -> Result<WrappedKey> {
        let version = self.current(binding.volume);
        let kek = self.kek(binding.volume, version);
        kek.ok_or(CryptoError::NoKek(binding.volume))?
            .wrap(self.library, binding, version.0, key)
    }

    fn open(&self, binding: KeyBinding, wrapped: &WrappedKey) -> Result<FileKey> {
        let kek_version = wrapped.kek_version;
        let kek = self.kek(binding.volume, wrapped.version());
        kek.ok_or(CryptoError::KeyDoesNotOpen { kek_version })?
            .unwrap(self.library, binding, wrapped)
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
            ring.files_key.unwrap().bytes() == root.kek(KekVersion::FILES_KEY.0).bytes()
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
