//! A client that speaks the protocol itself.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Caller, NamespaceAnswer, NamespaceOp, NamespaceRead};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, DataId, Epoch, ErrorCode, InodeId, Level, NodeName, Role,
    RoutingTable, RoutingVersion, SequenceNumber, SessionId, ValidName,
};
use dfs_crypto::Credentials;
use dfs_net::{Endpoint, NetError, Peer};
use dfs_tests::DevCluster;
use dfs_tests::attack::Target;

pub(super) const DEADLINE: Duration = Duration::from_secs(10);

/// The chain to which hostile requests go.
pub(super) const CHAIN: ChainId = ChainId(1);

/// A client that speaks the protocol itself, with valid credentials.
pub(super) struct Hostile {
    _endpoint: Endpoint,
    pub(super) runtime: tokio::runtime::Runtime,
    pub(super) name: NodeName,
    pub(super) servers: Vec<Peer>,
    pub(super) nodes: Vec<Peer>,
    pub(super) session: SessionId,
    pub(super) sequence: u64,
}

impl Hostile {
    pub(super) fn new(cluster: &DevCluster, credentials: &Path) -> Self {
        Self::with(cluster, &Credentials::load(&credentials.join("credentials")).unwrap())
    }

    pub(super) fn with(cluster: &DevCluster, credentials: &Credentials) -> Self {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let endpoint = runtime.block_on(Endpoint::client(credentials)).unwrap();
        let processes = Target::new(&cluster.data).unwrap().processes().unwrap();
        let peers = |role| {
            let named = processes
                .iter()
                .filter_map(|process| Some((process.name.parse().ok()?, &process.address)));
            let of_role = named.filter(|(name, _): &(NodeName, _)| name.role == role);
            let peer =
                |(name, address): (NodeName, &String)| endpoint.peer(name, address.parse::<SocketAddr>().unwrap());
            of_role.map(peer).collect()
        };
        let mut hostile = Self {
            servers: peers(Role::Meta),
            nodes: peers(Role::Storage),
            _endpoint: endpoint.clone(),
            runtime,
            name: credentials.name(),
            session: SessionId(0),
            sequence: 0,
        };
        let label = "hostile".to_owned();
        match hostile.meta(&Update::OpenSession { label, token: None }.once()) {
            Ok(MetaResponse::SessionOpened { session, .. }) => hostile.session = session,
            other => panic!("{other:?}"),
        }
        hostile
    }

    /// The leader's answer.
    pub(super) fn meta(&self, request: &MetaRequest) -> Result<MetaResponse, ErrorCode> {
        self.runtime.block_on(async {
            for server in self.servers.iter().cycle().take(30) {
                match server
                    .call::<_, MetaResponse>(Lane::Control, request, &[], DEADLINE)
                    .await
                {
                    Ok((MetaResponse::NotLeader { .. }, _)) | Err(NetError::Unreachable { .. }) => {}
                    Ok((MetaResponse::Failed(error), _)) | Err(NetError::Remote(error)) => return Err(error.code),
                    Ok((answer, _)) => return Ok(answer),
                    Err(error) => panic!("{error}"),
                }
            }
            panic!("nobody leads")
        })
    }

    pub(super) fn read_in(&self, session: SessionId, read: NamespaceRead) -> Result<NamespaceAnswer, ErrorCode> {
        let reads = vec![read];
        match self.meta(&MetaRequest::Read { session, reads })? {
            MetaResponse::Read(mut answers) => answers.remove(0).map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn read(&self, read: NamespaceRead) -> Result<NamespaceAnswer, ErrorCode> {
        self.read_in(self.session, read)
    }

    pub(super) fn change_in(&mut self, session: SessionId, op: NamespaceOp) -> Result<(), ErrorCode> {
        self.sequence += 1;
        let change = ChangeRequest {
            session,
            sequence: SequenceNumber(self.sequence),
            answered_below: SequenceNumber(self.sequence),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        };
        match self.meta(&MetaRequest::Change(change))? {
            MetaResponse::Change(answer) => answer.outcome.map(drop).map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn change(&mut self, op: NamespaceOp) -> Result<(), ErrorCode> {
        self.change_in(self.session, op)
    }

    /// Asks every storage node. The most lenient answer counts.
    pub(super) fn storage(&self, request: &StorageRequest, payload: &[Bytes]) -> Result<(), ErrorCode> {
        let began = std::time::Instant::now();
        loop {
            match self.storage_once(request, payload) {
                // A node decides nothing until a heartbeat has brought the key of capabilities.
                Err(ErrorCode::Overloaded) if began.elapsed() < DEADLINE => {
                    std::thread::sleep(std::time::Duration::from_millis(20));
                }
                decided => return decided,
            }
        }
    }

    fn storage_once(&self, request: &StorageRequest, payload: &[Bytes]) -> Result<(), ErrorCode> {
        self.runtime.block_on(async {
            let mut worst = ErrorCode::Unauthorized;
            for node in &self.nodes {
                match node
                    .call::<_, StorageResponse>(Lane::Bulk, request, payload, DEADLINE)
                    .await
                {
                    Ok((StorageResponse::Failed(error), _)) | Err(NetError::Remote(error)) => {
                        if !is_refusal(error.code) {
                            worst = error.code;
                        }
                    }
                    Ok(_) => return Ok(()),
                    Err(NetError::Refused { .. }) => {}
                    Err(NetError::Unreachable { .. }) => worst = ErrorCode::Unreachable,
                    Err(error) => panic!("{error}"),
                }
            }
            Err(worst)
        })
    }

    /// Shows the storage nodes a capability of this session for a file.
    pub(super) fn get_capability(&self, inode: InodeId) {
        let session = self.session;
        match self.meta(&MetaRequest::Capability { session, inode }) {
            Ok(MetaResponse::Capability(own)) => self.storage(&StorageRequest::Present(vec![own]), &[]).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn routing(&self) -> RoutingTable {
        let known = RoutingVersion(0);
        match self.meta(&MetaRequest::Routing { known, wait_ms: 0 }) {
            Ok(MetaResponse::Routing(Some(update))) => update.changed().clone(),
            other => panic!("{other:?}"),
        }
    }

    /// The present epoch of [`CHAIN`]. It rises whenever a member stalls, as on a busy machine.
    pub(super) fn epoch(&self) -> Epoch {
        self.routing().chains[&CHAIN].epoch
    }

    pub(super) fn read_blocks(&self, epoch: Epoch, data: DataId, session: SessionId) -> Result<(), ErrorCode> {
        let request = StorageRequest::Read {
            chain: CHAIN,
            epoch,
            chunk: ChunkId::new(data, ChunkIndex(0)),
            first: BlockIndex(0),
            blocks: 1,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session,
            snapshot: None,
            only_digest: false,
        };
        self.storage(&request, &[])
    }
}

pub(super) fn data_of(cluster: &DevCluster, file: &Path) -> DataId {
    let place = cluster.admin(&["where", file.to_str().unwrap(), "-o", "json"]);
    let place: serde_json::Value = serde_json::from_str(&place.expect_ok("where").stdout).unwrap();
    serde_json::from_value(place["data"].clone()).unwrap()
}

pub(super) const fn is_refusal(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::Unauthorized | ErrorCode::AccessDenied | ErrorCode::NotPermitted | ErrorCode::NoCapability
    )
}

pub(super) fn name(text: &str) -> ValidName {
    ValidName::new(text).unwrap()
}
