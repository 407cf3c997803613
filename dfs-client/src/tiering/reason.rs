//! Why a file is not moved.

use dfs_common::ChainId;

#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("a member of chain {0} is away, and may have writes at ONE")]
    MemberAway(ChainId),
    #[error("chain {0} has no serving member, and all six shards must be written; see: dfs health detail")]
    ShardAway(ChainId),
    #[error("its copy reads back differently at offset {0}")]
    ReadBack(u64),
}

dfs_common::error_code!(Reason {
    MemberAway => ConditionFailed,
    ShardAway => TooFewReplicas,
    ReadBack => Corrupt,
});
