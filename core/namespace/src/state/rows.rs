//! Values of the rows about the cluster and its sessions.

use dfs_audit::Checkpoint;
use dfs_common::wire::audit::AuditSettings;
use dfs_common::{ClusterId, InodeId, Layout, NodeName, SequenceNumber, Timestamp, TokenId, UserId};
use serde::{Deserialize, Serialize};

/// Version of all keys and values. A store with another version is not read, but rebuilt from the
/// log.
pub const FORMAT_VERSION: u32 = 12;

/// Rows in one page. If each has a few hundred bytes, a page is read in about a millisecond.
pub const PAGE_ROWS: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FormatRow {
    pub version: u32,
    pub cluster: ClusterId,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SessionRow {
    /// Host and mount point, for people to read.
    pub label: String,
    pub opened_at: Timestamp,
    /// All changes with lower numbers have been answered, and their answers removed.
    pub answered_below: SequenceNumber,
    /// The user whose certificate opened the session. `None`: a host.
    pub user: Option<UserId>,
    /// The token with which it was opened.
    pub token: Option<TokenId>,
    /// The name in the certificate.
    pub client: NodeName,
    /// The highest of its own data numbers whose file was purged. It may use only higher ones.
    pub purged_data: u64,
}

/// What is known about the audit trail besides its segments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AuditRow {
    pub settings: AuditSettings,
    /// The last one, for signatures. `None`: there has been none yet.
    pub checkpoint: Option<Checkpoint>,
}

/// An unlinked file that waits for its chunks to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Orphan {
    pub inode: InodeId,
    pub unlinked_at: Timestamp,
    /// Where its chunks are.
    pub layout: Layout,
    pub length_bytes: u64,
}
