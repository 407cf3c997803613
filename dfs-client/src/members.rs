//! What a tool needs to get a certificate from the key service (docs/internals/access.md).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::machines::ServerAddresses;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Error, ErrorCode, NodeName, Result, Role};
use dfs_crypto::Credentials;
use dfs_net::{BoxFuture, Endpoint, GroupLeader};
pub use dfs_net::{NetError, ask_as_guest, check_expiry};
use tokio::time::Instant;

use crate::network::bind;

const DEADLINE: Duration = Duration::from_secs(5);

/// Enough for a handshake over the longest link.
const GREETING: Duration = Duration::from_millis(1_500);

/// The metadata and key servers that have moved, and where they are now.
pub async fn moved_servers(config: &ClusterConfig, credentials: &Credentials) -> Result<ServerAddresses> {
    match membership(config, credentials).await? {
        Membership::Current(moved) => Ok(moved),
        Membership::Ended(refusal) => Err(refusal),
    }
}

/// Whether a certificate still belongs to the cluster.
#[doc(hidden)]
#[derive(Debug)]
pub enum Membership {
    /// With the answer of [`moved_servers`].
    Current(ServerAddresses),
    /// It is revoked, or its machine has been replaced.
    Ended(Error),
}

#[doc(hidden)]
pub async fn membership(config: &ClusterConfig, credentials: &Credentials) -> Result<Membership> {
    let endpoint = bind(&mut config.clone(), credentials, None).await?;
    let liars = usize::from(config.byzantine);
    match ask_and_close(&endpoint, config, MetaRequest::MovedServers).await {
        Ok(MetaResponse::MovedServers(moved)) => Ok(Membership::Current(moved)),
        Ok(_) => Err(ErrorCode::BadMessage.into()),
        Err(refusal) if endpoint.expulsions() > liars => Ok(Membership::Ended(refusal)),
        Err(error) => Err(error),
    }
}

/// Which servers have answered a greeting.
#[doc(hidden)]
#[derive(Debug)]
pub struct RollCall {
    pub answered: BTreeSet<NodeName>,
    /// They have refused the credentials for good.
    pub is_expelled: bool,
}

/// Greets all these servers at once. It needs no leader, and a leader's welcome does not outweigh a
/// refusal: machines that a recovery has shut out may have elected one of their own.
#[doc(hidden)]
pub fn call_roll<'a>(
    config: &'a ClusterConfig,
    credentials: &'a Credentials,
    servers: Vec<(NodeName, SocketAddr)>,
) -> BoxFuture<'a, Result<RollCall>> {
    Box::pin(async move {
        let endpoint = bind(&mut config.clone(), credentials, None).await?;
        let mut greetings = tokio::task::JoinSet::new();
        for (name, address) in servers {
            let peer = endpoint.peer(name, address);
            greetings.spawn(async move { peer.answers(GREETING).await.then_some(name) });
        }
        let answered = greetings.join_all().await.into_iter().flatten().collect();
        let is_expelled = endpoint.expulsions() > usize::from(config.byzantine);
        endpoint.close().await;
        Ok(RollCall { answered, is_expelled })
    })
}

/// Asks whether the server with these credentials may restart now.
///
/// # Errors
/// `Busy` with the reason if it has to wait.
pub async fn take_turn(config: &ClusterConfig, credentials: &Credentials) -> Result<()> {
    let request = MetaRequest::Upgrade(dfs_common::wire::upgrade::UpgradeRequest::Turn);
    let endpoint = bind(&mut config.clone(), credentials, None).await?;
    ask_and_close(&endpoint, config, request).await.map(drop)
}

fn ask_and_close<'a>(
    endpoint: &'a Endpoint,
    config: &'a ClusterConfig,
    request: MetaRequest,
) -> BoxFuture<'a, Result<MetaResponse>> {
    Box::pin(async move {
        let group =
            GroupLeader::new(endpoint.clone(), Role::Meta, config.meta_addresses()).ok_or(ErrorCode::Unreachable)?;
        let deadline = Instant::now() + DEADLINE;
        let answer = if config.byzantine {
            std::sync::Arc::new(group).ask_quorum(&request, deadline).await
        } else {
            group.ask(&request, deadline).await
        };
        endpoint.close().await;
        answer
    })
}

/// The same credentials with a new certificate. The caller saves it.
pub async fn renew(config: &ClusterConfig, credentials: &Credentials) -> Result<Credentials> {
    let endpoint = bind(&mut config.clone(), credentials, None).await?;
    let renewed = dfs_net::renew(&endpoint, config.key_addresses()).await;
    endpoint.close().await;
    renewed
}
