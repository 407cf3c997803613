//! What the service needs besides consensus in Byzantine mode (docs/internals/byzantine.md).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{AccessEpoch, AccessKey, MetaId};
use dfs_consensus::Endorser;
use dfs_net::GroupLeader;
use tokio::sync::Semaphore;

/// Suggestions of other servers that are checked at a time.
const CHORES_MAX: usize = 64;
const TELL_DEADLINE: Duration = Duration::from_secs(1);

/// The way to the other metadata servers.
pub trait Colleagues: Send + Sync {
    /// Sends a request to each of these, and waits for no answer.
    fn tell(self: Arc<Self>, servers: &BTreeMap<MetaId, SocketAddr>, request: Arc<MetaRequest>);
}

impl Colleagues for GroupLeader {
    fn tell(self: Arc<Self>, servers: &BTreeMap<MetaId, SocketAddr>, request: Arc<MetaRequest>) {
        self.hear(servers);
        for &server in servers.keys() {
            let (this, request) = (Arc::clone(&self), Arc::clone(&request));
            dfs_tasks::spawn(async move { this.ask_one::<MetaResponse>(server, &*request, TELL_DEADLINE).await });
        }
    }
}

pub(super) struct Byzantine {
    pub(super) engine: Arc<dyn Endorser>,
    pub(super) colleagues: Arc<dyn Colleagues>,
    pub(super) chores: Arc<Semaphore>,
    /// Tags capabilities. No other metadata server can compute it, and its epoch means nothing.
    pub(super) own_key: AccessKey,
    seed: [u8; 32],
}

impl Byzantine {
    /// Only this server knows `private`, and all metadata servers know `seed`.
    pub(super) fn new(
        engine: Arc<dyn Endorser>,
        colleagues: Arc<dyn Colleagues>,
        private: &[u8],
        seed: [u8; 32],
    ) -> Self {
        Self {
            engine,
            colleagues,
            chores: Arc::new(Semaphore::new(CHORES_MAX)),
            own_key: AccessKey {
                epoch: AccessEpoch(0),
                secret: blake3::derive_key("dfs 2026-12 one server's key of capabilities", private),
            },
            seed,
        }
    }

    /// A secret that all servers compute alike for one request, and nobody else can.
    pub(super) fn secret(&self, request: UpdateId) -> [u8; 32] {
        blake3::keyed_hash(&self.seed, &request.0).into()
    }
}
