//! The options of a mount: the cluster, the mount's identity, and its bounds.

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::Level;
use dfs_common::config::ClusterConfig;
use dfs_crypto::Keyring;
use dfs_crypto::certificate::Credentials;

/// The longest time that a public call waits before it fails with a reason. Long enough for a
/// failover and the start of a resync, short enough that nobody takes a dead cluster for a slow
/// one.
pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(30);

/// Plaintext bytes in flight to chains, per mount: several times the bandwidth-delay product of a
/// fast LAN.
pub const DEFAULT_IN_FLIGHT_BYTES: usize = 32 << 20;

/// The part of these that one file's writer may use, so that one copy does not starve all others.
pub const DEFAULT_FILE_IN_FLIGHT_BYTES: usize = 16 << 20;

/// Bytes per mount that are written and not yet acknowledged. Beyond it writers wait.
pub const DEFAULT_DIRTY_BYTES: usize = 128 << 20;

/// The same for one file.
pub const DEFAULT_FILE_DIRTY_BYTES: usize = 32 << 20;

/// Bytes per mount that are read ahead and kept.
pub const DEFAULT_READ_AHEAD_BYTES: usize = 64 << 20;

/// Bytes of acknowledged writes that a mount keeps for all its files.
pub const DEFAULT_KEPT_BYTES: usize = 128 << 20;

/// Everything [`crate::Client::connect`] needs. Defaults suit a laptop and a small cluster.
#[derive(Debug)]
pub struct ClientOptions {
    pub config: ClusterConfig,
    pub credentials: Credentials,
    pub keyring: Keyring,
    /// Host and mount point, as `dfs status` shows them.
    pub label: String,
    /// A token, to mount only its directory with its permissions.
    pub token: Option<String>,
    /// The local address. `None` picks an ephemeral port, on loopback if every metadata server is
    /// there.
    pub listen: Option<SocketAddr>,
    pub deadline: Duration,
    pub in_flight_bytes: usize,
    pub file_in_flight_bytes: usize,
    pub dirty_bytes: usize,
    pub file_dirty_bytes: usize,
    pub read_ahead_bytes: usize,
    /// Acknowledged writes that are kept until they are synced and committed; see `data::kept`.
    pub kept_bytes: usize,
    /// Overrides every file's policy for this mount.
    pub read_level: Option<Level>,
    pub write_level: Option<Level>,
    /// Whether this mount resolves conflicts in files whose policy keeps both versions, by making a
    /// second file. Every mount that may write does.
    pub keeps_both: bool,
    /// Whether a change of names returns only when the metadata group has it (`dirsync`).
    pub syncs_names: bool,
}

impl ClientOptions {
    pub fn new(
        config: ClusterConfig,
        credentials: Credentials,
        keyring: impl Into<Keyring>,
        label: impl Into<String>,
    ) -> Self {
        Self {
            config,
            credentials,
            keyring: keyring.into(),
            label: label.into(),
            token: None,
            listen: None,
            deadline: DEFAULT_DEADLINE,
            in_flight_bytes: DEFAULT_IN_FLIGHT_BYTES,
            file_in_flight_bytes: DEFAULT_FILE_IN_FLIGHT_BYTES,
            dirty_bytes: DEFAULT_DIRTY_BYTES,
            file_dirty_bytes: DEFAULT_FILE_DIRTY_BYTES,
            read_ahead_bytes: DEFAULT_READ_AHEAD_BYTES,
            kept_bytes: DEFAULT_KEPT_BYTES,
            read_level: None,
            write_level: None,
            keeps_both: false,
            syncs_names: false,
        }
    }
}

/// How a file is opened. The caller has already checked permissions (for a mount, the kernel has).
#[allow(clippy::struct_excessive_bools, reason = "the flags of open(2), each for itself")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct OpenMode {
    pub read: bool,
    pub write: bool,
    pub append: bool,
    pub truncate: bool,
    /// Reads return what the chains have, after this mount's writes have arrived there. Neither
    /// buffer nor read-ahead is used.
    pub direct: bool,
    /// A program is about to run from the file.
    pub execute: bool,
}

impl OpenMode {
    /// Whether the kernel keeps the pages that it reads and writes through this handle.
    pub(crate) const fn is_cached(self) -> bool {
        !self.direct && !self.append
    }
}

/// What an fsync makes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncScope {
    /// Data and attributes, as fsync(2) does.
    All,
    /// Data, and the attributes without which it cannot be read, as fdatasync(2) does.
    Data,
}

/// What a create does if the name exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// Opens the file as it is.
    Open,
    /// Fails with `Exists` (`O_EXCL`).
    Fail,
}
