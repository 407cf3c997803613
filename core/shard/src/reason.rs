//! Why a chunk cannot be stored or read.

use dfs_common::erasure::{DATA_SHARDS, SHARDS};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Reason {
    #[error("the shards cannot be coded: {0}")]
    Codec(#[from] reed_solomon_simd::Error),
    #[error("the lengths of its shards differ, or are not whole blocks")]
    Lengths,
    #[error("only {0} of its {SHARDS} shards can be read now, and {DATA_SHARDS} are needed")]
    Away(usize),
    #[error("only {0} of its {SHARDS} shards are left, and {DATA_SHARDS} are needed")]
    Lost(usize),
    #[error("more than two of its shards are damaged")]
    Damaged,
    #[error("shard {0} reads back differently")]
    ReadBack(usize),
    #[error("its parity does not give its data")]
    Parity,
    #[error("only {0} other chains of its erasure set serve")]
    FewServe(usize),
    #[error("fewer than four other shards of its chunk exist")]
    FewShards,
}

dfs_common::error_code!(Reason {
    Away | FewServe => TooFewReplicas,
    Codec | Lengths | Lost | Damaged | ReadBack | Parity | FewShards => Corrupt,
});
