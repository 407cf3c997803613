//! Runs the surveys of this node's shard chains ([`dfs_shard::survey`]).

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{DamageOutcome, FoundBy, StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChunkId, DataId, Error, ErrorCode, InodeId, Result, RoutingTable, StorageId};
use dfs_metrics::Count;
use dfs_shard::{Keeper, Listing, Seat, Surveys};

use super::siblings::{Siblings, ask, change_own};
use crate::driver::shard_id;
use crate::service::blocking::{blocking, moved};
use crate::service::node::Node;
use crate::service::syncer::let_disk_catch_up;

const LOOK: Duration = Duration::from_millis(500);

const DEADLINE: Duration = Duration::from_secs(5);

pub(in crate::service) async fn run(node: Arc<Node>) {
    let mut surveys = Surveys::default();
    while node.is_running_after(LOOK).await {
        while node.has_lease()
            && node.current_fault().is_none()
            && let Some(seat) = surveys.next_due(&node.routing(), node.id, node.clock.now_ms())
        {
            let outcome = survey(&node, seat).await;
            if let Some(error) = outcome.as_ref().err().filter(|_| seat.is_new) {
                tracing::info!(chain = %seat.chain, %error, "its shards are not rebuilt yet");
            }
            surveys.ended(seat, &outcome, node.clock.now_ms());
        }
    }
}

/// For the scrub.
pub(in crate::service) async fn survey_all(node: &Arc<Node>) {
    for seat in Seat::all(&node.routing(), node.id) {
        if !seat.is_new
            && let Err(error) = survey(node, seat).await
        {
            tracing::info!(chain = %seat.chain, %error, "not compared with the rest of its erasure set");
        }
    }
}

async fn survey(node: &Arc<Node>, seat: Seat) -> Result<u64> {
    let shards = dfs_shard::survey(&Seated { node, seat }).await?;
    if shards > 0 {
        tracing::info!(chain = %seat.chain, shards, "shards are rebuilt from the rest of their erasure set");
    }
    Ok(shards)
}

struct Seated<'a> {
    node: &'a Arc<Node>,
    seat: Seat,
}

impl Keeper for Seated<'_> {
    fn seat(&self) -> Seat {
        self.seat
    }

    fn routing(&self) -> Arc<RoutingTable> {
        self.node.routing()
    }

    fn list_own(&self, after: Option<ChunkId>) -> Listing {
        let Self { node, seat } = self;
        let mut own = moved(usize::MAX, || node.driver.list_shards(seat.chain, after));
        own.chunks
            .retain(|&chunk| !seat.is_new || !node.damage.is_damaged(shard_id(seat.chain, chunk)));
        own
    }

    fn is_removed(&self, chunk: ChunkId) -> bool {
        self.node.store.is_removed(shard_id(self.seat.chain, chunk))
    }

    fn note_lost(&self, chunk: ChunkId, error: &Error) {
        let (chain, what) = (self.seat.chain, format!("it is missing: {}", error.detail));
        self.node
            .damage
            .note(Some(chain), shard_id(chain, chunk), FoundBy::Scrub, what);
    }

    async fn list(&self, chain: ChainId, head: StorageId, after: Option<ChunkId>) -> Result<Listing> {
        match ask(self.node, head, &StorageRequest::Shards { chain, after }).await?.0 {
            StorageResponse::Shards { chunks, more_after } => Ok(Listing { chunks, more_after }),
            _ => Err(ErrorCode::BadMessage.into()),
        }
    }

    async fn owners(&self, data: Vec<DataId>) -> Result<Vec<Option<InodeId>>> {
        match self.node.network.meta(&MetaRequest::DataOwners(data), DEADLINE).await? {
            MetaResponse::DataOwners(owners) => Ok(owners),
            MetaResponse::Failed(error) => Err(error),
            _ => Err(ErrorCode::BadMessage.into()),
        }
    }

    async fn rebuild(&self, chunk: ChunkId) -> Result<()> {
        let Self { node, seat } = *self;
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
        node.damage.ended(shard_id(seat.chain, chunk), DamageOutcome::Rebuilt);
        Count::ShardRebuiltBytes.add(bytes);
        Ok(())
    }

    async fn remove(&self, chunk: ChunkId) -> Result<()> {
        change_own(self.node, (self.seat.chain, self.seat.epoch), chunk, None).await
    }

    async fn report_complete(&self) -> Result<()> {
        let Self { node, seat } = self;
        blocking(usize::MAX, || node.store.sync())?;
        let request = MetaRequest::ResyncDone {
            chain: seat.chain,
            epoch: seat.epoch,
            node: node.id,
        };
        if let MetaResponse::Failed(error) = node.network.meta(&request, DEADLINE).await? {
            return Err(error);
        }
        node.refresh.notify_one();
        Ok(())
    }
}
