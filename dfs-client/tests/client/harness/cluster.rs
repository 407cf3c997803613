//! Storage nodes, their chains, and the faults that can hit them.
//!
//! The metadata group's real state machine (with `dfs-chain`) computes the routing table. Nodes go
//! down and come up as events; epochs, heads and `revived` follow from them. A chain that is
//! revived by a node that lost power has lost mutations that no sync covered.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::chain::{ChainInfo, RoutingTable};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    ChainId, ClusterId, Epoch, Error, ErrorCode, Incarnation, InodeId, Level, MemberState, Result, SessionId,
    StorageId, StoreId,
};
use dfs_meta::service::SoloService;
use dfs_namespace::command::{ClusterEvent, CommandKind, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::store::Store;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::dice::Dice;
use super::group::ToNodes;
use super::storage::{ChainData, Tombstones};

pub const CLUSTER: ClusterId = ClusterId([7; 16]);

/// One more than a chain has members, so that some chains survive the failure of three nodes.
pub const NODES: u32 = 4;

/// Equals `REST_AFTER_MS` of the storage node.
const REST_AFTER: Duration = Duration::from_secs(1);

/// How strictly the storage nodes check requests.
#[derive(Clone, Copy, Debug)]
pub struct Servers {
    pub tombstones: Tombstones,
    /// Whether requests of ended sessions are refused.
    pub refuse_evicted: bool,
}

impl Servers {
    pub const NEW: Self = Self {
        tombstones: Tombstones::Fail,
        refuse_evicted: true,
    };

    /// Applies every request, and returns zeros for removed chunks. Mounts that fence themselves
    /// must behave correctly even on such servers.
    pub const OLD: Self = Self {
        tombstones: Tombstones::ReadAsHoles,
        refuse_evicted: false,
    };

    /// New servers for three seeds out of four.
    pub const fn of(seed: u64) -> Self {
        if seed.is_multiple_of(4) { Self::OLD } else { Self::NEW }
    }
}

pub struct Inner {
    pub chains: BTreeMap<ChainId, ChainData>,
    /// Nodes that are down, and how they failed.
    pub down: BTreeMap<StorageId, Death>,
    /// When each chain that is not at rest was last written.
    pub awake: BTreeMap<ChainId, Instant>,
    pub dice: Dice,
    pub log: Option<Vec<String>>,
    /// Mutations lost in power cuts.
    pub lost: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// The process died: its disk has everything that was written.
    Process,
    /// Power failed: its disk has everything that was synced, and perhaps some later writes.
    Power,
}

pub struct Cluster {
    pub service: SoloService,
    pub state: Arc<State<Arc<dyn Store>>>,
    pub servers: Servers,
    inner: Mutex<Inner>,
    poked: Notify,
    started: Instant,
    runtime: tokio::runtime::Handle,
}

impl Cluster {
    /// Must be called in a runtime with paused time.
    pub fn start(seed: u64, servers: Servers, keeps_log: bool) -> Arc<Self> {
        let addresses = (1..=NODES).map(|node| ([127, 0, 0, 1], 7_000 + node as u16).into());
        Self::start_at(addresses.collect(), seed, servers, keeps_log)
    }

    /// With one storage node for each address.
    pub fn start_at(addresses: Vec<SocketAddr>, seed: u64, servers: Servers, keeps_log: bool) -> Arc<Self> {
        let commit_time = Duration::from_millis(Dice::new(!seed).below(2));
        let cluster = Arc::new_cyclic(|cluster| {
            let service = SoloService::start(CLUSTER, Arc::new(ToNodes(cluster.clone())), commit_time).unwrap();
            Self {
                state: Arc::clone(service.state()),
                service,
                servers,
                inner: Mutex::new(Inner {
                    chains: BTreeMap::new(),
                    down: BTreeMap::new(),
                    awake: BTreeMap::new(),
                    dice: Dice::new(seed),
                    log: keeps_log.then(Vec::new),
                    lost: 0,
                }),
                poked: Notify::new(),
                started: Instant::now(),
                runtime: tokio::runtime::Handle::current(),
            }
        });
        let nodes = (1..)
            .zip(addresses)
            .map(|(node, at)| up(StorageId(node), Incarnation(1), at))
            .collect();
        cluster.submit(CommandKind::Cluster(nodes));
        tokio::spawn(Arc::clone(&cluster).coordinate());
        cluster
    }

    pub fn inner(&self) -> parking_lot::MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub fn now_ms(&self) -> u64 {
        // The caller may run on a machine with another clock.
        let _own_clock = self.runtime.enter();
        self.started.elapsed().as_millis() as u64
    }

    pub fn log(&self, line: impl FnOnce() -> String) {
        let now_ms = self.now_ms();
        if let Some(log) = &mut self.inner().log {
            log.push(format!("{now_ms:>7} ms  {}", line()));
        }
    }

    pub fn poke(&self) {
        self.poked.notify_one();
    }

    /// Applies one command as if a quorum had committed it.
    pub fn submit(&self, kind: CommandKind) -> Outcome {
        let before = self.state.routing();
        let outcome = self.service.submit(kind).unwrap();
        let after = self.state.routing();
        if after.version > before.version {
            self.reconfigured(&before, &after);
            self.poke();
        }
        outcome
    }

    /// A revived chain has only what the node that revived it has.
    fn reconfigured(&self, before: &RoutingTable, after: &RoutingTable) {
        let mut lines = Vec::new();
        {
            let mut inner = self.inner();
            let inner = &mut *inner;
            for (id, info) in &after.chains {
                let data = inner.chains.entry(*id).or_default();
                let Some(old) = before.chain(*id) else { continue };
                if info.epoch != old.epoch && inner.log.is_some() {
                    lines.push(format!("chain {id}: {}", describe(info)));
                }
                let Some(head) = info.head().filter(|_| info.revived > old.revived) else {
                    continue;
                };
                if inner.down.get(&head) == Some(&Death::Power) {
                    let kept = match data.unsynced() {
                        0 => 0,
                        unsynced if inner.dice.one_in(3) => inner.dice.below(unsynced),
                        _ => 0,
                    };
                    let lost = data.lose(kept);
                    inner.lost += lost;
                    lines.push(format!("chain {id} comes back without its last {lost} mutations"));
                }
            }
        }
        for line in lines {
            self.log(|| line);
        }
    }

    /// The nodes fail together, and come back one by one after about `back_ms`.
    pub fn kill_nodes(self: &Arc<Self>, nodes: &[StorageId], death: Death, back_ms: u64) {
        let notice_ms = {
            let mut inner = self.inner();
            for &node in nodes {
                let known = inner.down.entry(node).or_insert(death);
                if death == Death::Power {
                    *known = death;
                }
            }
            inner.dice.between(1, 150)
        };
        self.log(|| format!("{nodes:?} die: {death:?}"));
        let (cluster, nodes) = (Arc::clone(self), nodes.to_vec());
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(notice_ms)).await;
            cluster.note_down(&nodes);
            tokio::time::sleep(Duration::from_millis(back_ms)).await;
            let mut order = nodes;
            while !order.is_empty() {
                let (at, pause_ms) = {
                    let dice = &mut cluster.inner().dice;
                    (dice.below(order.len() as u64) as usize, dice.between(1, 80))
                };
                let node = order.swap_remove(at);
                cluster.note_up(node);
                cluster.inner().down.remove(&node);
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            }
        });
    }

    /// The group takes these nodes out of their chains.
    pub fn note_down(&self, nodes: &[StorageId]) {
        let table = self.state.routing();
        let down = nodes.iter().map(|&node| ClusterEvent::NodeDown {
            node,
            incarnation: table.nodes[&node].incarnation,
        });
        self.submit(CommandKind::Cluster(down.collect()));
    }

    /// The group hears that the node has started again.
    pub fn note_up(&self, node: StorageId) {
        let known = &self.state.routing().nodes[&node];
        self.submit(CommandKind::Cluster(vec![up(
            node,
            known.incarnation.next(),
            known.address,
        )]));
    }

    /// Whether every chain has all its members back.
    pub fn is_whole(&self) -> bool {
        let table = self.state.routing();
        self.inner().down.is_empty()
            && table
                .chains
                .values()
                .all(|chain| chain.settled && chain.serving().count() >= chain.id.copies())
    }

    /// Does the nodes' background work: resyncs finish, and chains settle and come to rest.
    async fn coordinate(self: Arc<Self>) {
        loop {
            match self.next_due() {
                Some(due) => {
                    tokio::select! {
                        biased;
                        () = self.poked.notified() => {}
                        () = tokio::time::sleep_until(due) => self.act(),
                    }
                }
                None => self.poked.notified().await,
            }
        }
    }

    fn next_due(&self) -> Option<Instant> {
        let table = self.state.routing();
        let mut inner = self.inner();
        let now = Instant::now();
        let mends = table.chains.values().any(|chain| needs_mending(chain).is_some());
        let mend = mends.then(|| now + Duration::from_millis(inner.dice.between(3, 40)));
        let rest = inner.awake.values().min().map(|&last| last + REST_AFTER);
        mend.into_iter().chain(rest).min()
    }

    fn act(&self) {
        let table = self.state.routing();
        let now = Instant::now();
        let mut events = Vec::new();
        {
            let mut inner = self.inner();
            let inner = &mut *inner;
            for chain in table.chains.values() {
                if let Some(event) = needs_mending(chain)
                    && !inner.dice.one_in(3)
                {
                    events.push(event);
                }
                let quiet = inner.awake.get(&chain.id).is_some_and(|&last| now >= last + REST_AFTER);
                let well = chain.serving().count() >= chain.id.min_in_sync(Level::Quorum)
                    && !chain.serving().any(|node| inner.down.contains_key(&node));
                if quiet && chain.settled && well && !chain.rest.is_resting() {
                    inner.awake.remove(&chain.id);
                    let data = inner.chains.entry(chain.id).or_default();
                    data.synced_to(data.position());
                    events.push(rest(chain));
                } else if quiet {
                    inner.awake.insert(chain.id, now);
                }
            }
        }
        if !events.is_empty() {
            self.submit(CommandKind::Cluster(events));
        }
    }

    pub async fn storage(
        self: &Arc<Self>,
        node: StorageId,
        request: StorageRequest,
        payload: Vec<Bytes>,
    ) -> Result<(StorageResponse, Bytes)> {
        let (response, payload) = match request {
            StorageRequest::Mutate(mutate) => {
                let (chain, epoch, sync) = (mutate.chain, mutate.epoch, mutate.sync);
                let info = self.admit(node, chain, epoch, mutate.id.session, Some(mutate.level))?;
                self.wake(&info);
                let answer = self.data(chain, |data| data.mutate(epoch, &mutate, &payload));
                self.log(|| {
                    let what = &mutate.mutation;
                    format!(
                        "   {} cut {} {} {what:?}: {answer:?}",
                        mutate.id.session, mutate.cut, mutate.chunk
                    )
                });
                let version = answer?;
                if sync {
                    self.sync(chain, epoch).await?;
                }
                (StorageResponse::Mutated { version }, Bytes::new())
            }
            StorageRequest::Read {
                chain,
                epoch,
                chunk,
                first,
                blocks,
                level,
                session,
                ..
            } => {
                let info = self.admit(node, chain, epoch, session, None)?;
                let able = match level {
                    Level::Quorum => info.quorum_readers().any(|member| member == node),
                    Level::One | Level::All => info.serving().any(|member| member == node),
                };
                if !able {
                    return Err(ErrorCode::NotInChain.into());
                }
                let tombstones = self.servers.tombstones;
                let (version, runs, payload) = self.data(chain, |data| data.read(chunk, first, blocks, tombstones))?;
                (StorageResponse::Read { version, runs }, payload)
            }
            StorageRequest::Sync {
                chain,
                epoch,
                level,
                since,
                written,
                session,
            } => {
                let info = self.admit(node, chain, epoch, session, Some(level))?;
                let answers_since = info.answers_since(written);
                if since < answers_since {
                    return Err(Error::new(
                        ErrorCode::UnsyncedLost,
                        format!("chain {chain} answers since epoch {answers_since}, not {since}"),
                    ));
                }
                self.sync(chain, epoch).await?;
                (StorageResponse::Synced, Bytes::new())
            }
            StorageRequest::RemoveRange {
                chain,
                epoch,
                data_ids,
                from,
                cut,
                session,
                ..
            } => {
                let info = self.admit(node, chain, epoch, session, Some(Level::One))?;
                self.wake(&info);
                let chunks = self.data(chain, |data| Ok(data.remove_range(epoch, &data_ids, from, cut)))?;
                self.log(|| {
                    format!("   {session} cut {cut} chain {chain} {data_ids:?} from {from}: {chunks} chunks removed")
                });
                (StorageResponse::RangeRemoved { chunks }, Bytes::new())
            }
            StorageRequest::FileEnd {
                chain,
                epoch,
                data: id,
                from,
            } => {
                self.admit(node, chain, epoch, SessionId::SYSTEM, Some(Level::One))?;
                let end = self.data(chain, |data| Ok(data.file_end(id, from)))?;
                (StorageResponse::FileEnd(end), Bytes::new())
            }
            StorageRequest::FileRuns {
                chain,
                epoch,
                data: id,
                from,
                wanted,
                ..
            } => {
                self.admit(node, chain, epoch, SessionId::SYSTEM, Some(Level::One))?;
                let runs = self.data(chain, |data| Ok(data.file_runs(id, from, wanted)))?;
                (StorageResponse::FileRuns(runs), Bytes::new())
            }
            // These nodes keep no old blocks.
            StorageRequest::Snapshots(_) => (StorageResponse::Synced, Bytes::new()),
            StorageRequest::Recheck { .. } => (StorageResponse::Rechecking, Bytes::new()),
            other => panic!("no mount asks for {other:?}"),
        };
        Ok((response, payload))
    }

    fn data<T>(&self, chain: ChainId, with: impl FnOnce(&mut ChainData) -> Result<T>) -> Result<T> {
        with(self.inner().chains.entry(chain).or_default())
    }

    /// Returns the chain if `node` may serve the request in this epoch. `level` is set for requests
    /// that only the head serves.
    fn admit(
        &self,
        node: StorageId,
        chain: ChainId,
        epoch: Epoch,
        session: SessionId,
        level: Option<Level>,
    ) -> Result<ChainInfo> {
        let table = self.state.routing();
        let refused = |code, what: &str| Err(Error::new(code, format!("storage-{node}, chain {chain}: {what}")));
        if self.inner().down.contains_key(&node) {
            return refused(ErrorCode::Unreachable, "it is down");
        }
        let Some(info) = table.chain(chain) else {
            return refused(ErrorCode::NotInChain, "there is no such chain");
        };
        if info.epoch != epoch {
            return refused(ErrorCode::StaleEpoch, "another epoch");
        }
        if self.servers.refuse_evicted && session != SessionId::SYSTEM && !self.state.has_session(session).unwrap() {
            return refused(ErrorCode::SessionExpired, "that session has ended");
        }
        match level {
            Some(_) if info.head() != Some(node) => return refused(ErrorCode::NotInChain, "not the head"),
            Some(level) if info.serving().count() < chain.min_in_sync(level) => {
                return refused(ErrorCode::TooFewReplicas, "too few in sync");
            }
            _ => {}
        }
        // The head cannot answer while the members that must acknowledge with it are dead, even if
        // the group has not noticed yet.
        let mut needed = info.serving().take(level.map_or(1, Level::min_in_sync));
        let inner = self.inner();
        if level.is_some() && needed.any(|member| inner.down.contains_key(&member)) {
            drop(inner);
            return refused(ErrorCode::Timeout, "its successor does not answer");
        }
        Ok(info.clone())
    }

    fn wake(&self, info: &ChainInfo) {
        let newly = {
            let mut inner = self.inner();
            inner.awake.insert(info.id, Instant::now()).is_none()
        };
        if info.rest.is_resting() {
            self.submit(CommandKind::Cluster(vec![rest(info)]));
        } else if newly {
            self.poke();
        }
    }

    /// Syncs everything that the chain has now to its disks.
    async fn sync(&self, chain: ChainId, epoch: Epoch) -> Result<()> {
        let (position, losses, disk_ms) = {
            let mut inner = self.inner();
            let data = inner.chains.entry(chain).or_default();
            let found = (data.position(), data.losses);
            (found.0, found.1, inner.dice.between(1, 6))
        };
        tokio::time::sleep(Duration::from_millis(disk_ms)).await;
        let table = self.state.routing();
        let mut inner = self.inner();
        let dead = |node| inner.down.contains_key(&node);
        let info = table.chain(chain);
        if info.is_none_or(|info| info.epoch != epoch || info.serving().take(2).any(dead)) {
            return Err(ErrorCode::StaleEpoch.into());
        }
        let data = inner.chains.entry(chain).or_default();
        if data.losses != losses {
            return Err(ErrorCode::StaleEpoch.into());
        }
        data.synced_to(position);
        Ok(())
    }

    /// The length that the group has for an inode. `None` if the inode is not a regular file, or if
    /// the group must first find its length in the chunks.
    pub fn reported_length(&self, inode: InodeId) -> Option<u64> {
        use dfs_namespace::{Body, InodeRow};
        let row: InodeRow =
            dfs_namespace::store::get(self.state.store(), &dfs_namespace::store::keys::inode(inode)).unwrap()?;
        match row.body {
            Body::Regular { length_bytes, .. } if !row.is_growing() => Some(length_bytes),
            _ => None,
        }
    }

    pub fn nodes_of(&self, chain: ChainId) -> Vec<StorageId> {
        let table = self.state.routing();
        table
            .chain(chain)
            .map_or_else(Vec::new, |info| info.members.iter().map(|member| member.node).collect())
    }
}

fn describe(info: &ChainInfo) -> String {
    let members: Vec<_> = info
        .members
        .iter()
        .map(|member| format!("{} {}", member.node, member.state))
        .collect();
    format!(
        "epoch {} revived {} headed {} [{}]",
        info.epoch,
        info.revived,
        info.headed,
        members.join(", ")
    )
}

fn up(node: StorageId, incarnation: Incarnation, address: SocketAddr) -> ClusterEvent {
    ClusterEvent::NodeUp {
        node,
        incarnation,
        store: StoreId::default(),
        address,
    }
}

fn rest(chain: &ChainInfo) -> ClusterEvent {
    ClusterEvent::Rest {
        chain: chain.id,
        epoch: chain.epoch,
        rest: chain.rest.next(),
    }
}

fn needs_mending(chain: &ChainInfo) -> Option<ClusterEvent> {
    let (id, epoch) = (chain.id, chain.epoch);
    let syncing = chain.members.iter().find(|member| member.state == MemberState::Syncing);
    if let Some(member) = syncing {
        let node = member.node;
        return Some(ClusterEvent::Resynced { chain: id, epoch, node });
    }
    (!chain.settled).then_some(ClusterEvent::Settled { chain: id, epoch })
}
