//! Inline files: small files whose one sealed block is a row of the metadata
//! (docs/internals/transactions.md).
//!
//! Invariant: while the row exists, it is the whole content, and it never changes. So a file moves
//! to its chain before anything writes to it, and it never moves back.

use serde::{Deserialize, Serialize};

use crate::id::DataId;
use crate::units::BLOCK_SIZE_BYTES;
use crate::volume::VolumeId;
use crate::wire::file_key::WrappedKey;

/// The longest inline file, unless its volume has another limit.
pub const INLINE_DEFAULT_BYTES: u32 = 1 << 10;
pub const INLINE_MAX_BYTES: u32 = BLOCK_SIZE_BYTES as u32;

/// Where the content of a regular file is. The first three change only in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Placement {
    /// In its row. No chain has anything of it, so its purge asks none.
    Inline,
    /// In its row, and its chain may have a copy.
    Moving,
    #[default]
    Chains,
    /// On its chains, and being copied to another tier.
    Leaving,
    /// All in its cold base, so a reader need not ask its own chains.
    Cold,
    /// The inode is no file. It has the copy of a file that moves, or data to be purged, and counts
    /// towards no quota.
    Detached,
}

impl Placement {
    #[must_use]
    pub const fn is_in_metadata(self) -> bool {
        matches!(self, Self::Inline | Self::Moving)
    }

    /// Whether a mount must have the group change it to `Chains` before anything writes.
    pub const fn is_read_only(self) -> bool {
        !matches!(self, Self::Chains)
    }
}

/// The seal and the ciphertext of a file's first block, as its chain would store them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("SealedBlock({} B)", _0.len())]
pub struct SealedBlock(#[serde(with = "crate::codec::in_bulk")] pub Vec<u8>);

/// The content of a new inline file, and what its key is bound to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InlineContent {
    pub volume: VolumeId,
    /// A number of the committing session.
    pub data: DataId,
    pub key: WrappedKey,
    pub block: SealedBlock,
}

impl InlineContent {
    /// The data id and the sum of the versions that its file will have.
    #[must_use]
    pub const fn stamp(&self) -> (DataId, u64) {
        (self.data, 1)
    }
}
