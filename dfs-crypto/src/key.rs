//! The keys. A key-encryption key (KEK) wraps the data keys of files. With a key service, each
//! volume has random KEKs of its own. Without one, a single KEK is derived from the root key. The
//! metadata servers' own key is always derived from the root key.
//!
//! Only the machine that issues certificates needs the root key. Clients get a
//! [`Keyring`](crate::Keyring), and metadata servers a [`MetaKey`]. Neither can be derived from the
//! other, because blake3's key derivation is one-way and separates keys by context.

use std::path::Path;

use dfs_common::config::CipherLibrary;
use dfs_common::wire::namespace::WrappedKey;
use dfs_common::{ClusterId, DataId, VolumeId};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::aead::{Aead, KEY_SIZE_BYTES};
use crate::error::{CryptoError, Result, random};
use crate::file;
use crate::record::{NameHasher, RecordSealer};

const KEK_CONTEXT: &str = "dfs 2026-11 kek";
const META_CONTEXT: &str = "dfs 2026-11 metadata servers";
const RECORD_CONTEXT: &str = "dfs 2026-11 metadata records";
const BASE_CONTEXT: &str = "dfs 2026-12 bases of clones";
const NAME_CONTEXT: &str = "dfs 2026-11 name hash";

macro_rules! secret {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Zeroize, ZeroizeOnDrop)]
        pub struct $name([u8; KEY_SIZE_BYTES]);

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }

        impl $name {
            #[must_use]
            pub const fn from_bytes(bytes: [u8; KEY_SIZE_BYTES]) -> Self {
                Self(bytes)
            }

            pub(crate) const fn bytes(&self) -> &[u8; KEY_SIZE_BYTES] {
                &self.0
            }

            /// A new key, from the operating system's randomness.
            pub fn generate() -> Result<Self> {
                fresh_secret().map(Self)
            }
        }
    };
}

secret! {
    /// Root of a cluster's keys. It stays with the certificate authority.
    RootKey
}
secret! {
    /// Key-encryption key of one version.
    Kek
}
secret! {
    /// Seals the keys of all volumes. Only key servers have it.
    MasterKey
}
secret! {
    /// Seals the versions of one volume's KEK. Only key servers have it.
    VolumeKey
}
secret! {
    /// Data key of one file.
    FileKey
}
secret! {
    /// Key with which metadata servers seal their own state.
    MetaKey
}

/// Key material for servers that share it among themselves.
pub fn fresh_secret() -> Result<[u8; KEY_SIZE_BYTES]> {
    let mut secret = [0; KEY_SIZE_BYTES];
    random(&mut secret)?;
    Ok(secret)
}

impl RootKey {
    pub fn load(path: &Path) -> Result<Self> {
        load_hex(path).map(Self)
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        save_hex(path, self.bytes())
    }

    #[must_use]
    pub fn kek(&self, version: u32) -> Kek {
        let mut material = Zeroizing::new([0; KEY_SIZE_BYTES + 4]);
        material[..KEY_SIZE_BYTES].copy_from_slice(&self.0);
        material[KEY_SIZE_BYTES..].copy_from_slice(&version.to_le_bytes());
        Kek(blake3::derive_key(KEK_CONTEXT, &material[..]))
    }

    #[must_use]
    pub fn meta_key(&self) -> MetaKey {
        MetaKey(blake3::derive_key(META_CONTEXT, &self.0))
    }
}

/// What a wrapped key is bound to: it opens with nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyBinding {
    pub cluster: ClusterId,
    pub volume: VolumeId,
    pub data: DataId,
}

impl Kek {
    pub fn load(path: &Path) -> Result<Self> {
        load_hex(path).map(Self)
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        save_hex(path, self.bytes())
    }

    pub(crate) fn wrap(
        &self,
        library: CipherLibrary,
        binding: KeyBinding,
        kek_version: u32,
        key: &FileKey,
    ) -> Result<WrappedKey> {
        let bytes = Aead::new(library, &self.0)?.seal_key(&wrap_aad(binding, kek_version), &key.0)?;
        Ok(WrappedKey { kek_version, bytes })
    }

    /// # Errors
    /// `KeyDoesNotOpen` when the key was wrapped with another root key, key version or binding, or
    /// was changed.
    pub(crate) fn unwrap(&self, library: CipherLibrary, binding: KeyBinding, wrapped: &WrappedKey) -> Result<FileKey> {
        let (kek_version, mut key) = (wrapped.kek_version, FileKey([0; KEY_SIZE_BYTES]));
        let opened = Aead::new(library, &self.0)?.open_key(&wrap_aad(binding, kek_version), &wrapped.bytes, &mut key.0);
        opened.map_err(|_| CryptoError::KeyDoesNotOpen { kek_version })?;
        Ok(key)
    }
}

fn wrap_aad(binding: KeyBinding, kek_version: u32) -> [u8; 40] {
    let mut aad = [0; 40];
    aad[..16].copy_from_slice(&binding.cluster.0);
    aad[16..20].copy_from_slice(&kek_version.to_le_bytes());
    aad[20..24].copy_from_slice(&binding.volume.0.to_le_bytes());
    aad[24..].copy_from_slice(&binding.data.to_bytes());
    aad
}

impl FileKey {
    /// Wraps the key of the base that this file shows.
    pub(crate) fn base_kek(&self) -> Kek {
        Kek(blake3::derive_key(BASE_CONTEXT, &self.0))
    }
}

impl MetaKey {
    pub fn load(path: &Path) -> Result<Self> {
        load_hex(path).map(Self)
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        save_hex(path, self.bytes())
    }

    /// Seals rows, log records and snapshots.
    pub fn sealer(&self, library: CipherLibrary) -> Result<RecordSealer> {
        RecordSealer::new(library, &Zeroizing::new(blake3::derive_key(RECORD_CONTEXT, &self.0)))
    }

    /// What servers in Byzantine mode derive the secrets of commands from, so that all get the
    /// same.
    #[must_use]
    pub fn seed(&self) -> Zeroizing<[u8; 32]> {
        blake3::derive_key("dfs 2026-12 secrets of commands", &self.0).into()
    }

    /// Hashes names for row keys.
    #[must_use]
    pub fn name_hasher(&self) -> NameHasher {
        NameHasher::new(blake3::derive_key(NAME_CONTEXT, &self.0))
    }
}

fn load_hex(path: &Path) -> Result<[u8; KEY_SIZE_BYTES]> {
    let text = file::read_secret(path)?;
    let mut key = [0; KEY_SIZE_BYTES];
    hex::decode_to_slice(text.trim_ascii(), &mut key)
        .map_err(|_| CryptoError::bad_file(path, "not a key of 64 hex digits"))?;
    Ok(key)
}

fn save_hex(path: &Path, key: &[u8; KEY_SIZE_BYTES]) -> Result<()> {
    // A string that grows would leave copies of the key in freed memory.
    let mut text = Zeroizing::new([b'\n'; 2 * KEY_SIZE_BYTES + 1]);
    let encoded = hex::encode_to_slice(key, &mut text[..2 * KEY_SIZE_BYTES]);
    debug_assert!(encoded.is_ok(), "a byte has two digits");
    file::save_secret(path, &text[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_key_opens_only_where_it_was_wrapped() {
        let binding = KeyBinding {
            cluster: ClusterId([3; 16]),
            volume: VolumeId(2),
            data: DataId::numbered(7),
        };
        assert_eq!(
            hex::encode(&wrap_aad(binding, 1)[15..]),
            "03010000000200000000000000000000000700000000000000"
        );
        let changes: [fn(&mut KeyBinding); 4] = [
            |it| it.cluster.0[0] += 1,
            |it| it.volume.0 += 1,
            |it| it.data.origin.0 += 1,
            |it| it.data.number += 1,
        ];
        let root = RootKey::from_bytes([1; 32]);
        let key = FileKey::from_bytes([2; 32]);
        for (library, other) in [
            (CipherLibrary::AwsLc, CipherLibrary::AesGcm),
            (CipherLibrary::AesGcm, CipherLibrary::AwsLc),
        ] {
            let wrapped = root.kek(1).wrap(library, binding, 1, &key).unwrap();
            let opens =
                |root: &RootKey, version, binding, wrapped| root.kek(version).unwrap(other, binding, wrapped).ok();
            assert_eq!(opens(&root, 1, binding, &wrapped).unwrap().0, key.0);
            assert!(opens(&root, 2, binding, &wrapped).is_none());
            for change in changes {
                let mut changed = binding;
                change(&mut changed);
                assert!(opens(&root, 1, changed, &wrapped).is_none(), "{changed:?}");
            }
            assert!(opens(&RootKey::from_bytes([9; 32]), 1, binding, &wrapped).is_none());
            let mut short = wrapped.clone();
            short.bytes.pop();
            assert!(opens(&root, 1, binding, &short).is_none());
        }
    }

    #[test]
    fn keys_survive_their_files_and_do_not_print() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("root.key");
        let root = RootKey::generate().unwrap();
        root.save(&path).unwrap();
        assert_eq!(RootKey::load(&path).unwrap().0, root.0);
        assert_eq!(format!("{root:?}"), "RootKey(..)");
        std::fs::write(&path, "zz").unwrap();
        assert!(RootKey::load(&path).unwrap_err().to_string().contains("root.key"));
    }
}
