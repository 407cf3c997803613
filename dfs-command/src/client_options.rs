//! The options of a client that reads and writes files.

use anyhow::Context;
use dfs_client::ClientOptions;
use dfs_common::Role;
use dfs_crypto::Keyring;
use dfs_crypto::certificate::Credentials;
use dfs_net::machine::host_name;

use crate::config::ClusterFile;
use crate::failure::{Failure, Outcome};

/// A mount is a client, and its certificate must say so. An error here is clearer than a failed
/// handshake.
pub fn client_credentials(loaded: &ClusterFile) -> Outcome<Credentials> {
    let credentials = loaded.credentials()?;
    let bearer = credentials.name();
    if matches!(bearer.role, Role::Client | Role::Admin) {
        return Ok(credentials);
    }
    Err(Failure::new(format!(
        "credentials in {} are {bearer}'s; reading files needs a client's, as dfs init writes them to credentials/",
        loaded.config.credentials.display()
    )))
}

/// Options for a client that can read the contents of files, not only their metadata. `what` is the
/// part of its label after the host name.
pub fn client_options(loaded: &ClusterFile, what: &str) -> Outcome<ClientOptions> {
    options_with(loaded, client_credentials(loaded)?, what)
}

pub fn options_with(loaded: &ClusterFile, credentials: Credentials, what: &str) -> Outcome<ClientOptions> {
    let ring = Keyring::of_member(&loaded.config);
    let ring = ring.with_context(|| format!("keys in {}", loaded.config.credentials.display()))?;
    let label = format!("{}:{what}", host_name());
    Ok(ClientOptions::new(loaded.config.clone(), credentials, ring, label))
}
