//! Reads blocks of a data shard: from its own chain, or else from four others.

use bytes::Bytes;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::planted::{self, Bug};
use dfs_common::{ErrorCode, Result};
use itertools::Itertools;

use crate::codec::{BLOCK_BYTES, Shards, decode};
use crate::geometry::Piece;
use crate::source::{Fetched, ShardSource};

/// How a read has got its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    Direct,
    /// The shard's node did not answer.
    Decoded,
    /// The shard's node lacks it, or has wrong bytes. It should be told.
    DecodedOverDamage,
}

/// `open` verifies the seals. So even wrong bytes with right checksums, in any two shards, only
/// make the read try other shards.
pub async fn read<T>(
    source: &impl ShardSource,
    piece: &Piece,
    open: impl Fn(Bytes) -> Result<T>,
) -> Result<(T, Route)> {
    let (mut fetched, shard) = (Fetched::exactly(piece.blocks.clone()), piece.shard);
    if source.is_served(shard) {
        fetched.fetch(source, vec![shard]).await;
    }
    let is_answered = fetched.asked[shard] && fetched.errors[shard].is_none();
    match fetched.shards[shard].take().map(&open) {
        Some(Ok(opened)) => return Ok((opened, Route::Direct)),
        None if is_answered && planted::is(Bug::MissingShardIsHole) => {
            return Ok((open(vec![0; piece.blocks.len() * BLOCK_BYTES].into())?, Route::Direct));
        }
        _ => {}
    }
    let route = if is_answered {
        Route::DecodedOverDamage
    } else {
        Route::Decoded
    };
    let mut tried: Vec<Vec<usize>> = Vec::new();
    for count in [DATA_SHARDS, SHARDS] {
        fetched.fill(source, count).await;
        // Its chain may have come back meanwhile.
        if let Some(Ok(opened)) = fetched.shards[shard].take().map(&open) {
            return Ok((opened, Route::Direct));
        }
        let present = (0..SHARDS).filter(|&at| fetched.shards[at].is_some());
        for chosen in present.combinations(DATA_SHARDS) {
            if tried.contains(&chosen) {
                continue;
            }
            let subset: Shards = std::array::from_fn(|at| fetched.shards[at].clone().filter(|_| chosen.contains(&at)));
            if let Ok(opened) = decode(&subset).and_then(|mut data| open(std::mem::take(&mut data[shard]))) {
                return Ok((opened, route));
            }
            tried.push(chosen);
        }
    }
    let error = fetched.too_few();
    if tried.is_empty() || error.code != ErrorCode::Corrupt {
        return Err(error);
    }
    Err(crate::reason::Reason::Damaged.into())
}
