//! Requests to chains. Each request goes to the right member in the right epoch, and is repeated
//! until it succeeds or the deadline has passed.
//!
//! Invariants: a retry of a mutation has the same `RequestId`. When a chain gets another epoch, a
//! request to it is dropped at once and sent to the new configuration, instead of waiting for a
//! dead head to time out. A write is not even sent while the chain has fewer replicas in sync than
//! its level needs.

mod capabilities;
mod changes;
mod confirmation;
mod delivery;
mod members;
mod reason;
pub(crate) mod shards;
mod signing;
mod turns;
mod wallet;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use dfs_common::clone::Layer;
use dfs_common::wire::Lane;
use dfs_common::wire::storage::{
    BlockRun, FileRuns, MutateRequest, Mutation, RunsWanted, StorageRequest, StorageResponse,
};
use dfs_common::wire::warrant::Deed;
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, ErrorCode, InodeId, Layout, Level,
    Location, RequestId, Result, SequenceNumber, SessionId, SnapshotSlot, StorageId, VolumeId,
};
use dfs_crypto::Signer;
use dfs_file::seen::SeenVersions;
use dfs_net::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;

use crate::meta::Session;
use crate::network::ClientNetwork;
use crate::routing::RoutingCache;
use changes::{ChangeGuard, Changes};
use members::{Ask, Target, of_head};
use reason::Reason;
use turns::Turns;

/// When each node was outvoted.
type Distrust = std::collections::BTreeMap<StorageId, Instant>;

pub(crate) struct Chunks {
    network: ClientNetwork,
    routing: Arc<RoutingCache>,
    session: Arc<Session>,
    sequence: AtomicU64,
    seen: Mutex<SeenVersions>,
    /// Chains that this mount has ever changed at ONE.
    at_one: Mutex<BTreeSet<ChainId>>,
    changes: Changes,
    turns: Turns,
    wallet: Mutex<wallet::Wallet>,
    location: RwLock<Location>,
    /// `None`: one member's answer to a read is believed.
    distrust: Option<Mutex<Distrust>>,
    /// `None`: the cluster is in memory.
    signer: Option<Signer>,
    signs: AtomicBool,
}

/// A member's answer.
struct MemberAnswer {
    node: StorageId,
    /// The epoch of the request. The chain acknowledged it in this epoch or a later one.
    epoch: Epoch,
    response: StorageResponse,
    payload: Bytes,
}

/// Blocks of a chunk as one member has them.
pub(crate) struct MemberBlocks {
    pub(crate) node: StorageId,
    /// The version of the chunk; `NONE` if the member does not know the chunk.
    pub(crate) version: ChunkVersion,
    /// In block order, without the holes.
    pub(crate) runs: Vec<BlockRun>,
    /// For each run its seals, followed by its ciphertexts.
    pub(crate) payload: Bytes,
}

/// The blocks of a file, or of one of its bases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredData {
    /// For capabilities and messages.
    pub(crate) inode: InodeId,
    pub(crate) data: DataId,
    pub(crate) layout: Layout,
    pub(crate) snapshot: Option<SnapshotSlot>,
}

impl StoredData {
    pub(crate) const fn own(inode: InodeId, data: DataId, layout: Layout) -> Self {
        Self {
            inode,
            data,
            layout,
            snapshot: inode.snapshot(),
        }
    }

    pub(crate) const fn of_base(inode: InodeId, layer: &Layer) -> Self {
        Self {
            inode,
            data: layer.base.data,
            layout: layer.layout,
            snapshot: layer.base.slot(),
        }
    }
}

/// When a mutation becomes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// Before it is acknowledged.
    Now,
    /// With the next sync of its chain.
    Later,
}

/// A mutation's position in the history of its chain.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WriteReceipt {
    pub(crate) version: ChunkVersion,
    pub(crate) epoch: Epoch,
}

impl Chunks {
    pub(crate) fn new(network: ClientNetwork, routing: Arc<RoutingCache>, session: Arc<Session>) -> Self {
        Self {
            network,
            routing,
            session,
            sequence: AtomicU64::new(1),
            seen: Mutex::default(),
            at_one: Mutex::default(),
            distrust: None,
            signer: None,
            signs: AtomicBool::new(false),
            changes: Changes::default(),
            turns: Turns::default(),
            wallet: Mutex::new(wallet::Wallet::new()),
            location: RwLock::new(Location {
                machine: dfs_net::machine::host_name(),
                ..Location::default()
            }),
        }
    }

    /// Confirms reads and signs writes if the configuration says so.
    pub(crate) fn in_mode_of(self, config: &dfs_common::config::ClusterConfig) -> Result<Self> {
        Ok(Self {
            distrust: (config.byzantine || config.confirm_reads).then(Mutex::default),
            signer: self.network.credentials().as_ref().map(Signer::new).transpose()?,
            signs: AtomicBool::new(config.signs_writes()),
            ..self
        })
    }

    pub(crate) fn routing(&self) -> &RoutingCache {
        &self.routing
    }

    fn begin_change(&self, (chain, data): (ChainId, DataId), level: Level) -> ChangeGuard<'_> {
        if level == Level::One {
            self.at_one.lock().insert(chain);
        }
        self.changes.begin(data)
    }

    /// Rises with this mount's changes of a file. `None`: one is in progress.
    pub(crate) fn changes(&self, data: DataId) -> Option<u64> {
        self.changes.count(data)
    }

    pub(crate) fn set_domains(&self, rack: Option<String>, site: Option<String>) {
        let mut own = self.location.write();
        (own.rack, own.site) = (rack, site);
    }

    /// Puts what was written at ONE on a second disk. A snapshot could not get it back from a head
    /// that returns later.
    pub(crate) async fn sync_to_quorum(&self, deadline: Instant) -> Result<()> {
        let chains = self.at_one.lock().clone();
        for chain in chains {
            let whose = (self.session.id(), InodeId(0));
            self.sync(chain, Level::Quorum, (Epoch(u64::MAX), Level::Quorum), whose, deadline)
                .await?;
        }
        Ok(())
    }

    pub(crate) fn next_mutation(&self) -> u64 {
        self.sequence.load(Ordering::Relaxed)
    }

    pub(crate) fn continue_at(&self, next_mutation: u64) {
        self.sequence.store(next_mutation, Ordering::Relaxed);
    }

    /// An id for one mutation, to be used for all its attempts.
    pub(crate) fn request_id(&self, session: SessionId, chain: ChainId) -> RequestId {
        RequestId {
            session,
            channel: chain.0,
            sequence: SequenceNumber(self.sequence.fetch_add(1, Ordering::Relaxed)),
        }
    }

    pub(crate) async fn mutate(
        &self,
        chain: ChainId,
        (inode, chunk): (InodeId, ChunkId),
        (session, cut, volume): (SessionId, CutEpoch, VolumeId),
        (level, durability): (Level, Durability),
        mutation: &Mutation,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<WriteReceipt> {
        let _changing = self.begin_change((chain, chunk.data), level);
        // Those ahead of it end by their deadlines, which are earlier or little later.
        let _turn = self.turns.take(chunk).await;
        let id = self.request_id(session, chain);
        let what = || format!("{} inode {inode} chunk {}", doing(mutation), chunk.index);
        let ask = Ask {
            level,
            lane: Lane::Bulk,
            ..of_head((chain, inode), deadline, &what)
        };
        let request = MutateRequest {
            chain,
            epoch: Epoch(0),
            chunk,
            id,
            level,
            sync: durability == Durability::Now,
            uncut_since: None,
            cut,
            mutation: mutation.clone(),
            volume,
            warrant: None,
        };
        let build = |epoch, warrant| {
            StorageRequest::Mutate(MutateRequest {
                epoch,
                warrant,
                ..request.clone()
            })
        };
        let payload = [payload];
        let answer = self
            .drive_signed(&ask, &|| request.deed(&payload[0]), &build, &payload)
            .await?;
        match answer.response {
            StorageResponse::Mutated { version } => {
                self.seen.lock().note(chunk, version);
                let epoch = answer.epoch;
                Ok(WriteReceipt { version, epoch })
            }
            _ => Err(Reason::Mismatch("a mutation").into()),
        }
    }

    /// Reads blocks of a chunk from the head, once they are safe at QUORUM. They are the base for a
    /// write that covers a block only in part.
    pub(crate) async fn read_latest(
        &self,
        chain: ChainId,
        (inode, chunk): (InodeId, ChunkId),
        (first, blocks): (BlockIndex, u32),
        (session, write_level): (SessionId, Level),
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let request = ReadRequest::new(chain, (inode, chunk), (first, blocks), (session, Level::Quorum));
        // The write level, since the write that follows needs that many members.
        self.read_from(Target::Head, write_level, request, &[], deadline).await
    }

    /// Reads blocks of a chunk from one member.
    pub(crate) async fn read(
        &self,
        chain: ChainId,
        (inode, snapshot, chunk): (InodeId, Option<SnapshotSlot>, ChunkId),
        (first, blocks): (BlockIndex, u32),
        (session, level): (SessionId, Level),
        avoid: &[StorageId],
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let turn = (chunk.data.spread() as usize).wrapping_add(chunk.index.0 as usize);
        let mut request = ReadRequest {
            snapshot,
            ..ReadRequest::new(chain, (inode, chunk), (first, blocks), (session, level))
        };
        let mut target = Target::Reader { turn };
        if level == Level::One {
            let seen = self.seen.lock();
            match seen.of(chunk) {
                Some(version) => request.not_before = version,
                // The version may have been forgotten here. The head has the newest.
                None if seen.has_forgotten() => target = Target::Head,
                None => {}
            }
        }
        match self.read_from(target, level, request, avoid, deadline).await {
            // A member that lags would show zeros for an inline file that has just moved.
            Ok(found) if level == Level::One && found.version.is_none() && chunk.index.0 == 0 && avoid.is_empty() => {
                self.read_from(Target::Head, level, request, &[], deadline).await
            }
            // If even the head has an older version, the newest was lost with an earlier head.
            Err(error) if error.code == ErrorCode::Behind => {
                let answer = self.read_from(Target::Head, level, request, &[], deadline).await;
                if let Err(error) = &answer
                    && error.code == ErrorCode::Behind
                {
                    self.seen.lock().forget(chunk);
                    tracing::warn!(
                        inode = inode.0,
                        chunk = chunk.index.0,
                        "data that was read or written at ONE was lost with the replica that had it: {error}"
                    );
                }
                answer
            }
            answer => answer,
        }
    }

    fn read_from<'a>(
        &'a self,
        target: Target,
        level: Level,
        read: ReadRequest,
        avoid: &'a [StorageId],
        deadline: Instant,
    ) -> BoxFuture<'a, Result<MemberBlocks>> {
        Box::pin(async move {
            let found = match &self.distrust {
                Some(distrust) => {
                    Box::pin(self.read_confirmed(distrust, (target, level, read), avoid, deadline)).await?
                }
                None => self.read_once(target, level, read, avoid, deadline).await?,
            };
            self.seen.lock().note(read.chunk, found.version);
            Ok(found)
        })
    }

    async fn read_once(
        &self,
        target: Target,
        level: Level,
        read: ReadRequest,
        avoid: &[StorageId],
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let (inode, chunk) = (read.inode, read.chunk);
        let what = || format!("read of inode {inode} chunk {}", chunk.index);
        let ask = Ask {
            inode,
            chain: read.chain,
            level,
            target,
            lane: Lane::Bulk,
            deadline,
            avoid,
            what: &what,
        };
        let answer = self.drive(&ask, &|epoch| read.in_epoch(epoch), &[]).await?;
        match answer.response {
            StorageResponse::Read { runs, version } => Ok(MemberBlocks {
                node: answer.node,
                version,
                runs,
                payload: answer.payload,
            }),
            _ => Err(Reason::Mismatch("a read").into()),
        }
    }

    /// Makes everything that this chain has acknowledged durable, on as many replicas as the level
    /// requires. `since` and `written` tell which part of it the caller means; see
    /// [`StorageRequest::Sync`].
    pub(crate) async fn sync(
        &self,
        chain: ChainId,
        level: Level,
        (since, written): (Epoch, Level),
        (session, inode): (SessionId, InodeId),
        deadline: Instant,
    ) -> Result<()> {
        let what = || match inode {
            InodeId(0) => "sync of what this mount has written".to_owned(),
            _ => format!("fsync of inode {inode}"),
        };
        let ask = Ask {
            level,
            ..of_head((chain, inode), deadline, &what)
        };
        let build = |epoch| StorageRequest::Sync {
            chain,
            epoch,
            level,
            since,
            written,
            session,
        };
        match self.drive(&ask, &build, &[]).await?.response {
            StorageResponse::Synced => Ok(()),
            _ => Err(Reason::Mismatch("a sync").into()),
        }
    }

    /// Removes every chunk of an inode at or after `from` on this chain. Returns the epoch of the
    /// request that was answered.
    pub(crate) async fn remove_range(
        &self,
        chain: ChainId,
        level: Level,
        (inode, data): (InodeId, DataId),
        from: ChunkIndex,
        (session, cut, volume): (SessionId, CutEpoch, VolumeId),
        deadline: Instant,
    ) -> Result<Epoch> {
        let _changing = self.begin_change((chain, data), level);
        let what = || format!("truncate of inode {inode} from chunk {from}");
        let ask = Ask {
            level,
            ..of_head((chain, inode), deadline, &what)
        };
        let build = |epoch, warrant| StorageRequest::RemoveRange {
            chain,
            epoch,
            data_ids: vec![data],
            from,
            cut,
            session,
            volume,
            warrant,
        };
        let answer = self
            .drive_signed(&ask, &|| Deed::of_range(&[data], from, cut), &build, &[])
            .await?;
        match answer.response {
            StorageResponse::RangeRemoved { .. } => Ok(answer.epoch),
            _ => Err(Reason::Mismatch("a removal").into()),
        }
    }

    /// Where the inode's data at or after chunk `from` ends on this chain, if there is any.
    pub(crate) async fn file_end(
        &self,
        chain: ChainId,
        (inode, data): (InodeId, DataId),
        from: ChunkIndex,
        deadline: Instant,
    ) -> Result<Option<(ChunkIndex, u32)>> {
        let what = || format!("the end of inode {inode}");
        let ask = of_head((chain, inode), deadline, &what);
        let build = |epoch| StorageRequest::FileEnd {
            chain,
            epoch,
            data,
            from,
        };
        match self.drive(&ask, &build, &[]).await?.response {
            StorageResponse::FileEnd(end) => Ok(end),
            _ => Err(Reason::Mismatch("a request for a file's end").into()),
        }
    }

    /// The blocks that the inode has on this chain, starting at `from`.
    pub(crate) async fn file_runs(
        &self,
        chain: ChainId,
        StoredData {
            inode, data, snapshot, ..
        }: StoredData,
        from: (ChunkIndex, BlockIndex),
        wanted: RunsWanted,
        deadline: Instant,
    ) -> Result<FileRuns> {
        let what = || format!("the blocks of inode {inode}");
        let ask = of_head((chain, inode), deadline, &what);
        let build = |epoch| StorageRequest::FileRuns {
            chain,
            epoch,
            data,
            from,
            wanted,
            snapshot,
        };
        match self.drive(&ask, &build, &[]).await?.response {
            StorageResponse::FileRuns(runs) => Ok(runs),
            _ => Err(Reason::Mismatch("a request for a file's blocks").into()),
        }
    }

    /// The newest version of a chunk that this mount has seen.
    pub(crate) fn seen(&self, chunk: ChunkId) -> Option<ChunkVersion> {
        self.seen.lock().of(chunk)
    }

    /// The newest versions that this mount has seen of a file's chunks.
    pub(crate) fn seen_of(&self, data: DataId) -> Vec<(ChunkIndex, ChunkVersion)> {
        self.seen.lock().of_data(data)
    }

    /// Whether the head of the chain has an older version of the chunk than this one. If so, the
    /// version is forgotten here.
    pub(crate) async fn lost_since(
        &self,
        chain: ChainId,
        (inode, chunk): (InodeId, ChunkId),
        version: ChunkVersion,
        session: SessionId,
        deadline: Instant,
    ) -> Result<bool> {
        let request = ReadRequest {
            not_before: version,
            ..ReadRequest::new(chain, (inode, chunk), (BlockIndex(0), 1), (session, Level::One))
        };
        match self.read_from(Target::Head, Level::One, request, &[], deadline).await {
            Ok(_) => Ok(false),
            Err(error) if error.code == ErrorCode::Behind => {
                self.seen.lock().forget(chunk);
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct ReadRequest {
    /// For capabilities and messages. Storage nodes do not learn it.
    inode: InodeId,
    chain: ChainId,
    chunk: ChunkId,
    first: BlockIndex,
    blocks: u32,
    level: Level,
    not_before: ChunkVersion,
    session: SessionId,
    snapshot: Option<SnapshotSlot>,
    only_digest: bool,
}

impl ReadRequest {
    const fn new(
        chain: ChainId,
        (inode, chunk): (InodeId, ChunkId),
        (first, blocks): (BlockIndex, u32),
        (session, level): (SessionId, Level),
    ) -> Self {
        Self {
            inode,
            chain,
            chunk,
            first,
            blocks,
            level,
            not_before: ChunkVersion::NONE,
            session,
            snapshot: inode.snapshot(),
            only_digest: false,
        }
    }

    const fn in_epoch(self, epoch: Epoch) -> StorageRequest {
        StorageRequest::Read {
            chain: self.chain,
            epoch,
            chunk: self.chunk,
            first: self.first,
            blocks: self.blocks,
            level: self.level,
            not_before: self.not_before,
            session: self.session,
            snapshot: self.snapshot,
            only_digest: self.only_digest,
        }
    }
}

fn doing(mutation: &Mutation) -> &'static str {
    match mutation {
        Mutation::Write { .. } => "write to",
        Mutation::Punch { .. } | Mutation::Remove => "cut of",
    }
}
