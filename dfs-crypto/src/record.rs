//! Seals what metadata servers store: rows, log records and snapshots. Also has the keyed hash that
//! replaces names in row keys.

use dfs_common::InodeId;
use dfs_common::config::CipherLibrary;
use zeroize::{Zeroize, ZeroizeOnDrop};

use crate::aead::{Aead, NONCE_SIZE_BYTES, TAG_SIZE_BYTES};
use crate::error::{CryptoError, Result};
use crate::nonce::NonceSource;

/// Size of the nonce and tag that sealing adds to a record.
pub const RECORD_OVERHEAD_BYTES: usize = NONCE_SIZE_BYTES + TAG_SIZE_BYTES;

/// AES-256-GCM over whole records: nonce 12, ciphertext, tag 16. The caller passes the record's
/// type and position as `aad`.
#[derive(derive_more::Debug)]
#[debug("RecordSealer(..)")]
pub struct RecordSealer {
    aead: Aead,
    nonces: NonceSource,
}

impl RecordSealer {
    /// Seals what a repository of backups stores, under the repository's own key.
    pub fn for_backups(key: &[u8; 32]) -> Result<Self> {
        Self::new(CipherLibrary::default(), key)
    }

    pub(crate) fn new(library: CipherLibrary, key: &[u8; 32]) -> Result<Self> {
        Ok(Self {
            aead: Aead::new(library, key)?,
            nonces: NonceSource::default(),
        })
    }

    pub fn seal(&self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>> {
        self.run(1)?.seal(aad, plain)
    }

    /// Draws the nonces of `count` records with one system call. The records and their order must
    /// be fixed already, because a clone of this machine goes on with the same nonces.
    pub fn run(&self, count: u32) -> Result<RecordRun<'_, impl Iterator<Item = [u8; NONCE_SIZE_BYTES]>>> {
        Ok(RecordRun {
            aead: &self.aead,
            nonces: self.nonces.take(count)?.iter(),
        })
    }

    /// # Errors
    /// `RecordDoesNotOpen` for another key, another `aad`, or changed bytes.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>> {
        if sealed.len() < RECORD_OVERHEAD_BYTES {
            return Err(CryptoError::RecordDoesNotOpen);
        }
        let (nonce, rest) = sealed.split_at(NONCE_SIZE_BYTES);
        let (cipher, tag) = rest.split_at(rest.len() - TAG_SIZE_BYTES);
        let mut plain = vec![0; cipher.len()];
        self.aead
            .open(nonce, aad, cipher, tag, &mut plain)
            .map_err(|_| CryptoError::RecordDoesNotOpen)?;
        Ok(plain)
    }
}

/// Seals a limited number of records; see [`RecordSealer::run`].
#[derive(derive_more::Debug)]
#[debug("RecordRun(..)")]
pub struct RecordRun<'a, N> {
    aead: &'a Aead,
    nonces: N,
}

impl<N: Iterator<Item = [u8; NONCE_SIZE_BYTES]>> RecordRun<'_, N> {
    pub fn seal(&mut self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>> {
        let nonce = self.nonces.next().ok_or(CryptoError::Seal)?;
        let mut out = Vec::with_capacity(plain.len() + RECORD_OVERHEAD_BYTES);
        out.extend_from_slice(&nonce);
        out.extend_from_slice(plain);
        let tag = self.aead.seal(nonce, aad, &mut out[NONCE_SIZE_BYTES..])?;
        out.extend_from_slice(&tag);
        Ok(out)
    }
}

/// Keyed blake3 over (parent, name). Row keys contain this hash instead of the name.
#[derive(Clone, Zeroize, ZeroizeOnDrop, derive_more::Debug)]
#[debug("NameHasher(..)")]
pub struct NameHasher {
    key: [u8; 32],
}

impl NameHasher {
    #[must_use]
    pub const fn new(key: [u8; 32]) -> Self {
        Self { key }
    }

    /// A 16-byte hash of directory and name. Equal names in two directories have different hashes.
    #[must_use]
    pub fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        // In one piece: a `Hasher` has 2 KiB, which take longer to fill and wipe than the hash.
        let whole = blake3::keyed_hash(&self.key, &[&parent.0.to_le_bytes(), name].concat());
        std::array::from_fn(|at| whole.as_bytes()[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_uses_each_nonce_once_and_ends_with_its_count() {
        let sealer = RecordSealer::for_backups(&[7; 32]).unwrap();
        let mut run = sealer.run(3).unwrap();
        let sealed = [(); 3].map(|()| run.seal(b"key", b"value").unwrap());
        let nonces: std::collections::BTreeSet<_> = sealed.iter().map(|it| &it[..NONCE_SIZE_BYTES]).collect();
        assert_eq!(nonces.len(), 3);
        assert!(sealed.iter().all(|it| sealer.open(b"key", it).unwrap() == b"value"));
        assert!(run.seal(b"key", b"value").is_err());
    }

    #[test]
    fn records_open_only_in_their_place() {
        for (library, other) in [
            (CipherLibrary::AwsLc, CipherLibrary::AesGcm),
            (CipherLibrary::AesGcm, CipherLibrary::AwsLc),
        ] {
            let sealer = RecordSealer::new(library, &[1; 32]).unwrap();
            let sealed = sealer.seal(b"row 7", b"secret").unwrap();
            assert_eq!(sealed.len(), 6 + RECORD_OVERHEAD_BYTES);
            let opener = RecordSealer::new(other, &[1; 32]).unwrap();
            assert_eq!(opener.open(b"row 7", &sealed).unwrap(), b"secret");
            assert!(opener.open(b"row 8", &sealed).is_err());
            let stranger = RecordSealer::new(other, &[2; 32]).unwrap();
            assert!(stranger.open(b"row 7", &sealed).is_err());
            assert!(opener.open(b"row 7", &sealed[..20]).is_err());
            assert_ne!(
                sealed,
                sealer.seal(b"row 7", b"secret").unwrap(),
                "a nonce is used once"
            );
        }
    }

    #[test]
    fn name_hashes_are_those_of_stored_rows() {
        for length in [1, 56, 57, 255] {
            let (name, mut stored) = (vec![b'n'; length], [0; 16]);
            let mut hasher = blake3::Hasher::new_keyed(&[1; 32]);
            hasher.update(&[7, 0, 0, 0, 0, 0, 0, 0]).update(&name);
            hasher.finalize_xof().fill(&mut stored);
            assert_eq!(NameHasher::new([1; 32]).hash(InodeId(7), &name), stored);
        }
    }

    #[test]
    fn name_hashes_depend_on_key_directory_and_name() {
        let hasher = NameHasher::new([1; 32]);
        let hash = hasher.hash(InodeId(1), b"a");
        assert_eq!(hash, hasher.hash(InodeId(1), b"a"));
        assert_ne!(hash, hasher.hash(InodeId(2), b"a"));
        assert_ne!(hash, hasher.hash(InodeId(1), b"b"));
        assert_ne!(hash, NameHasher::new([2; 32]).hash(InodeId(1), b"a"));
    }
}
