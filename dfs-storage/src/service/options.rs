//! What a storage server is started with, and how it ends.

use std::net::SocketAddr;
use std::path::PathBuf;

use dfs_common::config::ClusterConfig;

/// What a storage server needs to start.
#[derive(Clone, Debug)]
pub struct StorageOptions {
    /// The cluster and its metadata servers.
    pub config: ClusterConfig,
    /// Directory with this server's certificate and key.
    pub credentials: PathBuf,
    /// Data directory.
    pub data: PathBuf,
    /// Local address to bind; port 0 picks a free one.
    pub listen: SocketAddr,
    /// Address at which others reach the server, if not `listen`.
    pub advertise: Option<SocketAddr>,
    /// Bytes that the store may use; if absent, as much as its file system can spare.
    pub capacity_bytes: Option<u64>,
    /// Why an earlier process condemned the store. The store is then rebuilt.
    pub condemned: Option<String>,
    /// On a fault [`run_until`](super::StorageServer::run_until) returns, so that the caller can
    /// start the server again.
    pub ends_on_fault: bool,
    /// Upper bound of what the scrub reads per second.
    pub scrub_bytes_per_s: Option<u64>,
}

/// Why a server has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The caller stopped it.
    Stopped,
    /// The node no longer acknowledges requests. If `condemned`, its store cannot be trusted and
    /// must be rebuilt; otherwise a restart is enough.
    Faulty { reason: String, condemned: bool },
    /// Descriptors, memory or another resource ran out and did not come back. The store is intact:
    /// a restart is enough, and any number of restarts does no harm.
    Short { reason: String },
}
