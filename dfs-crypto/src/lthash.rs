//! A hash of a set of rows that can be updated row by row: LtHash16 (Lewi, Kim, Maykov and Weis,
//! "Securing Update Propagation with Homomorphic Hashing", 2019).
//!
//! Each row becomes 1,024 pseudorandom numbers of 16 bits, and the hash is their sum, lane by lane.
//! Two sets with the same sum would solve a lattice problem (SIS). No secret is involved, so that
//! also holds against a server that has all keys. A row must not be added twice.
//!
//! The numbers are the AES-256-CTR key stream of the row's blake3 hash. blake3's own extended
//! output is several times slower without AVX-512 (docs/internals/metadata.md).

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};

use crate::error::{CryptoError, Result};

const SIZE_BYTES: usize = 2_048;

/// Separates the hashes of rows from every other use of blake3. It is no secret.
const DOMAIN: &[u8; 32] = b"dfs 2026-12 LtHash16 of one row.";

/// The sum of a set of rows. The difference of two sums confirms a guess of what has changed, so a
/// sum is as confidential as its rows.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("LtHash(..)")]
pub struct LtHash([u8; SIZE_BYTES]);

impl LtHash {
    pub const EMPTY: Self = Self([0; SIZE_BYTES]);

    /// `None` if the length is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.combine(key, value, u16::wrapping_add)
    }

    pub fn remove(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.combine(key, value, u16::wrapping_sub)
    }

    /// The short form, for comparisons.
    pub fn digest(&self) -> blake3::Hash {
        blake3::hash(&self.0)
    }

    fn combine(&mut self, key: &[u8], value: &[u8], operation: impl Fn(u16, u16) -> u16) -> Result<()> {
        let mut hasher = blake3::Hasher::new_keyed(DOMAIN);
        hasher
            .update(&(key.len() as u64).to_le_bytes())
            .update(key)
            .update(value);
        let mut row = [0; SIZE_BYTES];
        UnboundCipherKey::new(&AES_256, hasher.finalize().as_bytes())
            .and_then(EncryptingKey::ctr)
            .and_then(|cipher| cipher.less_safe_encrypt(&mut row, EncryptionContext::Iv128([0; 16].into())))
            .map_err(|_| CryptoError::Seal)?;
        for (sum, lane) in self.0.as_chunks_mut().0.iter_mut().zip(row.as_chunks().0) {
            *sum = operation(u16::from_le_bytes(*sum), u16::from_le_bytes(*lane)).to_le_bytes();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use aes_gcm::aes::Aes256;
    use aes_gcm::aes::cipher::{BlockCipherEncrypt, KeyInit};

    use super::*;

    fn of(rows: &[(&str, &str)]) -> LtHash {
        let mut hash = LtHash::EMPTY;
        for (key, value) in rows {
            hash.add(key.as_bytes(), value.as_bytes()).unwrap();
        }
        hash
    }

    #[test]
    fn only_the_set_of_rows_counts() {
        let mut hash = of(&[("a", "1"), ("b", "2"), ("c", "3")]);
        hash.remove(b"b", b"2").unwrap();
        assert_eq!(hash, of(&[("c", "3"), ("a", "1")]));
        assert_ne!(hash, of(&[("a", "3"), ("c", "1")]));
        assert_ne!(of(&[("ab", "c")]), of(&[("a", "bc")]));
        assert_ne!(of(&[("", "")]), LtHash::EMPTY);
        assert_eq!(LtHash::from_bytes(&hash.as_bytes()[1..]), None);
        assert_eq!(LtHash::from_bytes(hash.as_bytes()), Some(hash));
    }

    /// Follows docs/internals/formats.md, with another implementation of AES.
    #[test]
    fn the_sum_has_its_documented_form() {
        let lanes = |row: &[u8]| -> Vec<u16> {
            let seed = blake3::keyed_hash(b"dfs 2026-12 LtHash16 of one row.", row);
            let cipher = Aes256::new(seed.as_bytes().into());
            let mut stream = Vec::new();
            for counter in 0..128_u128 {
                let mut block = counter.to_be_bytes().into();
                cipher.encrypt_block(&mut block);
                stream.extend_from_slice(&block);
            }
            stream.as_chunks().0.iter().copied().map(u16::from_le_bytes).collect()
        };
        let both = lanes(b"\x01\0\0\0\0\0\0\0a1")
            .into_iter()
            .zip(lanes(b"\x02\0\0\0\0\0\0\0bc2"));
        let sum: Vec<u8> = both
            .flat_map(|(one, other)| one.wrapping_add(other).to_le_bytes())
            .collect();
        assert_eq!(of(&[("a", "1"), ("bc", "2")]).digest(), blake3::hash(&sum));
    }
}
