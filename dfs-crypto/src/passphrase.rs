//! Hashes of passphrases: Argon2id with 19 MiB and two passes, as OWASP recommends.

use argon2::{Algorithm, Argon2, Params, Version};
use serde::{Deserialize, Serialize};

use crate::error::{CryptoError, Result, random};

const MEMORY_KIB: u32 = 19 << 10;
const PASSES: u32 = 2;

/// The default matches no passphrase, and takes as long to check as any other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassphraseHash {
    salt: [u8; 16],
    hash: [u8; 32],
}

impl PassphraseHash {
    /// Slow by design, as is [`Self::matches`]: call both on a thread that may block.
    pub fn new(passphrase: &str) -> Result<Self> {
        let mut salt = [0; 16];
        random(&mut salt)?;
        let hash = hash(passphrase, &salt)?;
        Ok(Self { salt, hash })
    }

    pub fn matches(&self, passphrase: &str) -> Result<bool> {
        let found = hash(passphrase, &self.salt)?;
        Ok(aws_lc_rs::constant_time::verify_slices_are_equal(&found, &self.hash).is_ok())
    }
}

fn hash(passphrase: &str, salt: &[u8; 16]) -> Result<[u8; 32]> {
    let mut hash = [0; 32];
    Params::new(MEMORY_KIB, PASSES, 1, None)
        .map(|params| Argon2::new(Algorithm::Argon2id, Version::V0x13, params))
        .and_then(|argon2| argon2.hash_password_into(passphrase.as_bytes(), salt, &mut hash))
        .map_err(CryptoError::Passphrase)?;
    Ok(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_passphrase_matches_and_no_two_hashes_are_equal() {
        let hash = PassphraseHash::new("correct horse").unwrap();
        assert!(hash.matches("correct horse").unwrap() && !hash.matches("correct horse ").unwrap());
        assert_ne!(hash, PassphraseHash::new("correct horse").unwrap());
        assert!(!PassphraseHash::default().matches("").unwrap());
    }
}
