//! The requests of a mount or a mover.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::erasure::ErasureSet;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::{BlockRun, MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, DataId, Epoch, Error, ErrorCode, InodeId, Layout,
    Level, RequestId, Result, RoutingTable, SequenceNumber, SessionId, StorageId, VolumeId,
};
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_shard::{BLOCK_BYTES, ShardSink, ShardSource};
use dfs_storage::driver::shard_id;

use crate::schedule::Kind;
use crate::tasks::Port;

pub(super) const PAUSE_MS: u64 = 60;

/// A mover gives up after so many attempts of a write.
const MOVER_TRIES: u64 = 4;

/// No retry changes these answers.
const FINAL: [ErrorCode; 4] = [
    ErrorCode::StaleInode,
    ErrorCode::StaleCut,
    ErrorCode::ConditionFailed,
    ErrorCode::UnsyncedLost,
];

pub(super) fn entry(change: NamespaceChange) -> Attributes {
    match change {
        NamespaceChange::Entry { attributes, .. } => attributes,
        other => panic!("{other:?} is no entry"),
    }
}

pub(super) struct Mount {
    pub(super) port: Port,
    pub(super) session: SessionId,
    sequence: Cell<u64>,
    table: RefCell<Arc<RoutingTable>>,
}

impl Mount {
    /// It can only read.
    pub(super) async fn new(port: Port) -> Self {
        let table = RefCell::new(port.with(|world| world.group.decided()).await);
        Self {
            port,
            session: SessionId::SYSTEM,
            sequence: Cell::new(0),
            table,
        }
    }

    pub(super) async fn with_session(port: Port) -> Self {
        loop {
            if let Some(Outcome::SessionOpened(session)) =
                port.propose(CommandKind::OpenSession { label: String::new() }).await
            {
                return Self {
                    session,
                    ..Self::new(port).await
                };
            }
        }
    }

    fn next(&self) -> SequenceNumber {
        self.sequence.update(|it| it + 1);
        SequenceNumber(self.sequence.get())
    }

    pub(super) fn table(&self) -> Arc<RoutingTable> {
        self.table.borrow().clone()
    }

    /// Pauses, and fetches the routing table.
    pub(super) async fn refresh(&self) {
        self.port.sleep(PAUSE_MS).await;
        if let Ok(table) = self.port.at_leader(|world| world.group.decided()).await {
            self.table.replace(table);
        }
    }

    pub(super) async fn change(&self, op: NamespaceOp) -> Result<NamespaceChange> {
        let sequence = self.next();
        let request = ChangeRequest {
            session: self.session,
            sequence,
            answered_below: sequence,
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        };
        loop {
            match self.port.propose(CommandKind::Change(request.clone())).await {
                Some(Outcome::Change(answer)) => return answer,
                Some(other) => panic!("{request:?} was answered with {other:?}"),
                None => {}
            }
        }
    }

    /// `None`: it is removed.
    pub(super) async fn attributes(&self, inode: InodeId) -> Option<Attributes> {
        loop {
            if let Ok(found) = self.port.at_leader(move |world| world.group.attributes(inode)).await {
                return found;
            }
        }
    }

    pub(super) fn chain_of(&self, layout: Layout) -> ChainId {
        layout
            .chain_of(&self.table().tables[&layout.table], ChunkIndex(0))
            .unwrap()
    }

    pub(super) fn head(&self, chain: ChainId) -> Result<(StorageId, Epoch)> {
        let table = self.table();
        let head = table.chain(chain).and_then(|info| Some((info.head()?, info.epoch)));
        head.ok_or(ErrorCode::TooFewReplicas.into())
    }

    pub(super) async fn count(&self, kind: Kind) {
        self.port.with(move |world| world.fired(kind)).await;
    }

    /// Repeats a request until the head accepts it, or refuses it for good.
    pub(super) async fn ask_head(
        &self,
        chain: ChainId,
        request: impl Fn(Epoch) -> StorageRequest,
        payload: Bytes,
        tries: u64,
    ) -> Result<StorageResponse> {
        for _ in 0..tries {
            if let Ok((head, epoch)) = self.head(chain) {
                match self.port.ask(head, request(epoch), payload.clone()).await {
                    Ok((response, _)) => return Ok(response),
                    Err(error) if FINAL.contains(&error.code) => return Err(error),
                    Err(_) => {}
                }
            }
            self.refresh().await;
        }
        Err(ErrorCode::Timeout.into())
    }

    /// A new request to write whole blocks from the first on, and to sync them.
    pub(super) fn writing(
        &self,
        (chain, chunk): (ChainId, ChunkId),
        (level, cut): (Level, CutEpoch),
        blocks: u32,
    ) -> MutateRequest {
        MutateRequest {
            chain,
            epoch: Epoch(0),
            chunk,
            id: RequestId {
                session: self.session,
                channel: 0,
                sequence: self.next(),
            },
            level,
            sync: true,
            uncut_since: None,
            cut,
            mutation: Mutation::Write {
                first: BlockIndex(0),
                blocks,
                last_length_bytes: BLOCK_SIZE_BYTES as u32,
                conditions: Vec::new(),
            },
            volume: VolumeId::DEFAULT,
            warrant: None,
        }
    }

    pub(super) async fn mutate(&self, request: &MutateRequest, payload: Bytes, tries: u64) -> Result<ChunkVersion> {
        let in_epoch = |epoch| {
            StorageRequest::Mutate(MutateRequest {
                epoch,
                ..request.clone()
            })
        };
        match self.ask_head(request.chain, in_epoch, payload, tries).await? {
            StorageResponse::Mutated { version } => Ok(version),
            other => panic!("a write was answered with {other:?}"),
        }
    }

    pub(super) async fn write_copy(&self, place: (ChainId, ChunkId), payload: Bytes) -> Result<()> {
        let request = self.writing(
            place,
            (Level::All, CutEpoch::NONE),
            (payload.len() / BLOCK_BYTES) as u32,
        );
        self.mutate(&request, payload, MOVER_TRIES).await.map(drop)
    }

    /// Asks the members in turn, since one may have a damaged copy.
    pub(super) async fn read(
        &self,
        (chain, chunk): (ChainId, ChunkId),
        blocks: Range<u32>,
    ) -> Result<(Vec<BlockRun>, Bytes)> {
        let (table, mut last) = (self.table(), Error::from(ErrorCode::TooFewReplicas));
        let info = table.chain(chain).unwrap();
        for member in info.serving() {
            let request = StorageRequest::Read {
                chain,
                epoch: info.epoch,
                chunk,
                first: BlockIndex(blocks.start),
                blocks: blocks.len() as u32,
                level: Level::Quorum,
                not_before: ChunkVersion::NONE,
                session: SessionId::SYSTEM,
                snapshot: None,
                only_digest: false,
            };
            match self.port.ask(member, request, Bytes::new()).await {
                Ok((StorageResponse::Read { runs, .. }, payload)) => return Ok((runs, payload)),
                Ok((other, _)) => panic!("a read was answered with {other:?}"),
                Err(error) => last = error,
            }
        }
        if last.code == ErrorCode::StaleInode {
            self.count(Kind::RemovedFile).await;
        }
        Err(last)
    }

    pub(super) fn shards(&self, data: DataId, layout: Layout) -> Shards<'_> {
        let (set, _) = self.chain_of(layout).shard().unwrap();
        Shards {
            mount: self,
            set,
            chunk: ChunkId::new(data, ChunkIndex(0)),
        }
    }
}

pub(super) struct Shards<'a> {
    mount: &'a Mount,
    set: ErasureSet,
    chunk: ChunkId,
}

impl Shards<'_> {
    fn place(&self, shard: usize) -> (ChainId, ChunkId) {
        (self.set.chain(shard), shard_id(self.set.chain(shard), self.chunk))
    }
}

impl ShardSource for Shards<'_> {
    fn is_served(&self, shard: usize) -> bool {
        self.mount.head(self.set.chain(shard)).is_ok()
    }

    async fn read(&self, shard: usize, blocks: Range<u32>) -> Result<(Vec<BlockRun>, Bytes)> {
        self.mount.read(self.place(shard), blocks).await
    }
}

impl ShardSink for Shards<'_> {
    async fn write(&self, shard: usize, payload: Bytes) -> Result<()> {
        self.mount.write_copy(self.place(shard), payload).await
    }
}
