//! What the service needs besides consensus in Byzantine mode (docs/design/byzantine.md).

use std::sync::Arc;

use dfs_common::wire::meta::UpdateId;
use dfs_common::{AccessEpoch, AccessKey, Result};
use dfs_consensus::ByzantineConsensus;
use dfs_crypto::Credentials;
use dfs_crypto::key::MetaKey;
use dfs_crypto::signature::Signer;
use dfs_net::GroupLeader;
use tokio::sync::Semaphore;

/// Suggestions of other servers that are checked at a time.
const CHORES_MAX: usize = 64;

pub(super) struct Byzantine {
    pub(super) engine: Arc<ByzantineConsensus>,
    /// The metadata servers, this one among them.
    pub(super) group: GroupLeader,
    pub(super) chores: Arc<Semaphore>,
    /// Tags capabilities. No other metadata server can compute it, and its epoch means nothing.
    pub(super) own_key: AccessKey,
    seed: [u8; 32],
}

impl Byzantine {
    pub(super) fn new(
        engine: Arc<ByzantineConsensus>,
        group: GroupLeader,
        credentials: &Credentials,
        key: &MetaKey,
    ) -> Result<Self> {
        // Ed25519 signs deterministically, and this signature is never shown.
        let private = Signer::new(credentials)?.sign(b"dfs key of capabilities");
        let secret = blake3::derive_key("dfs 2026-12 one server's key of capabilities", &private);
        Ok(Self {
            engine,
            group,
            chores: Arc::new(Semaphore::new(CHORES_MAX)),
            own_key: AccessKey {
                epoch: AccessEpoch(0),
                secret,
            },
            seed: *key.seed(),
        })
    }

    /// A secret that all servers compute alike for one request, and nobody else can.
    pub(super) fn secret(&self, request: UpdateId) -> [u8; 32] {
        blake3::keyed_hash(&self.seed, &request.0).into()
    }
}
