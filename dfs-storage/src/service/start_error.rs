//! Why a storage server cannot start or stop.

use std::io;
use std::path::PathBuf;

use dfs_common::{ClusterId, NodeName};
use dfs_crypto::CryptoError;
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(super) enum StartError {
    #[error("{}: {source}", .at.display())]
    Credentials { at: PathBuf, source: CryptoError },
    #[error("the certificate in {} is of cluster {found}, the configuration of {configured}", .credentials.display())]
    OtherCluster {
        credentials: PathBuf,
        found: ClusterId,
        configured: ClusterId,
    },
    #[error("the certificate is for {0}; a storage server needs one for storage-N")]
    OtherRole(NodeName),
    #[error("{} cannot be opened: {source}; check its owner and mode", .at.display())]
    Disk { at: PathBuf, source: io::Error },
    #[error("{} cannot be opened again: {source}", .at.display())]
    Reopen { at: PathBuf, source: io::Error },
    /// The file with the number of the last start.
    #[error("{} cannot be written: {source}; check its owner and mode", .at.display())]
    Record { at: PathBuf, source: io::Error },
    /// For the number of this start.
    #[error("no randomness: {0}")]
    Lot(getrandom::Error),
    /// For the id of a new store.
    #[error("no randomness from the operating system: {0}")]
    Randomness(getrandom::Error),
    #[error("stopped before it could be rebuilt: {0}")]
    StoppedWhileCondemned(String),
    /// The thread that did `doing` panicked.
    #[error("{doing}: {source}")]
    Panicked { doing: &'static str, source: JoinError },
}

impl StartError {
    pub(super) fn panicked(doing: &'static str) -> impl Fn(JoinError) -> Self {
        move |source| Self::Panicked { doing, source }
    }
}

dfs_common::error_code!(StartError {
    Credentials => Unauthorized,
    OtherCluster | OtherRole => Incompatible,
    Disk | Reopen | Record | Lot | Randomness | Panicked => Internal,
    StoppedWhileCondemned => Poisoned,
});
