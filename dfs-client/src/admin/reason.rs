//! Why a call of an admin tool fails.

use dfs_common::{ChainId, ChainTableId, InodeId, StorageId};
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("the cluster has no routing yet; has any storage node joined?")]
    NoRouting,
    #[error("storage-{0} is not in the cluster")]
    NoNode(StorageId),
    #[error("there is no chain {0}")]
    NoChain(ChainId),
    #[error("chain table {0} is not in the routing table")]
    NoChainTable(ChainTableId),
    #[error("inode {0} is not a regular file: it has no chunks")]
    NotRegular(InodeId),
    #[error("a {0} sent an unexpected answer; do all programs have the same version?")]
    Mismatch(&'static str),
    #[error("the task that lists its chunks failed: {0}")]
    TaskDied(JoinError),
}

dfs_common::error_code!(Reason {
    NoRouting => TooFewReplicas,
    NoNode | NoChain | NoChainTable => NotFound,
    NotRegular => InvalidArgument,
    Mismatch => BadMessage,
    TaskDied => Internal,
});
