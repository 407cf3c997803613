//! What a tool needs to get a certificate from the key service (docs/design/access.md).

use dfs_common::Result;
use dfs_common::config::ClusterConfig;
use dfs_crypto::Credentials;
use dfs_net::Endpoint;
pub use dfs_net::{NetError, ask_as_guest, check_expiry};

use crate::network::local_address;

/// The same credentials with a new certificate. The caller saves it.
pub async fn renew(config: &ClusterConfig, credentials: &Credentials) -> Result<Credentials> {
    let listen = local_address(config.keys.iter().map(|server| server.address));
    let endpoint = Endpoint::bind(credentials, listen).await?;
    let renewed = dfs_net::renew(&endpoint, config.key_addresses()).await;
    endpoint.close().await;
    renewed
}
