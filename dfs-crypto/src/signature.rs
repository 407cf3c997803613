//! Signatures with the keys of certificates (Ed25519). Metadata servers sign votes and checkpoints
//! of the audit trail, and clients their writes. What TLS signs begins with 64 spaces, so none of
//! these can be taken for that.

use std::sync::Arc;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};
use dfs_common::Cause;
use dfs_common::wire::warrant::{Deed, Signature, Warrant};
use rustls::pki_types::CertificateDer;

use crate::certificate::{Credentials, PeerIdentity, identity_of, parse};
use crate::error::{CryptoError, Result};

/// Signs with the key of a member's certificate.
#[derive(derive_more::Debug)]
#[debug("Signer(..)")]
pub struct Signer {
    key: Ed25519KeyPair,
    certificate: CertificateDer<'static>,
}

impl Signer {
    pub fn new(credentials: &Credentials) -> Result<Self> {
        let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(credentials.key()?.secret_der())
            .map_err(|error| CryptoError::BadCertificate(Cause::context("its key does not sign", error)))?;
        Ok(Self {
            key,
            certificate: credentials.certificate()?,
        })
    }

    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.key.sign(message).as_ref().to_vec()
    }

    /// Asks the members of a chain for this.
    #[must_use]
    pub fn warrant(&self, deed: Deed) -> Arc<Warrant> {
        let signature = Signature {
            certificate: self.certificate.to_vec(),
            bytes: self.sign(&deed.0),
        };
        Arc::new(Warrant {
            range: None,
            signatures: vec![signature],
        })
    }

    /// In DER. It contains the key that verifies the signatures.
    #[must_use]
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }
}

/// The key in a member's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verifier {
    pub identity: PeerIdentity,
    pub public_key: Vec<u8>,
}

impl Verifier {
    /// # Errors
    /// `BadCertificate` unless this authority has issued the certificate, which may have expired
    /// since. Both are in DER.
    pub fn new(authority: &[u8], certificate: &[u8]) -> Result<Self> {
        let certificate = CertificateDer::from(certificate);
        crate::tls::verify_issued(authority, &certificate)?;
        let parsed = parse(&certificate)?;
        Ok(Self {
            identity: identity_of(&certificate)?,
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
        })
    }

    #[must_use]
    pub fn accepts(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.public_key)
            .verify(message, signature)
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ClusterId, NodeName, Role};

    use super::*;
    use crate::CertificateAuthority;

    #[test]
    fn a_signature_counts_for_its_text_and_signer_only() {
        let ca = CertificateAuthority::generate(ClusterId([7; 16])).unwrap();
        let name = NodeName::new(Role::Meta, 2);
        let credentials = ca.issue(name).unwrap();
        let signer = Signer::new(&credentials).unwrap();
        let authority = credentials.ca().unwrap();
        let verifier = Verifier::new(&authority, signer.certificate()).unwrap();
        assert_eq!(verifier.identity.name, name);
        let signature = signer.sign(b"text");
        assert!(verifier.accepts(b"text", &signature));
        assert!(!verifier.accepts(b"test", &signature));
        let other = Signer::new(&ca.issue(name).unwrap()).unwrap();
        assert!(!verifier.accepts(b"text", &other.sign(b"text")));
        let stranger = CertificateAuthority::generate(ClusterId([7; 16])).unwrap();
        let stranger = stranger.issue(name).unwrap().ca().unwrap();
        assert!(Verifier::new(&stranger, signer.certificate()).is_err());
    }
}
