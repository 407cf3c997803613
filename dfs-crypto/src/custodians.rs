//! The custodians' key in three shares, of which any two restore it (Shamir, "How to share a
//! secret", 1979).
//!
//! Each byte of the secret is the value at 0 of a random line over GF(2^8), and share `i` has the
//! value at `i`. The slope may be 0: excluding it would reveal something about the secret.

use std::path::Path;

use dfs_common::wire::keys::PublicKey;
use zeroize::Zeroizing;

use crate::aead::KEY_SIZE_BYTES;
use crate::envelope::Recipient;
use crate::error::{CryptoError, Result, random};
use crate::file;

const MAGIC: &str = "dfs-custodian-share-1";

/// One custodian's share.
#[derive(derive_more::Debug)]
#[debug("Share({number})")]
pub struct Share {
    /// 1, 2 or 3.
    number: u8,
    /// Of the whole key, so that a wrong result is noticed.
    public: PublicKey,
    value: Zeroizing<[u8; KEY_SIZE_BYTES]>,
}

impl Share {
    pub fn load(path: &Path) -> Result<Self> {
        let text = file::read_secret(path)?;
        Self::parse(text.as_bytes()).ok_or_else(|| CryptoError::bad_file(path, "not a custodian's share"))
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let mut words = std::str::from_utf8(text).ok()?.split_ascii_whitespace();
        words.next().filter(|&magic| magic == MAGIC)?;
        let mut share = Self {
            number: words.next()?.parse().ok().filter(|number| (1..=3).contains(number))?,
            public: PublicKey([0; 32]),
            value: Zeroizing::default(),
        };
        hex::decode_to_slice(words.next()?, &mut share.public.0).ok()?;
        hex::decode_to_slice(words.next()?, &mut share.value[..]).ok()?;
        Some(share)
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        let head = format!("{MAGIC} {} {} ", self.number, hex::encode(self.public.0));
        let mut text = Zeroizing::new(vec![b'\n'; head.len() + 2 * KEY_SIZE_BYTES + 1]);
        let (start, rest) = text.split_at_mut(head.len());
        start.copy_from_slice(head.as_bytes());
        hex::encode_to_slice(&self.value[..], &mut rest[..2 * KEY_SIZE_BYTES]).map_err(|_| CryptoError::Seal)?;
        file::save_secret(path, &text)
    }
}

/// New shares of this key. They do not combine with those of another call.
pub fn split(key: &Recipient) -> Result<[Share; 3]> {
    let mut slope = Zeroizing::new([0; KEY_SIZE_BYTES]);
    random(&mut slope[..])?;
    let secret = key.secret();
    Ok([1, 2, 3].map(|number| Share {
        number,
        public: key.public_key(),
        value: Zeroizing::new(std::array::from_fn(|at| secret[at] ^ multiply(slope[at], number))),
    }))
}

/// # Errors
/// `SharesDoNotFit` unless they are two different, undamaged shares from one [`split`].
pub fn combine(a: &Share, b: &Share) -> Result<Recipient> {
    let inverse = (1..=u8::MAX).find(|&candidate| multiply(a.number ^ b.number, candidate) == 1);
    let inverse = inverse.ok_or(CryptoError::SharesDoNotFit)?;
    let secret: Zeroizing<[u8; KEY_SIZE_BYTES]> = Zeroizing::new(std::array::from_fn(|at| {
        let slope = multiply(a.value[at] ^ b.value[at], inverse);
        a.value[at] ^ multiply(slope, a.number)
    }));
    let key = Recipient::from_secret(&secret[..])?;
    if key.public_key() != a.public {
        return Err(CryptoError::SharesDoNotFit);
    }
    Ok(key)
}

/// In the field of AES, without branches or tables.
fn multiply(mut a: u8, b: u8) -> u8 {
    let mut product = 0;
    for bit in 0..8 {
        product ^= a & ((b >> bit) & 1).wrapping_neg();
        a = (a << 1) ^ (0x1b & (a >> 7).wrapping_neg());
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_shares_of_one_split_restore_the_key() {
        // FIPS 197, section 4.2.
        assert_eq!((multiply(0x57, 0x83), multiply(0x57, 0x13)), (0xc1, 0xfe));
        let key = Recipient::generate().unwrap();
        let (shares, others) = (split(&key).unwrap(), split(&key).unwrap());
        for (i, a) in shares.iter().enumerate() {
            for (j, b) in shares.iter().enumerate() {
                let restored = combine(a, b).ok().map(|key| key.secret().to_vec());
                assert_eq!(restored, (i != j).then(|| key.secret().to_vec()));
                assert!(combine(a, &others[j]).is_err());
            }
        }
    }

    /// For a given secret byte, every value of a share comes from exactly one slope.
    #[test]
    fn one_share_says_nothing() {
        for number in 1..=3 {
            let values: std::collections::BTreeSet<u8> = (0..=255).map(|slope| multiply(slope, number)).collect();
            assert_eq!(values.len(), 256);
        }
    }

    #[test]
    fn shares_are_read_as_they_are_written() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("share");
        let [first, second, _] = split(&Recipient::generate().unwrap()).unwrap();
        first.save(&path).unwrap();
        combine(&Share::load(&path).unwrap(), &second).unwrap();
        let text = std::fs::read(&path).unwrap();
        assert!((0..text.len() - 1).all(|end| Share::parse(&text[..end]).is_none()));
    }
}
