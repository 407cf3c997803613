//! Sends this node's requests: to other storage nodes by their number, and to whichever metadata
//! server leads.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::config::ClusterConfig;
use dfs_common::location::MachineReport;
use dfs_common::timing::Link;
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    CertificateIssue, Error, ErrorCode, MetaId, NodeName, Result, RoutingTable, RoutingVersion, StorageId,
};
use dfs_net::group::{HedgeWinner, Servers, hedge};
use dfs_net::{BoxFuture, Urgency};
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) type AnswerFuture<'a, T> = BoxFuture<'a, Result<T>>;

/// The interface to the network. Tests replace it to run several nodes in one process.
pub(crate) trait Transport: Send + Sync + std::fmt::Debug {
    fn storage<'a>(
        &'a self,
        to: NodeName,
        address: SocketAddr,
        how: (Lane, Urgency),
        request: &'a StorageRequest,
        payload: &'a [Bytes],
        deadline: Duration,
    ) -> AnswerFuture<'a, (StorageResponse, Bytes)>;

    fn meta<'a>(
        &'a self,
        to: NodeName,
        address: SocketAddr,
        request: &'a MetaRequest,
        deadline: Duration,
    ) -> AnswerFuture<'a, MetaResponse>;

    /// The metadata group, for a node that asks all its servers.
    fn group(&self, _config: &ClusterConfig) -> Option<dfs_net::GroupLeader> {
        None
    }

    /// Takes note of what the metadata group has answered, before the node acts on it.
    fn hear(&self, _response: &MetaResponse) {}

    /// Whether another program has this server's port for TCP, so that others notice late when this
    /// process dies.
    fn is_port_taken(&self) -> bool {
        false
    }

    /// Whether a new connection from another port would fail.
    fn is_barred(&self, _address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(false))
    }

    /// The server that is farthest away, unless all are near.
    fn farthest(&self) -> Option<Link> {
        None
    }

    /// The round trip to that server. Zero if it is near.
    fn distance(&self, _to: NodeName, _address: SocketAddr) -> Duration {
        Duration::ZERO
    }
}

/// After this long without an answer another metadata server is asked as well, because the leader
/// may be gone.
const HEDGE_AFTER: Duration = Duration::from_millis(300);

#[derive(Debug, thiserror::Error)]
enum NetworkError {
    #[error("storage-{0} has no address in the routing table")]
    NoAddress(StorageId),
    #[error("no metadata server is configured")]
    NoServers,
    #[error("meta-{0} does not lead")]
    NotLeader(MetaId),
    #[error("no metadata server answered within {deadline_ms} ms")]
    TimedOut { deadline_ms: u128 },
}

dfs_common::error_code!(NetworkError {
    NoAddress | NoServers => Unreachable,
    NotLeader => NotLeader,
    TimedOut => Timeout,
});

#[derive(Debug)]
pub(crate) struct NodeNetwork {
    pub(super) transport: Arc<dyn Transport>,
    /// A server is in doubt if at the last request it did not answer, answered late, or was not the
    /// leader. Its address may then be out of date.
    meta: Mutex<Servers<bool>>,
    /// Nodes that have not answered since they were called, and when that was.
    awaited: Mutex<BTreeMap<StorageId, Instant>>,
    pub(super) machine: Option<Arc<MachineReport>>,
    /// `None`: the leader alone answers.
    pub(super) quorum: Option<super::quorum::Quorum>,
    /// `None`: writes are not signed.
    pub(super) notary: Option<super::notary::Notary>,
}

impl NodeNetwork {
    pub(crate) fn new(transport: Arc<dyn Transport>, meta: Vec<(MetaId, SocketAddr)>) -> Self {
        Self {
            transport,
            meta: Mutex::new(Servers::new(meta)),
            awaited: Mutex::default(),
            machine: None,
            quorum: None,
            notary: None,
        }
    }

    /// The network of a server with this configuration.
    pub(crate) fn of(transport: Arc<dyn Transport>, config: &ClusterConfig, issue: CertificateIssue) -> Self {
        let mut network = Self::new(transport, config.meta_addresses().collect());
        network.machine = Some(Arc::new(dfs_net::machine::report(config.node.as_ref(), issue)));
        network.quorum = network
            .transport
            .group(config)
            .filter(|_| config.byzantine)
            .map(super::quorum::Quorum::new);
        if config.follow_moves {
            network.meta.get_mut().forget_configured();
        }
        network
    }

    /// The nodes that were called this long ago or longer, and have answered nothing since.
    pub(crate) fn overdue(&self, time: Duration) -> BTreeSet<StorageId> {
        let awaited = self.awaited.lock();
        awaited
            .iter()
            .filter(|(_, since)| since.elapsed() >= time)
            .map(|(&node, _)| node)
            .collect()
    }

    /// Addresses of the metadata servers in the configuration.
    pub(crate) fn configured(&self) -> BTreeMap<MetaId, SocketAddr> {
        self.meta.lock().configured().clone()
    }

    pub(crate) async fn storage(
        &self,
        table: &RoutingTable,
        to: StorageId,
        lane: Lane,
        request: &StorageRequest,
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(StorageResponse, Bytes)> {
        self.send(table, to, (lane, Urgency::Awaited), request, payload, deadline)
            .await
    }

    pub(crate) async fn send(
        &self,
        table: &RoutingTable,
        to: StorageId,
        how: (Lane, Urgency),
        request: &StorageRequest,
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(StorageResponse, Bytes)> {
        let Some(address) = table.address(to) else {
            return Err(NetworkError::NoAddress(to).into());
        };
        self.awaited.lock().entry(to).or_insert_with(Instant::now);
        let answer = self
            .transport
            .storage(to.into(), address, how, request, payload, deadline)
            .await?;
        self.awaited.lock().remove(&to);
        Ok(answer)
    }

    pub(crate) async fn meta(&self, request: &MetaRequest, deadline: Duration) -> Result<MetaResponse> {
        let response = match &self.quorum {
            Some(quorum) => quorum.ask(request, deadline).await?,
            None => self.ask_leader(request, deadline).await?,
        };
        self.transport.hear(&response);
        Ok(response)
    }

    /// Sends a request to the leader. If the leader has changed, finds the new one by hints and by
    /// trying the other servers; if it does not answer soon, asks a second server at the same time.
    async fn ask_leader(&self, request: &MetaRequest, deadline: Duration) -> Result<MetaResponse> {
        let attempts = async {
            let mut last = Error::from(NetworkError::NoServers);
            let servers = self.meta.lock().len();
            for _ in 0..2 * servers {
                let first = self.meta.lock().guess();
                match self.ask_with_hedge(first, request, deadline).await {
                    (at, Ok(MetaResponse::NotLeader { leader })) => {
                        last = NetworkError::NotLeader(self.server(at).0).into();
                        if self.not_leader(at, leader).is_none() {
                            // An election takes some hundred milliseconds; do not flood the servers
                            // meanwhile.
                            tokio::time::sleep(Duration::from_millis(20)).await;
                        }
                    }
                    (at, Ok(response)) => {
                        // A deposed leader's late answer must not undo the move to its successor.
                        let is_empty = match &response {
                            MetaResponse::Heartbeat(answer) => !answer.lease,
                            other => matches!(other, MetaResponse::Routing(None)),
                        };
                        let has_moved_on = self.meta.lock().guess() != first;
                        self.answered((!(is_empty && has_moved_on)).then_some(at), response.routing());
                        return Ok(response);
                    }
                    // A server of protocol 36 does not know this request, and is none the worse.
                    (_, Err(error))
                        if error.code == ErrorCode::BadMessage && matches!(request, MetaRequest::Upgrade(_)) =>
                    {
                        return Err(error);
                    }
                    (at, Err(error)) => {
                        last = error;
                        self.note_failure(at);
                    }
                }
            }
            Err(last)
        };
        // A redirection and a new connection take four round trips.
        let (id, address) = {
            let meta = self.meta.lock();
            meta.get(meta.guess()).ok_or(NetworkError::NoServers)?.target()
        };
        let travel = 4 * self.transport.distance(id.into(), address);
        tokio::time::timeout(deadline + travel, attempts)
            .await
            .unwrap_or_else(|_| {
                let deadline_ms = deadline.as_millis();
                Err(NetworkError::TimedOut { deadline_ms }.into())
            })
    }

    /// Asks the other servers who leads. A leader that is cut off from its group never learns of
    /// its successor, and goes on answering without a lease.
    pub(crate) async fn look_for_successor(&self) {
        if self.quorum.is_some() {
            return;
        }
        let (asked, count) = {
            let meta = self.meta.lock();
            (meta.guess(), meta.len())
        };
        let request = &MetaRequest::Routing {
            known: RoutingVersion(u64::MAX),
            wait_ms: 0,
        };
        let ask = |at: usize| async move {
            let (id, address) = self.server(at);
            // Only a follower's word counts, because a deposed leader claims to lead too.
            match self.transport.meta(id.into(), address, request, HEDGE_AFTER).await {
                Ok(MetaResponse::NotLeader { leader: Some(leader) }) if leader.0 != self.server(asked).0 => {
                    let mut meta = self.meta.lock();
                    if let Some(successor) = meta.learn(leader.0, leader.1, |doubt| *doubt) {
                        meta.prefer(successor);
                    }
                }
                Err(_) => self.note_silence(at, address),
                Ok(_) => {}
            }
        };
        futures_util::future::join_all((0..count).filter(|&at| at != asked).map(ask)).await;
    }

    /// Several calls may fail together. Only the first one switches to the next address.
    fn note_silence(&self, at: usize, address: SocketAddr) {
        let server = &mut self.meta.lock()[at];
        if server.target().1 == address {
            server.failed();
        }
    }

    fn server(&self, at: usize) -> (MetaId, SocketAddr) {
        self.meta.lock()[at].target()
    }

    /// Records that this server leads. The routing table, if there is one, has the current
    /// addresses of all metadata servers.
    fn answered(&self, at: Option<usize>, table: Option<&RoutingTable>) {
        let mut meta = self.meta.lock();
        if let Some(at) = at {
            meta[at].doubt = false;
            meta.prefer(at);
        }
        if let Some(table) = table {
            meta.hear(&table.meta);
        }
    }

    fn note_failure(&self, at: usize) {
        let mut meta = self.meta.lock();
        meta[at].doubt = true;
        meta[at].failed();
        meta.rotate(at, |_| true);
    }

    /// Records that this server does not lead. Returns the position of the server that its hint
    /// names, which is asked next.
    fn not_leader(&self, at: usize, hint: Option<(MetaId, SocketAddr)>) -> Option<usize> {
        let mut meta = self.meta.lock();
        meta[at].doubt = true;
        let hinted = hint.and_then(|(id, address)| meta.learn(id, address, |doubt| *doubt));
        match hinted {
            Some(leader) => meta.prefer(leader),
            None => meta.rotate(at, |_| true),
        }
        hinted
    }

    async fn ask_with_hedge(
        &self,
        first: usize,
        request: &MetaRequest,
        deadline: Duration,
    ) -> (usize, Result<MetaResponse>) {
        let ask = |at: usize| async move {
            let (id, address) = self.server(at);
            (at, self.transport.meta(id.into(), address, request, deadline).await)
        };
        let preferred = ask(first);
        tokio::pin!(preferred);
        // A request that waits at the leader is not hedged: no answer is its normal state.
        let waits = matches!(request, MetaRequest::Routing { wait_ms, .. } if *wait_ms > 0);
        let servers = self.meta.lock().len();
        if waits || servers == 1 {
            return preferred.await;
        }
        let second = || {
            self.meta.lock()[first].doubt = true;
            ask((first + 1) % servers)
        };
        match hedge(preferred.as_mut(), HEDGE_AFTER, second).await {
            // The second answer wins, unless it only names the first server as the leader.
            HedgeWinner::Second((_, Ok(MetaResponse::NotLeader { leader: Some(named) })))
                if named == self.server(first) =>
            {
                preferred.await
            }
            HedgeWinner::First(answer) | HedgeWinner::Second(answer) => answer,
        }
    }
}
