//! What the client of a mount is made from.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use dfs_client::ClientOptions;
use dfs_client::disk_cache::DiskCache;
use dfs_command::client_options::client_options;
use dfs_command::{ClusterFile, Outcome};
use dfs_fuse::{Checks, MountOptions};
use dfs_net::machine::host_name;

use super::options::Settings;
use crate::args::NearArgs;

const CACHE_BYTES: u64 = 10 << 30;

pub(crate) fn open_cache(near: &NearArgs) -> Outcome<Option<Arc<DiskCache>>> {
    let open = |directory: &PathBuf| {
        let opened = DiskCache::open(directory, near.cache_size.unwrap_or(CACHE_BYTES));
        opened.with_context(|| format!("cache in {}", directory.display()))
    };
    Ok(near.cache.as_ref().map(open).transpose()?)
}

pub(crate) fn mount_client(loaded: &ClusterFile, settings: &Settings, token: Option<String>) -> Outcome<ClientOptions> {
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

pub(crate) fn label(options: &MountOptions) -> String {
    format!("{}:{}", host_name(), options.mount_point.display())
}
