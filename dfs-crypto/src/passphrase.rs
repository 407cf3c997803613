//! Hashes of passphrases: Argon2id with 19 MiB and two passes, as OWASP recommends.
//!
//! Keyboards compose the same letters in different ways, so passphrases are normalised (NFKC).

use argon2::{Algorithm, Argon2, Params, Version};
use serde::{Deserialize, Serialize};

use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use crate::envelope::Recipient;
use crate::error::{CryptoError, Result, random};

const MEMORY_KIB: u32 = 19 << 10;
const PASSES: u32 = 2;
/// For a file, which an attacker can try as often as he likes (RFC 9106, section 4).
const FILE_COST: (u32, u32) = (64 << 10, 3);

/// How many characters a new passphrase may have.
pub const PASSPHRASE_CHARS: std::ops::RangeInclusive<usize> = 10..=1_024;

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
        let hash = hash(&normalised(passphrase), &salt, (MEMORY_KIB, PASSES))?;
        Ok(Self { salt, hash })
    }

    /// Release 76cfdf84 hashed passphrases as they were typed, so those forms count too.
    pub fn matches(&self, passphrase: &str) -> Result<bool> {
        let forms = [
            normalised(passphrase),
            Zeroizing::new(passphrase.to_owned()),
            Zeroizing::new(passphrase.nfc().collect()),
            Zeroizing::new(passphrase.nfd().collect()),
        ];
        for (at, form) in forms.iter().enumerate() {
            if forms[..at].contains(form) {
                continue;
            }
            let found = hash(form, &self.salt, (MEMORY_KIB, PASSES))?;
            if aws_lc_rs::constant_time::verify_slices_are_equal(&found, &self.hash).is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The key that opens what is sealed for this passphrase. Slow by design.
pub fn recipient(passphrase: &str, salt: &[u8; 16]) -> Result<Recipient> {
    Recipient::from_secret(&Zeroizing::new(hash(&normalised(passphrase), salt, FILE_COST)?)[..])
}

fn normalised(passphrase: &str) -> Zeroizing<String> {
    Zeroizing::new(passphrase.trim_start_matches('\u{feff}').nfkc().collect())
}

fn hash(passphrase: &str, salt: &[u8; 16], (memory_kib, passes): (u32, u32)) -> Result<[u8; 32]> {
    let mut hash = [0; 32];
    Params::new(memory_kib, passes, 1, None)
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

    #[test]
    fn every_way_to_compose_a_letter_matches_new_and_stored_hashes() {
        let (composed, decomposed) = ("caf\u{e9} au lait", "cafe\u{301} au lait");
        let stored = |typed| PassphraseHash {
            salt: [1; 16],
            hash: hash(typed, &[1; 16], (MEMORY_KIB, PASSES)).unwrap(),
        };
        for known in [PassphraseHash::new(decomposed).unwrap(), stored(decomposed)] {
            assert!(known.matches(composed).unwrap() && known.matches(decomposed).unwrap());
            assert!(!known.matches("cafe au lait").unwrap());
        }
        assert!(stored("\u{fb01}ne print").matches("\u{fb01}ne print").unwrap());
    }
}
