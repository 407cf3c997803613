//! Sealing, keys and identities.
//!
//! Clients alone seal blocks of file data ([`block`]). Metadata servers seal what they store
//! ([`record`]). Keys form a hierarchy ([`key`]), whose top the [`custodians`] can restore.
//! Certificates identify the members of a cluster ([`certificate`]), and their keys sign
//! ([`signature`]). Tokens let somebody act for a user ([`token`]).

mod aead;
pub mod block;
pub mod certificate;
pub mod custodians;
pub mod envelope;
pub mod error;
pub mod file;
mod hierarchy;
pub mod key;
pub mod keyring;
mod lthash;
pub mod nonce;
pub mod passphrase;
pub mod record;
pub mod signature;
pub mod term;
pub mod tls;
pub mod token;
#[cfg(test)]
mod vectors;

pub use block::BlockCipher;
pub use certificate::{CertificateAuthority, Credentials, PeerIdentity, identity_of};
pub use envelope::Recipient;
pub use error::{CryptoError, Result};
pub use key::{FileKey, Kek, KeyBinding, MasterKey, MetaKey, RootKey, VolumeKey};
pub use keyring::{Keks, Keyring};
pub use lthash::LtHash;
pub use nonce::NonceSource;
pub use record::{NameHasher, RecordRun, RecordSealer};
pub use signature::{Signer, Verifier};
