//! Compares a node's shard chains with the rest of their sets, rebuilds the shards that it lacks,
//! and removes those whose purge it has missed.
//!
//! A member does that once in each epoch, and in each round of the scrub. One that waits in a chain
//! without a head then reports that it is complete, and begins to serve.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::erasure::{DATA_SHARDS, ErasureSet};
use dfs_common::planted::{self, Bug};
use dfs_common::units::DATA_OWNERS_MAX;
use dfs_common::{
    ChainId, ChainInfo, ChunkId, DataId, Epoch, Error, ErrorCode, InodeId, MemberState, Result, RoutingTable, StorageId,
};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::reason::Reason;
use crate::survey::{Listing, Need, compare};

/// The pause after a survey that could not finish. It doubles up to the second value.
const RETRY_MS: (u64, u64) = (1_000, 60_000);

/// Each takes about 6 MiB.
const REBUILT_AT_A_TIME: usize = 4;

/// A node's place in a shard chain.
#[derive(Clone, Copy, Debug)]
pub struct Seat {
    pub node: StorageId,
    pub chain: ChainId,
    pub epoch: Epoch,
    pub set: ErasureSet,
    pub shard: usize,
    /// It waits for its rebuild. Otherwise it is the head.
    pub is_new: bool,
    /// The chains of the set that serve.
    serving: usize,
}

impl Seat {
    /// Those that wait come first, and among them those whose sets have lost most.
    pub fn all(table: &RoutingTable, node: StorageId) -> Vec<Self> {
        let seat = |info: &ChainInfo| {
            let ((set, shard), is_new) = (info.id.shard()?, info.head().is_none());
            let has_work = info.head() == Some(node) || (is_new && info.state_of(node) == Some(MemberState::Waiting));
            has_work.then(|| Self {
                node,
                chain: info.id,
                epoch: info.epoch,
                set,
                shard,
                is_new,
                serving: set.serving(table),
            })
        };
        let mut seats: Vec<_> = table.shard_chains().filter_map(seat).collect();
        seats.sort_by_key(|seat| (!seat.is_new, seat.serving));
        seats
    }
}

/// The last survey of each chain.
#[derive(Debug, Default)]
pub struct Surveys(BTreeMap<ChainId, (Seat, Option<Retry>)>);

#[derive(Clone, Copy, Debug)]
struct Retry {
    at_ms: u64,
    pause_ms: u64,
}

impl Surveys {
    pub fn next_due(&self, table: &RoutingTable, node: StorageId, now_ms: u64) -> Option<Seat> {
        let is_due = |seat: &Seat| match self.0.get(&seat.chain) {
            Some((last, retry)) if last.epoch == seat.epoch => {
                retry.is_some_and(|it| it.at_ms <= now_ms || seat.serving > last.serving)
            }
            _ => true,
        };
        Seat::all(table, node).into_iter().find(is_due)
    }

    pub fn ended(&mut self, seat: Seat, outcome: &Result<u64>, now_ms: u64) {
        let last = self.0.get(&seat.chain).filter(|(last, _)| last.epoch == seat.epoch);
        let pause_ms = last
            .and_then(|it| it.1)
            .map_or(RETRY_MS.0, |it| RETRY_MS.1.min(2 * it.pause_ms));
        // A report may be lost with a leader, so a member that still waits surveys again.
        let retry = (outcome.is_err() || seat.is_new).then_some(Retry {
            at_ms: now_ms + pause_ms,
            pause_ms,
        });
        self.0.insert(seat.chain, (seat, retry));
    }
}

/// What a survey needs of its node. Chunks are named as in their files.
pub trait Keeper {
    fn seat(&self) -> Seat;

    fn routing(&self) -> Arc<RoutingTable>;

    /// A new member leaves out the shards that it knows to be damaged.
    fn list_own(&self, after: Option<ChunkId>) -> Listing;

    /// Whether its shard has a tombstone.
    fn is_removed(&self, chunk: ChunkId) -> bool;

    /// A file needs the shard, and it cannot be rebuilt.
    fn note_lost(&self, chunk: ChunkId, error: &Error);

    fn list(&self, chain: ChainId, head: StorageId, after: Option<ChunkId>) -> impl Future<Output = Result<Listing>>;

    fn owners(&self, data: Vec<DataId>) -> impl Future<Output = Result<Vec<Option<InodeId>>>>;

    /// Computes its shard with [`crate::rebuild`], and stores it.
    fn rebuild(&self, chunk: ChunkId) -> impl Future<Output = Result<()>>;

    fn remove(&self, chunk: ChunkId) -> impl Future<Output = Result<()>>;

    /// Syncs the store, and then tells the metadata group that this member has all its shards.
    fn report_complete(&self) -> impl Future<Output = Result<()>>;
}

/// Returns the number of shards that it has rebuilt.
pub async fn survey(keeper: &impl Keeper) -> Result<u64> {
    let (mut after, mut rebuilt, is_new) = (None, 0_u64, keeper.seat().is_new);
    if is_new && planted::is(Bug::RebuiltEarly) {
        return keeper.report_complete().await.map(|()| 0);
    }
    loop {
        let others = listings(keeper, after).await?;
        let (differences, next) = compare(&keeper.list_own(after), &others);
        for some in differences.chunks(DATA_OWNERS_MAX) {
            let owners = keeper.owners(some.iter().map(|it| it.chunk.data).collect()).await?;
            if owners.len() != some.len() {
                return Err(ErrorCode::BadMessage.into());
            }
            let steps = some
                .iter()
                .zip(owners)
                .map(|(it, owner)| carry_out(keeper, it.chunk, it.need(owner)));
            let done = stream::iter(steps.collect::<Vec<_>>()).buffer_unordered(REBUILT_AT_A_TIME);
            rebuilt += done.try_collect::<Vec<u64>>().await?.iter().sum::<u64>();
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    if is_new {
        keeper.report_complete().await?;
    }
    Ok(rebuilt)
}

/// One page from each other chain of the set that serves.
async fn listings(keeper: &impl Keeper, after: Option<ChunkId>) -> Result<Vec<Listing>> {
    let (seat, table) = (keeper.seat(), keeper.routing());
    let others = seat.set.infos(&table).filter(|info| info.id != seat.chain);
    let lists: Vec<_> = others
        .filter_map(|info| Some(keeper.list(info.id, info.head()?, after)))
        .collect();
    if lists.len() < DATA_SHARDS {
        return Err(Reason::FewServe(lists.len()).into());
    }
    let listings = try_join_all(lists).await?;
    if listings
        .iter()
        .any(|it| it.more_after.is_some() && it.more_after <= after)
    {
        return Err(ErrorCode::BadMessage.into());
    }
    Ok(listings)
}

/// Returns 1 if it has rebuilt a shard.
async fn carry_out(keeper: &impl Keeper, chunk: ChunkId, need: Need) -> Result<u64> {
    let seat = keeper.seat();
    let is_alone = |table: &RoutingTable| table.chain(seat.chain).is_some_and(|it| it.writers().eq([seat.node]));
    let outcome = match need {
        Need::Remove if is_alone(&keeper.routing()) => return keeper.remove(chunk).await.map(|()| 0),
        // The next epoch's survey removes it, when this node serves alone.
        Need::Remove | Need::Nothing => return Ok(0),
        Need::Rebuild => keeper.rebuild(chunk).await,
        Need::Undecodable => Err(Reason::FewShards.into()),
    };
    let may_return = |table: &RoutingTable| seat.set.kept(table) > seat.set.serving(table);
    match outcome {
        Ok(()) => Ok(1),
        // It is being purged.
        Err(_) if keeper.is_removed(chunk) => Ok(0),
        // A member that is away may still have what is needed.
        Err(error) if error.code != ErrorCode::Corrupt || may_return(&keeper.routing()) => Err(error),
        Err(error) => {
            keeper.note_lost(chunk, &error);
            Ok(0)
        }
    }
}
