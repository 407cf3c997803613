//! Why this node refuses a request that never reaches its member of the chain.

use dfs_common::{ChainId, ChunkId, NodeName, StorageId};

#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error("{0} may not ask this of a storage node: its certificate is for another role")]
    OtherRole(NodeName),
    #[error("storage-{from} is not bringing a member of chain {chain} up to date")]
    NotPredecessor { from: StorageId, chain: ChainId },
    #[error("chunk {chunk} is not in chain {chain}, for which {from} asks")]
    OtherChain {
        chunk: ChunkId,
        chain: ChainId,
        from: NodeName,
    },
    #[error("storage-{from} is not a member of chain {chain}, so it gets none of its data")]
    NotMember { from: StorageId, chain: ChainId },
    #[error("storage-{0} is shutting down")]
    Stopping(StorageId),
    #[error("{data_ids} data ids in one removal; the limit is {limit}")]
    TooManyDataIds { data_ids: usize, limit: usize },
    #[error("a read of {blocks} blocks; the limit is {limit}")]
    TooManyBlocks { blocks: u32, limit: u32 },
    #[error("the request is not for the node itself")]
    NotForNode,
    #[error("chain {0}: the request was dropped without an answer: retry")]
    Replaced(ChainId),
    #[error("chain {chain}: no answer within {deadline_ms} ms")]
    TimedOut { chain: ChainId, deadline_ms: u128 },
}

dfs_common::error_code!(RequestError {
    OtherRole | OtherChain | NotMember => Unauthorized,
    NotPredecessor => StaleEpoch,
    Stopping => Unreachable,
    TooManyDataIds | TooManyBlocks | NotForNode => BadMessage,
    Replaced => Overloaded,
    TimedOut => Timeout,
});
