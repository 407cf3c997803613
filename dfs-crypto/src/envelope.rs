//! Seals keys to a public key: HPKE (RFC 9180) in base mode, with X25519, HKDF-SHA256 and
//! AES-256-GCM. So a key is never in a message buffer in plaintext, where nobody would erase it.

use std::path::Path;

use aws_lc_rs::agreement::{PrivateKey, X25519};
use dfs_common::wire::keys::{Envelope, PublicKey};
use dfs_common::wire::machines::KeyFile;
use rustls::crypto::aws_lc_rs::hpke::DH_KEM_X25519_HKDF_SHA256_AES_256 as SUITE;
use rustls::crypto::hpke::{EncapsulatedSecret, Hpke, HpkePrivateKey, HpkePublicKey};
use zeroize::Zeroizing;

use crate::aead::KEY_SIZE_BYTES;
use crate::error::{CryptoError, Result, random};

const INFO: &[u8] = b"dfs 2026-12 keys";

/// Opens envelopes.
#[derive(derive_more::Debug)]
#[debug("Recipient(..)")]
pub struct Recipient {
    secret: HpkePrivateKey,
    public: PublicKey,
}

impl Recipient {
    pub fn generate() -> Result<Self> {
        let mut secret = Zeroizing::new([0; KEY_SIZE_BYTES]);
        random(&mut secret[..])?;
        Self::from_secret(&secret[..])
    }

    pub(crate) fn from_secret(secret: &[u8]) -> Result<Self> {
        let key = PrivateKey::from_private_key(&X25519, secret).map_err(|_| CryptoError::Seal)?;
        let public = key.compute_public_key().map_err(|_| CryptoError::Seal)?;
        Ok(Self {
            secret: secret.to_vec().into(),
            public: PublicKey(public.as_ref().try_into().map_err(|_| CryptoError::Seal)?),
        })
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.secret.secret_bytes()
    }

    #[must_use]
    pub const fn public_key(&self) -> PublicKey {
        self.public
    }

    pub fn open(&self, aad: &[u8], envelope: &Envelope) -> Result<Zeroizing<Vec<u8>>> {
        let encapsulated = EncapsulatedSecret(envelope.encapsulated.clone());
        let plain = SUITE.open(&encapsulated, INFO, aad, &envelope.ciphertext, &self.secret);
        plain.map(Zeroizing::new).map_err(|_| CryptoError::EnvelopeDoesNotOpen)
    }
}

pub fn seal(to: PublicKey, aad: &[u8], plain: &[u8]) -> Result<Envelope> {
    let sealed = SUITE.seal(INFO, aad, plain, &HpkePublicKey(to.0.to_vec()));
    let (encapsulated, ciphertext) = sealed.map_err(|_| CryptoError::BadPublicKey)?;
    Ok(Envelope {
        encapsulated: encapsulated.0,
        ciphertext,
    })
}

/// Seals a key file in this directory, for a machine that joins in the same role.
pub fn seal_file(to: PublicKey, directory: &Path, file: KeyFile) -> Result<Envelope> {
    let text = crate::file::read_secret(&directory.join(file.name()))?;
    seal(to, file.name().as_bytes(), text.as_bytes())
}

/// Writes what [`seal_file`] has sealed into this directory.
pub fn save_file(recipient: &Recipient, directory: &Path, file: KeyFile, sealed: &Envelope) -> Result<()> {
    let bytes = recipient.open(file.name().as_bytes(), sealed)?;
    crate::file::save_secret(&directory.join(file.name()), &bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_opens_an_envelope() {
        let (recipient, other) = (Recipient::generate().unwrap(), Recipient::generate().unwrap());
        let mut envelope = seal(recipient.public_key(), b"place", b"secret").unwrap();
        assert_eq!(&recipient.open(b"place", &envelope).unwrap()[..], b"secret");
        assert!(recipient.open(b"other place", &envelope).is_err());
        assert!(other.open(b"place", &envelope).is_err());
        envelope.encapsulated.pop();
        assert!(recipient.open(b"place", &envelope).is_err());
        assert!(
            seal(PublicKey([0; 32]), b"", b"secret").is_err(),
            "a point of low order"
        );
    }
}
