//! What a tool needs to get a certificate from the key service (docs/internals/access.md).

use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::machines::ServerAddresses;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ErrorCode, Result, Role};
use dfs_crypto::Credentials;
use dfs_net::GroupLeader;
pub use dfs_net::{NetError, ask_as_guest, check_expiry};
use tokio::time::Instant;

use crate::network::bind;

const DEADLINE: Duration = Duration::from_secs(5);

/// The metadata and key servers that have moved, and where they are now.
pub async fn moved_servers(config: &ClusterConfig, credentials: &Credentials) -> Result<ServerAddresses> {
    match ask_once(config, credentials, MetaRequest::MovedServers).await? {
        MetaResponse::MovedServers(moved) => Ok(moved),
        _ => Err(ErrorCode::BadMessage.into()),
    }
}

/// Asks whether the server with these credentials may restart now.
///
/// # Errors
/// `Busy` with the reason if it has to wait, and `BadMessage` from a leader of protocol 35.
pub async fn take_turn(config: &ClusterConfig, credentials: &Credentials) -> Result<()> {
    let request = MetaRequest::Upgrade(dfs_common::wire::upgrade::UpgradeRequest::Turn);
    ask_once(config, credentials, request).await.map(drop)
}

async fn ask_once(config: &ClusterConfig, credentials: &Credentials, request: MetaRequest) -> Result<MetaResponse> {
    let endpoint = bind(&mut config.clone(), credentials, None).await?;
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
}

/// The same credentials with a new certificate. The caller saves it.
pub async fn renew(config: &ClusterConfig, credentials: &Credentials) -> Result<Credentials> {
    let endpoint = bind(&mut config.clone(), credentials, None).await?;
    let renewed = dfs_net::renew(&endpoint, config.key_addresses()).await;
    endpoint.close().await;
    renewed
}
