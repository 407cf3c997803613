//! Obstacles: what must happen before a request can be answered. Other sessions must return their
//! holds or lock delegations, and the length of a file that was left growing must be found.
//!
//! A mount that holds a file may write and sync it without a message to the metadata group (see
//! `WriteCommit::growing`). If the mount dies or loses its hold, only the chunks show how long the
//! file became. The next request that needs the file asks the heads of its chains, which have every
//! acknowledged write. (CephFS probes the objects beyond the length that a client last reported;
//! 3FS asks its storage nodes for the last chunk.) Nobody writes to the file meanwhile: the former
//! holder is refused, and everybody else waits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChainId, ChainTableId, ChunkIndex, Error, InodeId, Result, RetryClass, RoutingTable, SessionId};
use dfs_lease::Access;
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::info;

use crate::service::ask::Ask;
use crate::service::request_error::RequestError;
use crate::service::shared::Shared;
use dfs_namespace::command::CommandKind;
use dfs_namespace::{Growing, Obstacle};

/// Pause between two attempts at one chain, unless the routing table changes first.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Pause between two checks whether every storage node knows that a session has ended. They all
/// learn it within one heartbeat.
const FENCE_LOOK: Duration = Duration::from_millis(5);

/// Time that a head has for one answer.
const CALL_DEADLINE: Duration = Duration::from_secs(1);

/// Time reserved for putting the length through consensus, or for returning the reason of a
/// failure.
const RESERVE: Duration = Duration::from_millis(100);

/// Why an obstacle is still there.
#[derive(Debug, thiserror::Error)]
enum ObstacleError {
    #[error("session {0} has ended, and not every storage node has heard of it yet: try again")]
    Unfenced(SessionId),
    #[error(
        "inode {inode}: its writer ended without reporting its length, and chain {chain} does not tell it: {error}"
    )]
    LengthUnknown {
        inode: InodeId,
        chain: ChainId,
        error: Error,
    },
    #[error("inode {inode}: there is no chain table {table}")]
    NoTable { inode: InodeId, table: ChainTableId },
}

dfs_common::error_code!(ObstacleError {
    Unfenced | LengthUnknown => Overloaded,
    NoTable => TooFewReplicas,
});

impl Shared {
    /// Waits until the obstacle is gone.
    pub(crate) async fn clear(self: &Arc<Self>, obstacle: Obstacle, until: Instant) -> Result<()> {
        match obstacle {
            Obstacle::Held { inode, hold } => {
                self.recall_holds(hold, Some((vec![inode], Access::Change)), until)
                    .await
            }
            Obstacle::Allowance(hold) => self.recall_holds(hold, None, until).await,
            Obstacle::Locks { inode, session } => self.recall_locks(inode, session, until).await,
            Obstacle::Growing(growing) => {
                self.fence_off(growing.hold.session, until).await?;
                self.find_length(growing, until).await
            }
        }
    }

    /// If the session has ended, waits until every storage node refuses it. Otherwise a node could
    /// acknowledge a write after the length was found, and that write would be cut off.
    pub(crate) async fn fence_off(&self, session: SessionId, until: Instant) -> Result<()> {
        let (_, list) = self.state.live_sessions()?;
        if list.admits(session) {
            return Ok(());
        }
        let mut since = None;
        loop {
            let (asked, known) = self.ask(|reply| Ask::Fenced(since, reply)).await?;
            if known {
                return Ok(());
            }
            since = Some(asked);
            if Instant::now() + FENCE_LOOK >= until {
                return Err(ObstacleError::Unfenced(session).into());
            }
            tokio::time::sleep(FENCE_LOOK).await;
        }
    }

    async fn find_length(self: &Arc<Self>, growing: Growing, until: Instant) -> Result<()> {
        let from = growing.layout.chunk_of(growing.length_bytes);
        let chains: Option<BTreeSet<ChainId>> = {
            let routing = self.routing.borrow();
            let table = routing.tables.get(&growing.layout.table);
            table.map(|table| growing.layout.chains(table).collect())
        };
        let Some(chains) = chains else {
            return Err(ObstacleError::NoTable {
                inode: growing.inode,
                table: growing.layout.table,
            }
            .into());
        };
        let mut calls = JoinSet::new();
        for chain in chains {
            let asker = EndFinder {
                routing: self.routing.clone(),
                storage: Arc::clone(&self.storage),
            };
            calls.spawn(trace::follow(
                async move { asker.end_on(chain, growing, from, until).await },
            ));
        }
        let mut length_bytes = growing.length_bytes;
        while let Some(end) = calls.join_next().await {
            let end = end.map_err(RequestError::CutOff)??;
            if let Some((chunk, bytes)) = end {
                // A damaged chunk counts as a whole chunk: reads of it fail, and none of its bytes
                // is taken for absent.
                let bytes = bytes.min(growing.layout.chunk_size_bytes);
                length_bytes = length_bytes.max(growing.layout.chunk_start(chunk) + u64::from(bytes));
            }
        }
        info!(
            inode = growing.inode.0,
            session = growing.hold.session.0,
            told_bytes = growing.length_bytes,
            length_bytes,
            "the length of a file whose writer went without a word is found"
        );
        let found = Growing {
            length_bytes,
            ..growing
        };
        let command = CommandKind::FoundLength(found);
        let claim = self
            .claim(SessionId::SYSTEM, Access::Measure, &[growing.inode], until)
            .await?;
        claim.propose(command, until).await.map(|_| ())
    }
}

/// Asks one chain where a file ends.
struct EndFinder {
    routing: tokio::sync::watch::Receiver<Arc<RoutingTable>>,
    storage: Arc<dyn crate::service::shared::StorageCaller>,
}

impl EndFinder {
    async fn end_on(
        mut self,
        chain: ChainId,
        growing: Growing,
        from: ChunkIndex,
        until: Instant,
    ) -> Result<Option<(ChunkIndex, u32)>> {
        loop {
            let table = Arc::clone(&self.routing.borrow_and_update());
            let time = (until - RESERVE)
                .saturating_duration_since(Instant::now())
                .min(CALL_DEADLINE);
            let error = match self.ask(&table, chain, growing, from, time).await {
                Ok(end) => return Ok(end),
                Err(error) => error,
            };
            let wait = tokio::time::timeout(RETRY_PAUSE, self.routing.changed());
            if error.retry_class() == RetryClass::Fatal || tokio::time::timeout_at(until - RESERVE, wait).await.is_err()
            {
                // Not a timeout of this server: the client would take a healthy leader for dead.
                return Err(ObstacleError::LengthUnknown {
                    inode: growing.inode,
                    chain,
                    error,
                }
                .into());
            }
        }
    }

    async fn ask(
        &self,
        table: &RoutingTable,
        chain: ChainId,
        growing: Growing,
        from: ChunkIndex,
        time: Duration,
    ) -> Result<Option<(ChunkIndex, u32)>> {
        let info = table.chain(chain).ok_or(RequestError::NoMember(chain))?;
        let head = info.head().and_then(|head| Some((head, table.address(head)?)));
        let (head, address) = head.ok_or(RequestError::NoMember(chain))?;
        let request = StorageRequest::FileEnd {
            chain,
            epoch: info.epoch,
            data: growing.data,
            from,
        };
        match self.storage.call(head, address, &request, time).await {
            Ok(StorageResponse::FileEnd(end)) if end.is_none_or(|(chunk, _)| chunk >= from) => Ok(end),
            Ok(StorageResponse::Failed(e)) | Err(e) => Err(e),
            Ok(other) => Err(RequestError::OtherAnswer {
                peer: head.into(),
                answer: &other,
            }
            .into()),
        }
    }
}
