//! Values that several messages of the key service contain.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// An X25519 key, to which an [`Envelope`] is sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicKey(pub [u8; 32]);

/// Keys that only the owner of one [`PublicKey`] can open (HPKE, RFC 9180).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    pub encapsulated: Vec<u8>,
    pub ciphertext: Vec<u8>,
}

/// What protects the master key on one key server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema, Display)]
#[serde(rename_all = "lowercase")]
pub enum WrapperKind {
    #[display("file")]
    File,
    #[display("pkcs11")]
    Pkcs11,
    #[display("openbao")]
    OpenBao,
}

/// An entry of a group's log. A log that ends at a later one has it too, if it was committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogMark {
    pub term: u64,
    pub index: u64,
}

impl LogMark {
    /// No log reaches it.
    pub const UNKNOWN: Self = Self {
        term: u64::MAX,
        index: u64::MAX,
    };
}

/// The Ed25519 key that a certificate is wanted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberKey(pub [u8; 32]);

/// A text that no log may show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[serde(transparent)]
#[debug("Confidential(..)")]
pub struct Confidential(pub String);
