//! What a storage node does with whole shards: computes a missing one, and checks parity.

use bytes::Bytes;
use dfs_common::Result;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};

use crate::codec::{Shards, decode, encode};
use crate::source::{Fetched, ShardSource};

/// Computes one shard from four others.
pub async fn rebuild(source: &impl ShardSource, shard: usize) -> Result<Bytes> {
    let mut fetched = Fetched::whole();
    fetched.asked[shard] = true;
    fetched.fill(source, DATA_SHARDS).await;
    if fetched.count() < DATA_SHARDS {
        return Err(fetched.too_few());
    }
    let mut data = decode(&fetched.shards)?;
    match data.get_mut(shard) {
        Some(own) => Ok(std::mem::take(own)),
        None => Ok(std::mem::take(&mut encode(data)?[shard])),
    }
}

/// The result of a check of parity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The shards that could be read agree.
    Sound,
    /// The other five agree against this shard, and give these bytes for it.
    Wrong(usize, Bytes),
    /// They disagree, and parity alone cannot tell which is wrong.
    Inconsistent,
    /// Fewer than five could be read, so there is nothing to compare.
    Unchecked,
}

/// All six shards, if those that are there agree.
fn agreed(shards: &Shards) -> Option<[Bytes; SHARDS]> {
    let all = encode(decode(shards).ok()?).ok()?;
    let fits = |(found, right): (&Option<Bytes>, &Bytes)| found.as_ref().is_none_or(|found| found == right);
    shards.iter().zip(&all).all(fits).then_some(all)
}

/// Reads every shard of a chunk, and compares them.
pub async fn examine(source: &impl ShardSource) -> Finding {
    let mut fetched = Fetched::whole();
    fetched.fill(source, SHARDS).await;
    if fetched.count() <= DATA_SHARDS {
        return Finding::Unchecked;
    }
    if agreed(&fetched.shards).is_some() {
        return Finding::Sound;
    }
    // Any four shards agree, so it takes five to outvote one.
    let without = |wrong: usize| {
        let mut others = fetched.shards.clone();
        others[wrong] = None;
        Some(Finding::Wrong(wrong, std::mem::take(&mut agreed(&others)?[wrong])))
    };
    let mut suspects = (0..SHARDS).filter(|_| fetched.count() == SHARDS);
    suspects.find_map(without).unwrap_or(Finding::Inconsistent)
}
