//! Compares this node's shard chains with the rest of their sets, rebuilds the shards that it
//! lacks, and removes those whose purge it has missed.
//!
//! A member does that once in each epoch, and in each round of the scrub. One that waits in a chain
//! without a head then reports that it is complete, and begins to serve.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::erasure::{DATA_SHARDS, ErasureSet};
use dfs_common::units::DATA_OWNERS_MAX;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{FoundBy, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChainInfo, ChunkId, Epoch, Error, ErrorCode, MemberState, Result, StorageId};
use dfs_metrics::Count;
use dfs_shard::{Difference, Listing, Need};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::siblings::{SetError, Siblings, ask, change_own, head_of};
use crate::driver::shard_id;
use crate::service::blocking::{blocking, moved};
use crate::service::node::Node;
use crate::service::syncer::let_disk_catch_up;

const LOOK: Duration = Duration::from_millis(500);

/// The pause after a survey that could not finish. It doubles up to the second value.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Each takes about 6 MiB.
const REBUILT_AT_A_TIME: usize = 4;

const DEADLINE: Duration = Duration::from_secs(5);

/// This node's place in a shard chain.
#[derive(Clone, Copy, Debug)]
struct Seat {
    chain: ChainId,
    epoch: Epoch,
    set: ErasureSet,
    shard: usize,
    /// It waits for its rebuild. Otherwise it is the head.
    is_new: bool,
}

impl Seat {
    fn of(info: &ChainInfo, me: StorageId) -> Option<Self> {
        let ((set, shard), is_new) = (info.id.shard()?, info.head().is_none());
        let has_work = info.head() == Some(me) || (is_new && info.state_of(me) == Some(MemberState::Waiting));
        has_work.then_some(Self {
            chain: info.id,
            epoch: info.epoch,
            set,
            shard,
            is_new,
        })
    }
}

/// Those that wait come first, and among them those whose sets have lost most.
fn seats(node: &Node) -> Vec<Seat> {
    let table = node.routing();
    let mut seats: Vec<_> = table
        .shard_chains()
        .filter_map(|info| Seat::of(info, node.id))
        .collect();
    seats.sort_by_key(|seat| (!seat.is_new, seat.set.serving(&table)));
    seats
}

pub(in crate::service) async fn run(node: Arc<Node>) {
    // For each chain: the epoch of the last survey, and after a failure when to try again.
    let mut surveyed: BTreeMap<ChainId, (Epoch, Option<(u64, Duration)>)> = BTreeMap::new();
    while node.is_running_after(LOOK).await {
        while node.has_lease() && node.current_fault().is_none() {
            let last = |seat: &Seat| surveyed.get(&seat.chain).filter(|it| it.0 == seat.epoch).map(|it| it.1);
            let is_due =
                |seat: &Seat| last(seat).is_none_or(|retry| retry.is_some_and(|it| it.0 <= node.clock.now_ms()));
            let Some(seat) = seats(&node).into_iter().find(is_due) else {
                break;
            };
            let pause = last(&seat)
                .flatten()
                .map_or(RETRY.0, |(_, pause)| RETRY.1.min(2 * pause));
            let outcome = survey(&node, seat).await;
            if let Some(error) = outcome.as_ref().err().filter(|_| seat.is_new) {
                tracing::info!(chain = %seat.chain, %error, "its shards are not rebuilt yet");
            }
            // A report may be lost with a leader, so a member that still waits surveys again.
            let retry =
                (outcome.is_err() || seat.is_new).then(|| (node.clock.now_ms() + pause.as_millis() as u64, pause));
            surveyed.insert(seat.chain, (seat.epoch, retry));
        }
    }
}

/// For the scrub.
pub(in crate::service) async fn survey_all(node: &Arc<Node>) {
    for seat in seats(node).into_iter().filter(|seat| !seat.is_new) {
        if let Err(error) = survey(node, seat).await {
            tracing::info!(chain = %seat.chain, %error, "not compared with the rest of its erasure set");
        }
    }
}

async fn survey(node: &Arc<Node>, seat: Seat) -> Result<()> {
    let (mut after, mut rebuilt) = (None, 0_u64);
    loop {
        let others = listings(node, seat, after).await?;
        let mut own = moved(usize::MAX, || node.driver.list_shards(seat.chain, after));
        if seat.is_new {
            own.chunks
                .retain(|&chunk| !node.damage.is_damaged(shard_id(seat.chain, chunk)));
        }
        let (differences, next) = dfs_shard::compare(&own, &others);
        for some in differences.chunks(DATA_OWNERS_MAX) {
            let needs = stream::iter(needs(node, some).await?);
            let done = needs.map(|(chunk, need)| carry_out(node, seat, chunk, need));
            let count = async |count: u64, is_rebuilt: bool| Ok(count + u64::from(is_rebuilt));
            rebuilt += done.buffer_unordered(REBUILT_AT_A_TIME).try_fold(0, count).await?;
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    if rebuilt > 0 {
        tracing::info!(chain = %seat.chain, shards = rebuilt, "shards are rebuilt from the rest of their erasure set");
    }
    if seat.is_new {
        blocking(usize::MAX, || node.store.sync())?;
        let (chain, epoch) = (seat.chain, seat.epoch);
        let request = MetaRequest::ResyncDone {
            chain,
            epoch,
            node: node.id,
        };
        if let MetaResponse::Failed(error) = node.network.meta(&request, DEADLINE).await? {
            return Err(error);
        }
        node.refresh.notify_one();
    }
    Ok(())
}

/// One page from each other chain of the set that serves.
async fn listings(node: &Node, seat: Seat, after: Option<ChunkId>) -> Result<Vec<Listing>> {
    let others = seat.set.chains().into_iter().filter(|&chain| chain != seat.chain);
    let heads: Vec<_> = others
        .filter_map(|chain| Some((chain, head_of(node, chain)?)))
        .collect();
    if heads.len() < DATA_SHARDS {
        return Err(SetError::FewServe(heads.len()).into());
    }
    let list = async |(chain, head)| match ask(node, head, &StorageRequest::Shards { chain, after }).await?.0 {
        StorageResponse::Shards { chunks, more_after } if more_after.is_none() || more_after > after => {
            Ok(Listing { chunks, more_after })
        }
        _ => Err(Error::from(ErrorCode::BadMessage)),
    };
    try_join_all(heads.into_iter().map(list).collect::<Vec<_>>()).await
}

async fn needs(node: &Node, differences: &[Difference]) -> Result<Vec<(ChunkId, Need)>> {
    let request = MetaRequest::DataOwners(differences.iter().map(|it| it.chunk.data).collect());
    match node.network.meta(&request, DEADLINE).await? {
        MetaResponse::DataOwners(owners) if owners.len() == differences.len() => Ok(differences
            .iter()
            .zip(owners)
            .map(|(it, owner)| (it.chunk, it.need(owner)))
            .collect()),
        MetaResponse::Failed(error) => Err(error),
        _ => Err(ErrorCode::BadMessage.into()),
    }
}

/// Returns whether it has rebuilt a shard.
async fn carry_out(node: &Arc<Node>, seat: Seat, chunk: ChunkId, need: Need) -> Result<bool> {
    let outcome = match need {
        Need::Nothing => return Ok(false),
        // The next epoch's survey removes it, when this node serves alone.
        Need::Remove
            if node
                .routing()
                .chain(seat.chain)
                .is_none_or(|it| it.writers().ne([node.id])) =>
        {
            return Ok(false);
        }
        Need::Remove => {
            return change_own(node, (seat.chain, seat.epoch), chunk, None)
                .await
                .map(|()| false);
        }
        Need::Rebuild => rebuild(node, seat, chunk).await,
        Need::Undecodable => Err(SetError::FewShards.into()),
    };
    let stored = shard_id(seat.chain, chunk);
    match outcome {
        Ok(()) => Ok(true),
        // It is being purged.
        Err(_) if node.store.is_removed(stored) => Ok(false),
        // A member that is away may still have what is needed.
        Err(error) if error.code != ErrorCode::Corrupt || may_return(node, seat.set) => Err(error),
        Err(error) => {
            node.damage.note(
                Some(seat.chain),
                stored,
                FoundBy::Scrub,
                format!("it is missing: {}", error.detail),
            );
            Ok(false)
        }
    }
}

fn may_return(node: &Node, set: ErasureSet) -> bool {
    let table = node.routing();
    set.kept(&table) > set.serving(&table)
}

async fn rebuild(node: &Arc<Node>, seat: Seat, chunk: ChunkId) -> Result<()> {
    // Like a resync, it yields to this node's clients, and to `dfs resync pause`.
    loop {
        let pause = node.budget.lock().wait(node.clock.now_ms());
        match pause {
            Some(pause) if node.is_running_after(pause.min(LOOK)).await => {}
            Some(_) => return Err(ErrorCode::TooFewReplicas.into()),
            None => break,
        }
    }
    let siblings = Siblings {
        node,
        set: seat.set,
        chunk,
        count: Count::ShardRepairReadBytes,
    };
    let payload = dfs_shard::rebuild(&siblings, seat.shard).await?;
    let (at, bytes) = ((seat.chain, seat.epoch), payload.len() as u64);
    node.budget.lock().copied(node.clock.now_ms(), bytes);
    if seat.is_new {
        let_disk_catch_up(&node.store, DEADLINE).await;
        moved(usize::MAX, || node.driver.install_shard(at, chunk, &payload))?;
        node.syncer.note_unsynced(node.store.unsynced_bytes());
    } else {
        change_own(node, at, chunk, Some(payload)).await?;
    }
    node.damage.ended(
        shard_id(seat.chain, chunk),
        dfs_common::wire::storage::DamageOutcome::Rebuilt,
    );
    Count::ShardRebuiltBytes.add(bytes);
    Ok(())
}
