//! Stores the shards of a chunk, and proves that they can be read.

use bytes::Bytes;
use dfs_common::Result;
use dfs_common::erasure::{DATA_SHARDS, PARITY_SHARDS, SHARDS};
use dfs_common::planted::{self, Bug};
use futures_util::future::try_join_all;

use crate::codec::{BLOCK_BYTES, decode, encode};
use crate::reason::Reason;
use crate::source::{Fetched, ShardSink};

/// Returns when all six shards are durable, have been read back, and give the data again when both
/// parity shards are used.
pub async fn store(sink: &impl ShardSink, data: [Bytes; DATA_SHARDS]) -> Result<()> {
    let mut shards = encode(data.clone())?;
    if planted::is(Bug::ShardsMisordered) {
        shards.swap(DATA_SHARDS, DATA_SHARDS + 1);
    }
    let writes = shards
        .iter()
        .enumerate()
        .map(|(at, shard)| sink.write(at, shard.clone()));
    if planted::is(Bug::SwappedEarly) {
        return futures_util::future::select_ok(writes.map(Box::pin)).await.map(drop);
    }
    try_join_all(writes).await?;
    let mut back = Fetched::exactly(0..(data[0].len() / BLOCK_BYTES) as u32);
    back.fetch(sink, (0..SHARDS).collect()).await;
    if let Some(error) = back.errors.iter().flatten().next() {
        return Err(error.clone());
    }

    if let Some(at) = (0..SHARDS).find(|&at| back.shards[at].as_ref() != Some(&shards[at])) {
        return Err(Reason::ReadBack(at).into());
    }
    back.shards[..PARITY_SHARDS].fill(None);
    if decode(&back.shards)? != data && !planted::is(Bug::ShardsMisordered) {
        return Err(Reason::Parity.into());
    }
    Ok(())
}
