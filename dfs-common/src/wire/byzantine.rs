//! What is known about servers that lie (docs/internals/byzantine.md).

use serde::{Deserialize, Serialize};

use crate::{CertificateIssue, ChunkId, MetaId, NodeName, StorageId, Timestamp};

/// Metadata servers in Byzantine mode.
pub const MEMBERS: usize = 4;
/// Any two sets of this many servers share an honest one.
pub const QUORUM: usize = 3;
/// Among this many servers, one is honest.
pub const WITNESSES: usize = 2;
/// Most changes in one batch of a mount. Even a small command costs far more than with Raft.
pub const CHANGES_TOGETHER_MAX: usize = 256;

/// A metadata server that has signed two statements which contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    pub server: MetaId,
    /// Of the machine that did it. Its successor has a higher one, and is not banned.
    pub issue: CertificateIssue,
    /// Both statements and the server's certificate, for `dfs meta evidence`.
    pub proof: Vec<u8>,
}

/// A storage node whose answer to a read two other members of the chain have contradicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outvoted {
    pub node: StorageId,
    pub chunk: ChunkId,
}

/// The last report about an outvoted node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutvotedReport {
    pub what: Outvoted,
    pub reader: NodeName,
    pub at: Timestamp,
}
