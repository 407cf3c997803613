//! Why a metadata server does not start. Each error is one line with the subject, the cause and the
//! next step.

use std::io;
use std::path::{Path, PathBuf};

use dfs_common::format::FormatError;
use dfs_common::{ClusterId, Error, ErrorCode, MetaId, NodeName, Reason};

use dfs_consensus::ConsensusError;
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("data directory {} is in use by a running dfs meta (pid {pid}): stop it first", path.display())]
    InUse { path: PathBuf, pid: String },
    #[error(
        "data directory {} belongs to {owner} of cluster {owner_cluster}, this is {me} of cluster {cluster}: set another `data` in its node.toml",
        path.display()
    )]
    Foreign {
        path: PathBuf,
        owner: String,
        owner_cluster: String,
        me: NodeName,
        cluster: ClusterId,
    },
    #[error("data directory {} {source}", path.display())]
    Format { path: PathBuf, source: FormatError },
    #[error("{} is damaged ({source}): restore it, or give an empty directory and let the others fill it", path.display())]
    NodeFile { path: PathBuf, source: serde_json::Error },
    #[error("the configuration does not fit: {}", .0.detail)]
    Config(#[source] Error),
    #[error(
        "the configuration does not fit: meta-{0} is not among the metadata servers of the configuration: add it under \
         [[meta]]"
    )]
    NotMember(MetaId),
    #[error("the credentials do not fit: {}", .0.detail)]
    Credentials(#[source] Error),
    #[error(
        "the credentials do not fit: they are those of {0}, not of a metadata server; give the directory made for meta-N"
    )]
    OtherRole(NodeName),
    #[error(
        "the credentials do not fit: they are of cluster {found}, the configuration is of {cluster}; give those of that \
         cluster"
    )]
    OtherCluster { found: ClusterId, cluster: ClusterId },
    #[error(
        "the credentials do not fit: they are those of {name}, the configuration is for {wanted}; give those of {wanted}"
    )]
    OtherNode { name: NodeName, wanted: NodeName },
    #[error("{} is of the other mode, and this server has not seen the group's conversion: give it the same `byzantine` in node.toml as the other servers have. If it has that, empty its data directory", .0.display())]
    OtherMode(PathBuf),
    #[error("the configuration does not fit: Byzantine mode needs four metadata servers under [[meta]], not {0}")]
    NotFour(usize),
    #[error("cannot use the network: {}", .0.detail)]
    Network(#[source] Error),
    #[error("cannot open the applied state: {}", .0.detail)]
    State(#[source] Error),
    #[error("cannot open the applied state: opening it was cut off: {0}")]
    CutOff(#[source] JoinError),
    #[error("consensus cannot start: {0}")]
    Consensus(#[source] ConsensusError),
}

impl StartError {
    pub(super) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io { doing, path, source }
    }
}

impl Reason for StartError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Io { .. } | Self::NodeFile { .. } | Self::CutOff(_) => ErrorCode::Internal,
            Self::InUse { .. } => ErrorCode::Busy,
            Self::Format { source, .. } => source.code(),
            Self::Foreign { .. } | Self::OtherCluster { .. } => ErrorCode::Incompatible,
            Self::NotMember(_) | Self::OtherMode(_) | Self::NotFour(_) => ErrorCode::InvalidArgument,
            Self::OtherRole(_) | Self::OtherNode { .. } => ErrorCode::Unauthorized,
            Self::Config(e) | Self::Credentials(e) | Self::Network(e) | Self::State(e) => e.code,
            Self::Consensus(_) => ErrorCode::Corrupt,
        }
    }
}

/// A running server ends because its disk or its state failed.
#[derive(Debug, thiserror::Error)]
#[error("meta-{me} stopped by itself: {why}")]
pub(super) struct Stopped {
    pub(super) me: MetaId,
    pub(super) why: String,
}

dfs_common::error_code!(Stopped => Poisoned);
