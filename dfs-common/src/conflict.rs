//! Conflicts: blocks that two heads wrote without knowing of each other.
//!
//! A head that acknowledges a write at ONE and dies before another member has it takes that write
//! with it. If the chain writes the same block in the meantime and the head returns, two versions
//! exist, and neither may be lost silently. The chain's version stays in place. The other is kept
//! in a chunk of its own until the file's policy, or a person, decides which one to keep.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode};
use crate::id::{BlockIndex, ChainId, ChunkId, DataId, InodeId, StorageId};
use crate::policy::ConflictPolicy;
use crate::time::Timestamp;
use crate::version::{ChunkVector, HybridClock};

/// A conflict. Its number comes from the counter of inodes, so no file has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ConflictId(pub u64);

impl ConflictId {
    /// The data id of the other version's blocks. They have the same chunk index as in the
    /// file, are on the same chain, and are sealed with the file's key.
    #[must_use]
    pub const fn keeper(self) -> DataId {
        DataId::numbered(self.0)
    }
}

impl fmt::Display for ConflictId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl FromStr for ConflictId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.parse().map(Self).map_err(|_| {
            Error::new(
                ErrorCode::InvalidArgument,
                format!("{text:?} is not the number of a conflict; see: dfs conflicts list"),
            )
        })
    }
}

/// Data of one chunk that a returning member has and its chain does not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The returning member.
    pub node: StorageId,
    pub chain: ChainId,
    pub chunk: ChunkId,
    /// Version vector of the member's copy.
    pub theirs: ChunkVector,
    pub chains: ChunkVector,
    /// When the newest version of each was assigned.
    pub theirs_at: HybridClock,
    pub chains_at: HybridClock,
    /// Runs of blocks (first, count) that both sides wrote. Empty: the member's copy is only ahead.
    pub blocks: Vec<(BlockIndex, u32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    pub id: ConflictId,
    /// The file to which the chunk belongs.
    pub inode: InodeId,
    pub found_at: Timestamp,
    pub policy: ConflictPolicy,
    pub divergence: Divergence,
    pub state: ConflictState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConflictState {
    /// The other version's blocks are being copied.
    Found,
    /// They are safe; the conflict is waiting for a decision.
    Open,
    /// Resolved. The other version's blocks are removed.
    Resolved {
        at: Timestamp,
        how: Resolution,
        /// Who decided.
        by: String,
    },
}

impl ConflictState {
    #[must_use]
    pub const fn is_resolved(&self) -> bool {
        matches!(self, Self::Resolved { .. })
    }

    #[deprecated(note = "use `is_resolved`")]
    #[must_use]
    pub const fn is_settled(&self) -> bool {
        self.is_resolved()
    }
}

/// How a conflict was resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Resolution {
    /// The file stays as it is.
    #[display("current version kept")]
    Current,
    /// The other version replaced the file's.
    #[display("other version put in its place")]
    Other,
    /// The other version became a separate file.
    #[display("both kept")]
    Both,
    /// A program merged the two.
    #[display("merged by a program")]
    Application,
}

/// The name that programs for release af4d57e use.
pub use Resolution as Settlement;

/// What to do about a divergence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The file no longer exists, so the member's data is not needed.
    Gone,
    /// Apply the blocks that only the member wrote to the chain's chunk.
    Adopt,
    /// The same, and store the blocks that both wrote under the conflict's
    /// [`keeper`](ConflictId::keeper).
    Keep(ConflictId),
}

/// Number of resolved conflicts kept per file, in addition to those of the last hour.
pub const MAX_RESOLVED: usize = 16;

#[deprecated(note = "use `MAX_RESOLVED`")]
pub const MAX_SETTLED: usize = MAX_RESOLVED;

/// A conflict with the path of its file, if the file has one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictEntry {
    pub conflict: Conflict,
    pub path: Option<Vec<u8>>,
}
