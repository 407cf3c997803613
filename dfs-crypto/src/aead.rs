//! AES-256-GCM from either of two libraries. What one has sealed, the other opens.

use aes_gcm::aead::AeadInOut;
use aes_gcm::{Aes256Gcm, KeyInit};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use dfs_common::config::CipherLibrary;
use zeroize::Zeroizing;

use crate::error::{CryptoError, Result, random};

pub(crate) const KEY_SIZE_BYTES: usize = 32;
pub(crate) const NONCE_SIZE_BYTES: usize = 12;
pub(crate) const TAG_SIZE_BYTES: usize = 16;

/// The data, its tag or its associated data is not what was sealed.
pub(crate) struct DoesNotOpen;

/// One key, ready to seal and open.
pub(crate) enum Aead {
    AwsLc(LessSafeKey),
    AesGcm(Box<Aes256Gcm>),
}

impl Aead {
    pub(crate) fn new(library: CipherLibrary, key: &[u8; KEY_SIZE_BYTES]) -> Result<Self> {
        Ok(match library {
            CipherLibrary::AwsLc => {
                let key = UnboundKey::new(&AES_256_GCM, key).map_err(|_| CryptoError::Seal)?;
                Self::AwsLc(LessSafeKey::new(key))
            }
            CipherLibrary::AesGcm => Self::AesGcm(Box::new(Aes256Gcm::new(key.into()))),
        })
    }

    /// Encrypts `data` in place and returns its tag. Each nonce may be used only once.
    pub(crate) fn seal(
        &self,
        nonce: [u8; NONCE_SIZE_BYTES],
        aad: &[u8],
        data: &mut [u8],
    ) -> Result<[u8; TAG_SIZE_BYTES]> {
        match self {
            Self::AwsLc(key) => key
                .seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(aad), data)
                .ok()
                .and_then(|tag| tag.as_ref().try_into().ok()),
            Self::AesGcm(key) => key
                .encrypt_inout_detached(&nonce.into(), aad, data.into())
                .ok()
                .map(Into::into),
        }
        .ok_or(CryptoError::Seal)
    }

    /// Decrypts `sealed` into `plain`, which must be as long. If it does not open, `plain` contains
    /// nothing useful.
    pub(crate) fn open(
        &self,
        nonce: &[u8],
        aad: &[u8],
        sealed: &[u8],
        tag: &[u8],
        plain: &mut [u8],
    ) -> std::result::Result<(), DoesNotOpen> {
        let nonce: [u8; NONCE_SIZE_BYTES] = nonce.try_into().map_err(|_| DoesNotOpen)?;
        match self {
            Self::AwsLc(key) => key
                .open_separate_gather(Nonce::assume_unique_for_key(nonce), Aad::from(aad), sealed, tag, plain)
                .map_err(|_| DoesNotOpen),
            Self::AesGcm(key) => {
                let tag: [u8; TAG_SIZE_BYTES] = tag.try_into().map_err(|_| DoesNotOpen)?;
                if sealed.len() != plain.len() {
                    return Err(DoesNotOpen);
                }
                plain.copy_from_slice(sealed);
                key.decrypt_inout_detached(&nonce.into(), aad, plain.into(), &tag.into())
                    .map_err(|_| DoesNotOpen)
            }
        }
    }

    /// If it does not open, `data` contains nothing useful.
    pub(crate) fn open_in_place(
        &self,
        nonce: &[u8],
        aad: &[u8],
        tag: &[u8],
        data: &mut [u8],
    ) -> std::result::Result<(), DoesNotOpen> {
        let nonce: [u8; NONCE_SIZE_BYTES] = nonce.try_into().map_err(|_| DoesNotOpen)?;
        let tag: [u8; TAG_SIZE_BYTES] = tag.try_into().map_err(|_| DoesNotOpen)?;
        let has_opened = match self {
            Self::AwsLc(key) => key
                .open_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(aad), &tag, data)
                .is_ok(),
            Self::AesGcm(key) => key
                .decrypt_inout_detached(&nonce.into(), aad, data.into(), &tag.into())
                .is_ok(),
        };
        has_opened.then_some(()).ok_or(DoesNotOpen)
    }

    /// Returns a random nonce, the encrypted key and the tag.
    pub(crate) fn seal_key(&self, aad: &[u8], key: &[u8; KEY_SIZE_BYTES]) -> Result<Vec<u8>> {
        let mut nonce = [0; NONCE_SIZE_BYTES];
        random(&mut nonce)?;
        let mut body = Zeroizing::new(*key);
        let tag = self.seal(nonce, aad, &mut body[..])?;
        Ok([&nonce[..], &body[..], &tag].concat())
    }

    pub(crate) fn open_key(
        &self,
        aad: &[u8],
        sealed: &[u8],
        key: &mut [u8; KEY_SIZE_BYTES],
    ) -> Result<(), DoesNotOpen> {
        if sealed.len() != NONCE_SIZE_BYTES + KEY_SIZE_BYTES + TAG_SIZE_BYTES {
            return Err(DoesNotOpen);
        }
        let (nonce, rest) = sealed.split_at(NONCE_SIZE_BYTES);
        let (body, tag) = rest.split_at(KEY_SIZE_BYTES);
        self.open(nonce, aad, body, tag, key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn both_libraries_seal_to_the_same_bytes(
            key: [u8; 32],
            nonce: [u8; 12],
            aad in proptest::collection::vec(any::<u8>(), 0..50),
            plain in proptest::collection::vec(any::<u8>(), 0..5_000),
        ) {
            let sealed = CipherLibrary::ALL.map(|library| {
                let mut data = plain.clone();
                let tag = Aead::new(library, &key).unwrap().seal(nonce, &aad, &mut data).unwrap();
                (data, tag)
            });
            prop_assert_eq!(&sealed[0], &sealed[1]);
            let (data, mut tag) = sealed[0].clone();
            for library in CipherLibrary::ALL {
                let aead = Aead::new(library, &key).unwrap();
                let mut opened = vec![0; plain.len()];
                prop_assert!(aead.open(&nonce, &aad, &data, &tag, &mut opened).is_ok());
                prop_assert_eq!(&opened, &plain);
                tag[3] ^= 1;
                prop_assert!(aead.open(&nonce, &aad, &data, &tag, &mut opened).is_err());
                tag[3] ^= 1;
                prop_assert!(aead.open(&nonce[1..], &aad, &data, &tag, &mut opened).is_err());
            }
        }
    }
}
