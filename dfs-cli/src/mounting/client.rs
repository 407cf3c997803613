//! What the client of a mount is made from.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use dfs_client::ClientOptions;
use dfs_client::disk_cache::DiskCache;
use dfs_common::Role;
use dfs_crypto::Keyring;
use dfs_crypto::certificate::Credentials;
use dfs_fuse::{Checks, MountOptions};
use dfs_net::machine::host_name;

use super::options::Settings;
use crate::args::NearArgs;
use crate::config::Loaded;
use crate::failure::{Failure, Outcome};

const CACHE_BYTES: u64 = 10 << 30;

/// A mount is a client, and its certificate must say so. An error here is clearer than a failed
/// handshake.
pub(super) fn client_credentials(loaded: &Loaded) -> Outcome<Credentials> {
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
pub(crate) fn client_options(loaded: &Loaded, what: &str) -> Outcome<ClientOptions> {
    options_with(loaded, client_credentials(loaded)?, what)
}

pub(crate) fn options_with(loaded: &Loaded, credentials: Credentials, what: &str) -> Outcome<ClientOptions> {
    let ring = Keyring::of_member(&loaded.config);
    let ring = ring.with_context(|| format!("keys in {}", loaded.config.credentials.display()))?;
    let label = format!("{}:{what}", host_name());
    Ok(ClientOptions::new(loaded.config.clone(), credentials, ring, label))
}

pub(crate) fn open_cache(near: &NearArgs) -> Outcome<Option<Arc<DiskCache>>> {
    let open = |directory: &PathBuf| {
        let opened = DiskCache::open(directory, near.cache_size.unwrap_or(CACHE_BYTES));
        opened.with_context(|| format!("cache in {}", directory.display()))
    };
    Ok(near.cache.as_ref().map(open).transpose()?)
}

pub(super) fn mount_client(loaded: &Loaded, settings: &Settings, token: Option<String>) -> Outcome<ClientOptions> {
    let mount = &settings.kernel;
    let mut options = client_options(loaded, &mount.mount_point.display().to_string())?;
    // The metadata group does not show conflicts to users of the cluster.
    options.keeps_both = !mount.read_only && mount.checks == Checks::Kernel;
    options.token = token;
    options.read_level = settings.read;
    options.write_level = settings.write;
    options.syncs_names = settings.syncs_names;
    Ok(options)
}

pub(super) fn label(options: &MountOptions) -> String {
    format!("{}:{}", host_name(), options.mount_point.display())
}
