//! A storage node's care for its shards: surveys, rebuilds, and the repair of damaged ones.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::storage::{BlockRun, StorageRequest, StorageResponse};
use dfs_common::{BlockIndex, ChainId, ChunkId, DataId, Error, ErrorCode, InodeId, Result, RoutingTable, StorageId};
use dfs_namespace::command::ClusterEvent;
use dfs_shard::{Keeper, Listing, Seat, ShardSource, Surveys};
use dfs_storage::driver::{Driver, coded_id, shard_change, shard_id, whole_run};

use crate::messages::Waiting;
use crate::node::Node;
use crate::schedule::Kind;
use crate::tasks::Port;
use crate::world::World;

const LOOK_MS: u64 = 250;

impl World {
    pub(crate) fn lose_shard(&mut self, pick: usize) {
        let Some(store) = self.schedule.character.victim.and_then(|at| self.nodes[at].store()) else {
            return;
        };
        let table = self.group.decided();
        let of_chain = |chain| {
            store
                .list(chain, None, usize::MAX)
                .into_iter()
                .map(move |(chunk, _)| (chain, chunk))
        };
        let alone = table.shard_chains().filter(|it| it.members.len() == 1);
        let shards: Vec<_> = alone
            .flat_map(|it| of_chain(it.id))
            .filter(|it| !store.is_removed(it.1))
            .collect();
        if let Some(&(chain, chunk)) = shards.iter().cycle().nth(pick)
            && store.drop_chunk(chain, chunk).is_ok()
        {
            self.watch.forget(chunk);
            self.fired(Kind::LostShard);
        }
    }

    /// Models the service's mender. Chains move here, so a damaged member may be a copy's source.
    fn mend_replicas(&self, at: usize) {
        let Some(store) = self.nodes[at].store() else { return };
        let others = || {
            self.nodes
                .iter()
                .filter(|it| it.id != self.nodes[at].id)
                .filter_map(Node::store)
        };
        let is_replica = |chunk: &&ChunkId| store.chain_of(**chunk).is_some_and(|chain| !chain.is_shard());
        for &chunk in self.nodes[at].rotten.iter().filter(is_replica) {
            for run in store.bad_blocks(chunk).unwrap_or_default() {
                for copy in others().filter_map(|other| other.read(chunk, run.first, run.blocks).ok()) {
                    let _ = store.mend(chunk, &copy.runs, &copy.payload);
                }
            }
        }
    }

    pub(crate) fn keep_shards(&mut self, at: usize) {
        let (driver, node) = (self.nodes[at].driver.clone().unwrap(), self.nodes[at].id);
        self.spawn(at, async move |port| {
            let mut surveys = Surveys::default();
            let now = || port.with(move |world| world.nodes[at].clock_ms(world.now));
            let seated = async |seat| {
                let rotten = port.with(move |world| world.nodes[at].rotten.clone()).await;
                Seated {
                    port: &port,
                    driver: &driver,
                    seat,
                    rotten,
                }
            };
            loop {
                port.sleep(LOOK_MS).await;
                port.with(move |world| world.mend_replicas(at)).await;
                while driver.has_lease(now().await)
                    && driver.store().fault().is_none()
                    && let Some(seat) = surveys.next_due(&driver.routing(), node, now().await)
                {
                    let outcome = dfs_shard::survey(&seated(seat).await).await;
                    surveys.ended(seat, &outcome, now().await);
                }
                let scrubs = port.with(move |world| world.files.unscrubbed.contains(&at)).await;
                let mut is_whole = true;
                for seat in Seat::all(&driver.routing(), node)
                    .into_iter()
                    .filter(|seat| !seat.is_new)
                {
                    is_whole &= seated(seat).await.scrub(scrubs).await.is_ok();
                }
                if scrubs && is_whole {
                    port.with(move |world| world.files.unscrubbed.remove(&at)).await;
                }
            }
        });
    }
}

struct Seated<'a> {
    port: &'a Port,
    driver: &'a Rc<Driver<Waiting>>,
    seat: Seat,
    /// The chunks that the node knew to be damaged when the work began.
    rotten: std::collections::BTreeSet<ChunkId>,
}

impl Seated<'_> {
    async fn repaired(&self, chunk: ChunkId, kind: Kind) {
        let (at, stored) = (self.port.place, shard_id(self.seat.chain, chunk));
        self.port
            .with(move |world| {
                world.nodes[at].rotten.remove(&stored);
                world.fired(kind);
            })
            .await;
    }

    /// Mends the shards that are known to be damaged, or else all that are.
    async fn scrub(&self, is_full: bool) -> Result<()> {
        let store = self.driver.store();
        if !is_full && self.rotten.is_empty() {
            return Ok(());
        }
        for (stored, _) in store.list(self.seat.chain, None, usize::MAX) {
            let version = store.state(stored).and_then(|state| Some(state.runs.first()?.version));
            if let Some(version) = version.filter(|_| is_full || self.rotten.contains(&stored))
                && !store.bad_blocks(stored).is_ok_and(|bad| bad.is_empty())
            {
                let payload = dfs_shard::rebuild(&Siblings(self, coded_id(stored)), self.seat.shard).await;
                if payload.is_err() && self.owners(vec![stored.data]).await? == [None] {
                    store.drop_chunk(self.seat.chain, stored)?;
                    self.port.with(move |world| world.watch.forget(stored)).await;
                    self.repaired(coded_id(stored), Kind::StrayShardRemoved).await;
                    continue;
                }
                let payload = payload?;
                store.mend(stored, &[whole_run(&payload, version)], &payload)?;
                self.repaired(coded_id(stored), Kind::ShardMended).await;
            }
        }
        if is_full {
            dfs_shard::survey(self).await?;
        }
        Ok(())
    }

    async fn change(&self, chunk: ChunkId, payload: Option<Bytes>) -> Result<()> {
        let request = shard_change((self.seat.chain, self.seat.epoch), chunk, payload.as_ref());
        self.port
            .ask(self.seat.node, request, payload.unwrap_or_default())
            .await
            .map(drop)
    }
}

impl Keeper for Seated<'_> {
    fn seat(&self) -> Seat {
        self.seat
    }

    fn routing(&self) -> Arc<RoutingTable> {
        self.driver.routing()
    }

    fn list_own(&self, after: Option<ChunkId>) -> Listing {
        let mut own = self.driver.list_shards(self.seat.chain, after);
        own.chunks
            .retain(|&chunk| !self.seat.is_new || !self.rotten.contains(&shard_id(self.seat.chain, chunk)));
        own
    }

    fn is_removed(&self, chunk: ChunkId) -> bool {
        self.driver.store().is_removed(shard_id(self.seat.chain, chunk))
    }

    /// It may be in the middle of its purge. I15 finds the shards that files lack.
    fn note_lost(&self, _: ChunkId, _: &Error) {}

    async fn list(&self, chain: ChainId, head: StorageId, after: Option<ChunkId>) -> Result<Listing> {
        match self
            .port
            .ask(head, StorageRequest::Shards { chain, after }, Bytes::new())
            .await?
            .0
        {
            StorageResponse::Shards { chunks, more_after } => Ok(Listing { chunks, more_after }),
            other => panic!("{other:?} is no listing"),
        }
    }

    async fn owners(&self, data: Vec<DataId>) -> Result<Vec<Option<InodeId>>> {
        self.port
            .at_leader(move |world| world.group.witness.data_owners(&data).unwrap())
            .await
    }

    async fn rebuild(&self, chunk: ChunkId) -> Result<()> {
        let payload = dfs_shard::rebuild(&Siblings(self, chunk), self.seat.shard).await?;
        if self.seat.is_new {
            self.driver
                .install_shard((self.seat.chain, self.seat.epoch), chunk, &payload)?;
        } else {
            self.change(chunk, Some(payload)).await?;
        }
        self.repaired(chunk, Kind::ShardRebuilt).await;
        Ok(())
    }

    async fn remove(&self, chunk: ChunkId) -> Result<()> {
        self.change(chunk, None).await?;
        self.repaired(chunk, Kind::StrayShardRemoved).await;
        Ok(())
    }

    async fn report_complete(&self) -> Result<()> {
        self.driver.store().sync()?;
        let Seat { chain, epoch, node, .. } = self.seat;
        self.port
            .at_leader(move |world| {
                world.watch_rebuilt(chain, epoch, node);
                world.group.reports.push(ClusterEvent::Resynced { chain, epoch, node });
            })
            .await
    }
}

struct Siblings<'a>(&'a Seated<'a>, ChunkId);

impl Siblings<'_> {
    fn head(&self, shard: usize) -> Option<StorageId> {
        self.0.routing().chain(self.0.seat.set.chain(shard))?.head()
    }
}

impl ShardSource for Siblings<'_> {
    fn is_served(&self, shard: usize) -> bool {
        self.head(shard).is_some()
    }

    async fn read(&self, shard: usize, blocks: Range<u32>) -> Result<(Vec<BlockRun>, Bytes)> {
        let (chain, head) = (
            self.0.seat.set.chain(shard),
            self.head(shard).ok_or(ErrorCode::TooFewReplicas)?,
        );
        let request = StorageRequest::CopyBlocks {
            chain,
            chunk: shard_id(chain, self.1),
            first: BlockIndex(blocks.start),
            blocks: blocks.len() as u32,
            written_by: None,
        };
        match self.0.port.ask(head, request, Bytes::new()).await? {
            (StorageResponse::Read { runs, .. }, payload) => Ok((runs, payload)),
            (other, _) => panic!("{other:?} has no blocks"),
        }
    }
}
