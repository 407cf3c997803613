//! Why the leader of the metadata group gives no usable answer.

use dfs_common::{Error, NodeName};

#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("the configuration names no metadata server; add [[meta]] sections to it")]
    NoServer,
    #[error("{0} is not the leader")]
    NotLeader(NodeName),
    #[error("{what}: no leader of the metadata group answered in time; last: {cause}")]
    NoLeader { what: String, cause: String },
    #[error("a metadata server sent an unexpected answer to {0}; do all programs have the same version?")]
    Unexpected(&'static str),
    #[error("a metadata server sent an unexpected answer; do all programs have the same version?")]
    Mismatch,
}

dfs_common::error_code!(Reason {
    NoServer => InvalidArgument,
    NotLeader => NotLeader,
    NoLeader => Timeout,
    Unexpected | Mismatch => BadMessage,
});

/// The error for an answer that does not fit what was asked.
pub(crate) fn unexpected(to: &'static str) -> Error {
    Reason::Unexpected(to).into()
}

/// Like [`unexpected`], where the caller's error says what was asked.
pub(crate) fn mismatch() -> Error {
    Reason::Mismatch.into()
}
