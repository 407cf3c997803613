//! The keys of the key service above the KEKs (docs/internals/access.md). The master key seals one
//! key for each volume, and that one seals the versions of the volume's KEK. All of them are
//! random, so a key that is destroyed cannot be derived again.

use dfs_common::config::CipherLibrary;
use dfs_common::wire::keys::{Envelope, MasterId, PublicKey};
use dfs_common::{KekVersion, VolumeId};
use zeroize::Zeroizing;

use crate::aead::{Aead, KEY_SIZE_BYTES};
use crate::envelope::{self, Recipient};
use crate::error::{CryptoError, Result};
use crate::key::{Kek, MasterKey, RootKey, VolumeKey};

const FINGERPRINT_CONTEXT: &str = "dfs 2026-12 master key fingerprint";
const MASTER_AAD: &[u8] = b"master key";
const ROOT_AAD: &[u8] = b"root key";

type Secret = [u8; KEY_SIZE_BYTES];

impl MasterKey {
    /// `None`: it has another length.
    #[must_use]
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self::from_bytes)
    }

    /// The key itself, for the wrapper that protects it.
    #[must_use]
    pub const fn expose(&self) -> &[u8; KEY_SIZE_BYTES] {
        self.bytes()
    }

    #[must_use]
    pub fn id(&self, generation: u64) -> MasterId {
        let hash = blake3::derive_key(FINGERPRINT_CONTEXT, self.bytes());
        MasterId {
            generation,
            fingerprint: std::array::from_fn(|at| hash[at]),
        }
    }

    pub fn seal_to(&self, to: PublicKey) -> Result<Envelope> {
        envelope::seal(to, MASTER_AAD, self.bytes())
    }

    /// # Errors
    /// `EnvelopeDoesNotOpen`, also if it contains another key than `id`.
    pub fn receive(recipient: &Recipient, id: MasterId, envelope: &Envelope) -> Result<Self> {
        let key = Self::from_slice(&recipient.open(MASTER_AAD, envelope)?);
        key.filter(|key| key.id(id.generation) == id)
            .ok_or(CryptoError::EnvelopeDoesNotOpen)
    }

    pub fn seal(&self, volume: VolumeId, key: &VolumeKey) -> Result<Vec<u8>> {
        seal(self.bytes(), &volume.0.to_le_bytes(), key.bytes())
    }

    pub fn open(&self, volume: VolumeId, sealed: &[u8]) -> Result<VolumeKey> {
        open(self.bytes(), &volume.0.to_le_bytes(), sealed).map(|key| VolumeKey::from_bytes(*key))
    }
}

impl RootKey {
    pub fn seal_to(&self, to: PublicKey) -> Result<Envelope> {
        envelope::seal(to, ROOT_AAD, self.bytes())
    }

    pub fn receive(recipient: &Recipient, envelope: &Envelope) -> Result<Self> {
        let key = recipient.open(ROOT_AAD, envelope)?[..].try_into();
        key.map(Self::from_bytes).map_err(|_| CryptoError::EnvelopeDoesNotOpen)
    }
}

impl VolumeKey {
    pub fn seal(&self, version: KekVersion, kek: &Kek) -> Result<Vec<u8>> {
        seal(self.bytes(), &version.0.to_le_bytes(), kek.bytes())
    }

    pub fn open(&self, version: KekVersion, sealed: &[u8]) -> Result<Kek> {
        open(self.bytes(), &version.0.to_le_bytes(), sealed).map(|key| Kek::from_bytes(*key))
    }
}

impl Kek {
    /// Wraps a master key, on a key server that has no HSM.
    pub fn seal_master(&self, master: &MasterKey) -> Result<Vec<u8>> {
        seal(self.bytes(), MASTER_AAD, master.bytes())
    }

    pub fn open_master(&self, sealed: &[u8]) -> Result<MasterKey> {
        open(self.bytes(), MASTER_AAD, sealed).map(|key| MasterKey::from_bytes(*key))
    }
}

fn seal(under: &Secret, aad: &[u8], key: &Secret) -> Result<Vec<u8>> {
    Aead::new(CipherLibrary::default(), under)?.seal_key(aad, key)
}

fn open(under: &Secret, aad: &[u8], sealed: &[u8]) -> Result<Zeroizing<Secret>> {
    let mut key = Zeroizing::new([0; KEY_SIZE_BYTES]);
    let opened = Aead::new(CipherLibrary::default(), under)?.open_key(aad, sealed, &mut key);
    opened.map(|()| key).map_err(|_| CryptoError::RecordDoesNotOpen)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_key_opens_only_in_its_place() {
        let (master, key) = (MasterKey::generate().unwrap(), VolumeKey::generate().unwrap());
        let sealed = master.seal(VolumeId(1), &key).unwrap();
        assert_eq!(master.open(VolumeId(1), &sealed).unwrap().bytes(), key.bytes());
        assert!(master.open(VolumeId(2), &sealed).is_err());
        assert!(master.open(VolumeId(1), &sealed[1..]).is_err());
        assert!(MasterKey::generate().unwrap().open(VolumeId(1), &sealed).is_err());
        let sealed = key.seal(KekVersion(2), &Kek::generate().unwrap()).unwrap();
        assert!(key.open(KekVersion(2), &sealed).is_ok() && key.open(KekVersion(3), &sealed).is_err());
    }

    #[test]
    fn a_master_key_is_checked_against_its_id() {
        let (master, other) = (MasterKey::generate().unwrap(), MasterKey::generate().unwrap());
        let recipient = Recipient::generate().unwrap();
        let envelope = master.seal_to(recipient.public_key()).unwrap();
        assert!(MasterKey::receive(&recipient, master.id(3), &envelope).is_ok());
        assert!(MasterKey::receive(&recipient, other.id(3), &envelope).is_err());
    }
}
