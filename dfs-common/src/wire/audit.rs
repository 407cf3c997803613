//! The audit trail, for administrators.

use serde::{Deserialize, Serialize};

use crate::id::{InodeId, NodeName};

/// Size of the records that are kept, unless an administrator sets another one.
pub const AUDIT_KEPT_BYTES: u64 = 64 << 20;

/// How many days the trail should reach back, unless an administrator sets another number.
pub const AUDIT_DAYS: u32 = 30;

/// What is recorded and kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditSettings {
    /// Older records are removed when the trail is larger than this.
    pub keep_bytes: u64,
    /// Whether changes of names and attributes by hosts are recorded.
    pub hosts: bool,
}

impl Default for AuditSettings {
    fn default() -> Self {
        Self {
            keep_bytes: AUDIT_KEPT_BYTES,
            hosts: true,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditRequest {
    /// Segments from this number on, as many as fit. `None`: the last one, which still grows.
    Read {
        from: Option<u64>,
    },
    /// The present paths of inodes, as far as they are quickly found.
    Paths(Vec<InodeId>),
    Settings,
    /// How many days the trail should reach back.
    Days,
    /// Makes a checkpoint of all records so far.
    Checkpoint,
    /// The mount of a user has refused to open a file.
    Refused {
        inode: InodeId,
        writes: bool,
    },
    /// A storage node has refused these.
    RefusedByNode(Vec<NodeRefusal>),
    /// Signs the last checkpoint, once it has at least this many records. Every metadata server
    /// answers this, leader or not.
    Sign {
        records: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditAnswer {
    Segments {
        /// The number of the first one, which is higher than requested if older ones are removed.
        first: u64,
        segments: Vec<Vec<u8>>,
    },
    /// One for each inode.
    Paths(Vec<Option<Vec<u8>>>),
    Settings(AuditSettings),
    Days(u32),
    /// The number of its records.
    Checkpoint(u64),
    Noted,
    Signed {
        /// A signed note.
        note: String,
        /// The server's certificate, in DER.
        certificate: Vec<u8>,
    },
}

/// A request that a storage node has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRefusal {
    pub asker: NodeName,
    /// For people.
    pub detail: String,
}

/// Refusals in one message of a storage node.
pub const NODE_REFUSALS_MAX: usize = 64;

/// Inodes in one request for paths.
pub const AUDIT_PATHS_MAX: usize = 512;
