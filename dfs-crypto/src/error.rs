//! Errors with keys, seals and certificates.

use std::path::PathBuf;

use dfs_common::{BlockIndex, Cause, ChunkIndex, Error, ErrorCode};

pub type Result<T, E = CryptoError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum CryptoError {
    /// Wrong key, wrong position, or changed bytes. AES-GCM cannot distinguish them.
    #[error(
        "block {block} of chunk {chunk} cannot be decrypted: its bytes, position or key differ from when it was sealed"
    )]
    BlockDoesNotOpen { chunk: ChunkIndex, block: BlockIndex },
    #[error("a sealed record cannot be decrypted: its bytes, position or key differ from when it was sealed")]
    RecordDoesNotOpen,
    #[error("a file key wrapped by key version {kek_version} cannot be unwrapped")]
    KeyDoesNotOpen { kek_version: u32 },
    #[error("this client has no key for new files in volume {0}")]
    NoKek(dfs_common::VolumeId),
    #[error("sealed keys cannot be decrypted: they are for another recipient, or damaged")]
    EnvelopeDoesNotOpen,
    #[error("nothing can be sealed to that public key")]
    BadPublicKey,
    #[error("these shares do not restore a key: they must be two different ones that were made together")]
    SharesDoNotFit,
    #[error("the sealed bytes have {actual} B, expected {expected} B")]
    WrongLength { expected: usize, actual: usize },
    #[error("the operating system provides no randomness: {0}")]
    NoRandomness(#[source] Cause),
    #[error("{path}: {source}; check that the credentials directory of the configuration is complete and readable")]
    File { path: PathBuf, source: std::io::Error },
    #[error("{path}: {reason}")]
    BadFile {
        path: PathBuf,
        #[source]
        reason: Cause,
    },
    #[error("not a dfs certificate: {0}")]
    BadCertificate(#[source] Cause),
    #[error("certificates cannot be created: {0}")]
    Generation(#[from] rcgen::Error),
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
    #[error("a passphrase cannot be hashed: {0}")]
    Passphrase(argon2::Error),
    #[error("sealing failed")]
    Seal,
}

impl CryptoError {
    pub(crate) fn bad_file(path: impl Into<PathBuf>, reason: impl Into<Cause>) -> Self {
        let (path, reason) = (path.into(), reason.into());
        Self::BadFile { path, reason }
    }
}

impl From<CryptoError> for Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: CryptoError) -> Self {
        let code = match &error {
            CryptoError::BlockDoesNotOpen { .. }
            | CryptoError::RecordDoesNotOpen
            | CryptoError::KeyDoesNotOpen { .. }
            | CryptoError::EnvelopeDoesNotOpen
            | CryptoError::WrongLength { .. } => ErrorCode::Corrupt,
            CryptoError::NoKek(_) => ErrorCode::NoKey,
            CryptoError::BadCertificate(_) | CryptoError::Tls(_) => ErrorCode::Unauthorized,
            CryptoError::File { .. }
            | CryptoError::BadFile { .. }
            | CryptoError::BadPublicKey
            | CryptoError::SharesDoNotFit => ErrorCode::InvalidArgument,
            CryptoError::NoRandomness(_)
            | CryptoError::Generation(_)
            | CryptoError::Passphrase(_)
            | CryptoError::Seal => ErrorCode::Internal,
        };
        Self::new(code, error.to_string())
    }
}

/// Fills `bytes` with randomness from the operating system.
pub(crate) fn random(bytes: &mut [u8]) -> Result<()> {
    getrandom::fill(bytes).map_err(|error| CryptoError::NoRandomness(error.into()))
}
