//! Calls for the admin tools: status, routing, comparison of replicas, and where a file's chunks
//! are.

mod audit;
mod backups;
mod events;
mod gateways;
mod health;
mod keys;
mod listing;
mod observe;
mod reason;
mod replicas;
mod retirement;
mod snapshots;
mod tiering;
mod tokens;
mod trash;
mod upgrade;
mod users;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::chain::ChainInfo;
use dfs_common::config::ClusterConfig;
use dfs_common::conflict::ConflictEntry;
use dfs_common::inline::SealedBlock;
use dfs_common::units::DATA_OWNERS_MAX;
use dfs_common::wire::Lane;
use dfs_common::wire::inline::{InlineAnswer, InlineRequest};
use dfs_common::wire::lease::LeaseKind;
use dfs_common::wire::meta::{ClusterStatus, MetaDamage, MetaRequest, MetaResponse, NodeAction, SessionStatus, Update};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead, READS_MAX};
use dfs_common::wire::storage::{ChunkSummary, NodeStatus, ScrubReport, StorageRequest, StorageResponse};
use dfs_common::{
    ChunkId, ChunkIndex, ClusterId, DataId, Error, ErrorCode, FileLock, InodeId, Level, MetaId, MetaPlace, Result,
    RoutingTable, RoutingVersion, SessionId, StorageId, ValidName,
};
use dfs_crypto::certificate::Credentials;
use dfs_net::BoxFuture;
use parking_lot::Mutex;
use reason::Reason;
use tokio::time::Instant;

use crate::conflicts::{self, Paths};
use crate::leader::{Leader, LeaderSearch};
use crate::network::{ClientNetwork, Transport, bind};

pub use retirement::Retirement;

/// The pause between two attempts to reach a node.
const RETRY: Duration = Duration::from_millis(100);

/// Chunks that `locate` lists for one file at most. A sparse file can have billions.
const MAX_PLACES: u64 = 1 << 20;

/// A connection for tools. It has a session only while it resolves a path.
#[derive(Clone, derive_more::Debug)]
#[debug("AdminClient {{ .. }}")]
pub struct AdminClient {
    network: ClientNetwork,
    leader: Arc<Leader>,
    servers: Vec<(MetaId, SocketAddr)>,
    key_servers: Vec<(MetaId, SocketAddr)>,
    cluster: ClusterId,
    deadline: Duration,
    /// Where paths begin.
    top: InodeId,
    /// It limits every session.
    token: Option<String>,
    /// Nodes that did not answer before a deadline.
    silent: Arc<Mutex<BTreeSet<StorageId>>>,
}

/// What a comparison of replicas looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Versions, and the seals of all blocks.
    Seals,
    /// The data too, which every node has to read.
    Data,
}

/// One chunk as each compared replica has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkComparison {
    pub chunk: ChunkId,
    /// `None`: the replica does not have it.
    pub replicas: Vec<(StorageId, Option<ChunkSummary>)>,
    pub equal: bool,
}

/// The result of comparing the replicas of one chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainReport {
    pub chain: ChainInfo,
    pub compared: Vec<StorageId>,
    pub chunks: u64,
    pub differing: Vec<ChunkComparison>,
    /// Members that could not be asked, and why.
    pub unreachable: Vec<(StorageId, Error)>,
}

/// Where one chunk of a file is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkPlace {
    pub index: ChunkIndex,
    pub chain: ChainInfo,
}

impl AdminClient {
    /// Binds a socket. Servers are contacted with the first request to them.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use dfs_client::AdminClient;
    /// # use dfs_common::{Result, config::ClusterConfig};
    /// # use dfs_crypto::Credentials;
    /// # async fn example(config: ClusterConfig, credentials: Credentials) -> Result<()> {
    /// let admin = AdminClient::connect(config, credentials, Duration::from_secs(10)).await?;
    /// println!("{} sessions", admin.sessions().await?.len());
    /// admin.close().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn connect(mut config: ClusterConfig, credentials: Credentials, deadline: Duration) -> Result<Self> {
        let endpoint = bind(&mut config, &credentials, None).await?;
        Self::with(ClientNetwork::new(endpoint), &config, deadline)
    }

    /// For tests, with servers that are not processes.
    #[doc(hidden)]
    pub fn connect_over(config: &ClusterConfig, transport: Arc<dyn Transport>, deadline: Duration) -> Result<Self> {
        Self::with(ClientNetwork::over(transport), config, deadline)
    }

    fn with(network: ClientNetwork, config: &ClusterConfig, deadline: Duration) -> Result<Self> {
        let cluster = config.cluster_id()?;
        let leader =
            Arc::new(Leader::new(network.clone(), LeaderSearch::new(config.meta_addresses())).in_mode_of(config));
        Ok(Self {
            network,
            leader,
            servers: config.meta_addresses().collect(),
            key_servers: config.key_addresses().collect(),
            cluster,
            deadline,
            top: InodeId::ROOT,
            token: None,
            silent: Arc::default(),
        })
    }

    /// Renews its certificate in time, for a program that runs for months. `directory` has the
    /// credentials, and gets the new ones.
    pub fn keep_renewed(&self, directory: &std::path::Path) {
        self.network
            .keep_renewed(directory, self.key_servers.clone().into_iter());
    }

    /// The same connection, with paths that begin at the directory `top`. With a token, it may do
    /// in the namespace only what that allows.
    #[must_use]
    pub fn below(self, top: InodeId, token: Option<String>) -> Self {
        Self { top, token, ..self }
    }

    pub async fn status(&self) -> Result<ClusterStatus> {
        self.leader.status(Instant::now() + self.deadline).await
    }

    /// Asks the leader of the metadata group. `what` names the request in errors.
    async fn ask(&self, request: &MetaRequest, what: &str) -> Result<MetaResponse> {
        let (deadline, what) = (Instant::now() + self.deadline, || what.to_owned());
        self.leader.ask(request, deadline, Duration::ZERO, &what).await
    }

    /// Sends the group a command that only an administrator may give.
    fn have_done<'a>(&'a self, update: Update, what: &'a str) -> BoxFuture<'a, Result<()>> {
        self.have_done_within(update, Duration::ZERO, what)
    }

    /// The same, where `patience` is additional time for commands that take the group longer.
    fn have_done_within<'a>(&'a self, update: Update, patience: Duration, what: &'a str) -> BoxFuture<'a, Result<()>> {
        let request = update.once();
        Box::pin(async move {
            let (deadline, what) = (Instant::now() + self.deadline, || what.to_owned());
            match self.leader.ask(&request, deadline, patience, &what).await? {
                MetaResponse::Administered => Ok(()),
                _ => Err(mismatch("metadata server")),
            }
        })
    }

    /// Applies an administrative action to a storage node.
    ///
    /// # Errors
    /// Why the group refuses it, and what to do instead.
    pub async fn administer(&self, node: StorageId, action: NodeAction) -> Result<()> {
        let update = Update::Administer { node, action };
        let what = format!("administration of storage-{node}");
        self.have_done(update, &what).await
    }

    /// The sessions of all mounts, in order of ids.
    pub async fn sessions(&self) -> Result<Vec<SessionStatus>> {
        match self.ask(&MetaRequest::Sessions, "the list of sessions").await? {
            MetaResponse::Sessions(sessions) => Ok(sessions),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The sessions with leases on the inode at this path. Recalls none of the leases.
    pub async fn leases(&self, path: &[u8]) -> Result<Vec<(SessionId, LeaseKind)>> {
        let names = path.split(|&byte| byte == b'/').filter(|name| !name.is_empty());
        let names = names.map(ValidName::new).collect::<Result<_, _>>()?;
        let request = MetaRequest::Leases {
            top: self.top,
            path: names,
        };
        match self.ask(&request, "the leases on a file").await? {
            MetaResponse::Leases(leases) => leases.ok_or_else(|| ErrorCode::NotFound.into()),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Ends a session at once. Its mount loses its locks and leases, and whatever it had not sent.
    pub async fn evict_session(&self, session: SessionId) -> Result<()> {
        let what = format!("the end of session {session}");
        self.have_done(Update::EvictSession(session), &what).await
    }

    /// Pauses copying to members that are out of sync.
    pub async fn pause_resyncs(&self) -> Result<()> {
        self.have_done(Update::PauseResyncs(true), "a pause of resyncs").await
    }

    /// Goes on copying to members that are out of sync.
    pub async fn resume_resyncs(&self) -> Result<()> {
        self.have_done(Update::PauseResyncs(false), "a pause of resyncs").await
    }

    /// From now on storage nodes acknowledge no write below `level`.
    pub async fn set_write_floor(&self, level: Level) -> Result<()> {
        let update = Update::SetWriteFloor(level);
        self.have_done(update, "the lowest level of writes").await
    }

    /// Tells the group where a metadata server is. With a higher issue, another machine takes the
    /// server's place; that is answered when no other server accepts the old machine any more.
    ///
    /// # Errors
    /// Why the group refuses it, and what to do instead.
    pub async fn move_meta(&self, server: MetaId, place: MetaPlace) -> Result<()> {
        let update = Update::MoveServer {
            server: server.into(),
            place,
        };
        let what = format!("moving meta-{server}");
        self.have_done_within(update, self.deadline, &what).await
    }

    /// Freezes the metadata, so that its servers can start in the other mode: Byzantine mode if
    /// they run Raft, and the reverse. Nothing changes until they have.
    pub async fn convert_meta(&self) -> Result<()> {
        self.have_done_within(Update::Convert, self.deadline, "the conversion of the metadata group")
            .await
    }

    /// Every conflict that is remembered, open or resolved, ordered by file and with the files'
    /// paths.
    pub async fn conflicts(&self) -> Result<Vec<ConflictEntry>> {
        conflicts::every(&self.leader, Paths::Shown, self.deadline).await
    }

    /// The routing table. Waits up to `wait` for one newer than `known`; `None` if there is none.
    pub async fn routing(&self, known: RoutingVersion, wait: Duration) -> Result<Option<RoutingTable>> {
        let request = MetaRequest::Routing {
            known,
            wait_ms: wait.as_millis() as u32,
        };
        let what = || "routing".to_owned();
        let deadline = Instant::now() + self.deadline + wait;
        match self.leader.ask(&request, deadline, wait, &what).await? {
            MetaResponse::Routing(None) => Ok(None),
            // This caller keeps no table to apply differences to.
            MetaResponse::Routing(Some(update)) => match update.applied_to(&RoutingTable::default()) {
                Some(table) => Ok(Some(Arc::unwrap_or_clone(table))),
                None => Box::pin(self.routing(RoutingVersion(0), Duration::ZERO)).await,
            },
            _ => Err(mismatch("metadata server")),
        }
    }

    pub(crate) async fn table(&self) -> Result<RoutingTable> {
        self.routing(RoutingVersion(0), Duration::ZERO)
            .await?
            .ok_or_else(|| Reason::NoRouting.into())
    }

    async fn storage(
        &self,
        table: &RoutingTable,
        node: StorageId,
        request: &StorageRequest,
    ) -> Result<StorageResponse> {
        let (response, _) = self.storage_data(table, node, request).await?;
        Ok(response)
    }

    /// Tries a node that the table shows as alive until the deadline. An administrator's request
    /// may be repeated, and one handshake that is lost, or late on a busy machine, does not prove
    /// that the node is down. After such a failure the node gets one attempt per request, so that a
    /// long comparison does not wait for it at every chunk.
    pub(crate) fn storage_data<'a>(
        &'a self,
        table: &'a RoutingTable,
        node: StorageId,
        request: &'a StorageRequest,
    ) -> BoxFuture<'a, Result<(StorageResponse, Bytes)>> {
        Box::pin(async move {
            let info = table.nodes.get(&node).ok_or(Reason::NoNode(node))?;
            let deadline = Instant::now() + self.deadline;
            loop {
                let remaining = deadline.saturating_duration_since(Instant::now());
                let answer = self
                    .network
                    .storage((node, info.address), Lane::Control, request, &[], remaining)
                    .await;
                match answer {
                    Err(error) if error.code == ErrorCode::Unreachable => {
                        let again =
                            info.alive && Instant::now() + RETRY < deadline && !self.silent.lock().contains(&node);
                        if !again {
                            self.silent.lock().insert(node);
                            // The error names the node already.
                            return Err(error);
                        }
                        tokio::time::sleep(RETRY).await;
                    }
                    answer => {
                        self.silent.lock().remove(&node);
                        return answer.map_err(|error| error.context(format_args!("storage-{node}")));
                    }
                }
            }
        })
    }

    pub async fn node_status(&self, node: StorageId) -> Result<NodeStatus> {
        let table = self.table().await?;
        match self.storage(&table, node, &StorageRequest::NodeStatus).await? {
            StorageResponse::NodeStatus(status) => Ok(status),
            _ => Err(mismatch("storage node")),
        }
    }

    /// What each metadata server found damaged when it started, or an error if it does not answer.
    pub async fn meta_damage(&self) -> Vec<(MetaId, Result<Vec<MetaDamage>>)> {
        let mut found = Vec::with_capacity(self.servers.len());
        let table = self.table().await.unwrap_or_default();
        for &(id, configured) in &self.servers {
            let server = (id, table.meta.get(&id).copied().unwrap_or(configured));
            let answer = self.network.meta(server, &MetaRequest::Damage, self.deadline).await;
            let damage = answer.and_then(|answer| match answer {
                MetaResponse::Damage(damage) => Ok(damage),
                _ => Err(mismatch("metadata server")),
            });
            found.push((server.0, damage));
        }
        found
    }

    /// What the scrub of a node's data has found.
    pub async fn scrub_report(&self, node: StorageId) -> Result<ScrubReport> {
        self.ask_scrub(node, StorageRequest::Scrub { start: false }).await
    }

    /// Begins a new round of the scrub.
    pub async fn start_scrub(&self, node: StorageId) -> Result<ScrubReport> {
        self.ask_scrub(node, StorageRequest::Scrub { start: true }).await
    }

    async fn ask_scrub(&self, node: StorageId, request: StorageRequest) -> Result<ScrubReport> {
        let table = self.table().await?;
        match self.storage(&table, node, &request).await? {
            StorageResponse::Scrub(report) => Ok(report),
            _ => Err(mismatch("storage node")),
        }
    }

    /// Resolves a path with `/` between its components, from the root of the file system unless
    /// [`Self::below`] says otherwise. Symlinks are not followed.
    pub async fn resolve(&self, path: &[u8]) -> Result<Attributes> {
        match self
            .read_at(path, |inode| NamespaceRead::GetAttributes { inode })
            .await?
        {
            NamespaceAnswer::Attributes(attributes) => Ok(attributes),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The locks of the file at this path.
    ///
    /// # Errors
    /// Also if the mount that decides about them does not answer.
    pub async fn locks(&self, path: &[u8]) -> Result<Vec<FileLock>> {
        match self.read_at(path, |inode| NamespaceRead::Locks { inode }).await? {
            NamespaceAnswer::Locks(locks) => Ok(locks),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Resolves a path without following symlinks, then makes the read `last` of its inode.
    pub(super) async fn read_at(
        &self,
        path: &[u8],
        last: impl Fn(InodeId) -> NamespaceRead,
    ) -> Result<NamespaceAnswer> {
        let deadline = Instant::now() + self.deadline;
        let what = || "walk of a path".to_owned();
        self.in_session(async |session| {
            let mut read = NamespaceRead::GetAttributes { inode: self.top };
            let mut is_last = false;
            let mut names = path
                .split(|&byte| byte == b'/')
                .filter(|name| !name.is_empty() && *name != b".");
            loop {
                let request = MetaRequest::Read {
                    session,
                    reads: vec![read],
                };
                let MetaResponse::Read(mut answers) =
                    self.leader.ask(&request, deadline, Duration::ZERO, &what).await?
                else {
                    return Err(mismatch("metadata server"));
                };
                let answer = answers.pop().transpose()?;
                let answer = answer.ok_or_else(|| mismatch("metadata server"))?;
                let found = match answer {
                    NamespaceAnswer::Attributes(ref found) if !is_last => found.inode,
                    answer => return Ok(answer),
                };
                read = if let Some(name) = names.next() {
                    NamespaceRead::Lookup {
                        parent: found,
                        name: ValidName::new(name)?,
                    }
                } else {
                    is_last = true;
                    last(found)
                };
            }
        })
        .await
    }

    /// Answers many questions about inodes, in one session.
    pub async fn read_all(&self, reads: &[NamespaceRead]) -> Result<Vec<Result<NamespaceAnswer>>> {
        self.in_session(async |session| {
            let mut all = Vec::with_capacity(reads.len());
            for reads in reads.chunks(READS_MAX) {
                let reads = reads.to_vec();
                let request = MetaRequest::Read { session, reads };
                match self.ask(&request, "questions about inodes").await? {
                    MetaResponse::Read(answers) => all.extend(answers),
                    _ => return Err(mismatch("metadata server")),
                }
            }
            Ok(all)
        })
        .await
    }

    /// Does something in a session of its own.
    async fn in_session<T>(&self, work: impl AsyncFnOnce(SessionId) -> Result<T>) -> Result<T> {
        let what = "session of a tool";
        let open = Update::OpenSession {
            label: "admin tool".to_owned(),
            token: self.token.clone(),
        }
        .once();
        let MetaResponse::SessionOpened { session, notices, .. } = self.ask(&open, what).await? else {
            return Err(mismatch("metadata server"));
        };
        self.network.hear(&notices);
        let outcome = work(session).await;
        let close = MetaRequest::CloseSession { session };
        let _ = self.ask(&close, what).await;
        outcome
    }

    /// The inodes that point to these data ids. Data without a file is left out.
    pub async fn data_owners(&self, data: &[DataId]) -> Result<BTreeMap<DataId, InodeId>> {
        let mut all = BTreeMap::new();
        for data in data.chunks(DATA_OWNERS_MAX) {
            let request = MetaRequest::DataOwners(data.to_vec());
            let MetaResponse::DataOwners(owners) = self.ask(&request, "the files of chunks").await? else {
                return Err(mismatch("metadata server"));
            };
            all.extend(
                data.iter()
                    .zip(owners)
                    .filter_map(|(&data, owner)| Some((data, owner?))),
            );
        }
        Ok(all)
    }

    /// `None`: the file has moved to its chain.
    pub(crate) async fn inline_block(&self, inode: InodeId) -> Result<Option<SealedBlock>> {
        match self
            .ask(
                &MetaRequest::Inline(SessionId::SYSTEM, InlineRequest::Block(inode)),
                "an inline file",
            )
            .await?
        {
            MetaResponse::Inline(InlineAnswer::Block(block)) => Ok(block),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The longest new file that the volume keeps in the metadata now.
    pub async fn inline_limit(&self, volume: dfs_common::VolumeId) -> Result<u32> {
        match self
            .ask(
                &MetaRequest::Inline(SessionId::SYSTEM, InlineRequest::Limit(volume)),
                "the limit of inline files",
            )
            .await
        {
            Ok(MetaResponse::Inline(InlineAnswer::Limit(bytes))) => Ok(bytes),
            Err(error) if error.code == dfs_common::ErrorCode::BadMessage => Ok(0),
            Err(error) => Err(error),
            Ok(_) => Err(mismatch("metadata server")),
        }
    }

    /// The chunks of a file, and the chains that store them. An inline file has none.
    pub async fn locate(&self, attributes: &Attributes) -> Result<Vec<ChunkPlace>> {
        let file = attributes
            .file
            .as_ref()
            .ok_or_else(|| Reason::NotRegular(attributes.inode))?;
        if file.placement.is_in_metadata() {
            return Ok(Vec::new());
        }
        let table = self.table().await?;
        let chunks = attributes
            .length_bytes
            .div_ceil(u64::from(file.layout.chunk_size_bytes))
            .min(MAX_PLACES);
        let chains = table.tables.get(&file.layout.table);
        (0..chunks as u32)
            .map(|index| {
                let index = ChunkIndex(index);
                let chain = chains
                    .and_then(|chains| file.layout.chain_of(chains, index))
                    .and_then(|chain| table.chain(chain))
                    .cloned();
                chain
                    .map(|chain| ChunkPlace { index, chain })
                    .ok_or_else(|| Reason::NoChainTable(file.layout.table).into())
            })
            .collect()
    }

    pub async fn close(&self) {
        self.network.close().await;
    }
}

pub(crate) fn mismatch(who: &'static str) -> Error {
    Reason::Mismatch(who).into()
}
