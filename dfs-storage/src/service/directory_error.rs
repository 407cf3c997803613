//! Why a data directory cannot be used.

use std::io;
use std::path::{Path, PathBuf};

use dfs_common::format::FormatError;
use dfs_common::{ClusterId, Error, ErrorCode, NodeName, Reason};

#[derive(Debug, thiserror::Error)]
pub(super) enum DirectoryError {
    #[error("data directory {} cannot be {step}: {source}; check its owner, mode and file system", .at.display())]
    Io { at: PathBuf, step: Step, source: io::Error },
    #[error(
        "data directory {} is in use by a running dfs storage (pid {pid}): stop it, or set another `data` in its node.toml",
        .at.display()
    )]
    InUse { at: PathBuf, pid: String },
    #[error(
        "data directory {} has an unreadable node.json ({source}): restore it, or start with an empty one",
        .at.display()
    )]
    Unreadable { at: PathBuf, source: serde_json::Error },
    #[error("data directory {} {source}", .at.display())]
    Format { at: PathBuf, source: FormatError },
    #[error(
        "data directory {} belongs to cluster {found}, not to {cluster}: set another `data` in its node.toml",
        .at.display()
    )]
    OtherCluster {
        at: PathBuf,
        found: String,
        cluster: ClusterId,
    },
    #[error("data directory {} belongs to {found}, not to {name}: set another `data` in its node.toml", .at.display())]
    OtherNode { at: PathBuf, found: String, name: NodeName },
}

impl Reason for DirectoryError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull => ErrorCode::NoSpace,
            Self::Io { .. } => ErrorCode::Internal,
            Self::InUse { .. } => ErrorCode::Busy,
            Self::Format { source, .. } => source.code(),
            Self::Unreadable { .. } | Self::OtherCluster { .. } | Self::OtherNode { .. } => ErrorCode::Incompatible,
        }
    }
}

/// What was to be done with a data directory.
#[derive(Clone, Copy, Debug, derive_more::Display)]
pub(super) enum Step {
    #[display("made")]
    Make,
    #[display("locked")]
    Lock,
    #[display("read")]
    Read,
    #[display("written")]
    Write,
    #[display("measured")]
    Measure,
    #[display("set aside")]
    SetAside,
}

impl Step {
    /// The error for an I/O error at this step.
    pub(super) fn failed(self, at: &Path) -> impl Fn(io::Error) -> Error {
        move |source| {
            let at = at.to_path_buf();
            DirectoryError::Io { at, step: self, source }.into()
        }
    }
}
