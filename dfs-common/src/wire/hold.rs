//! Holds on inodes that exist already. (A session holds what it creates from the beginning.)

use serde::{Deserialize, Serialize};

use super::namespace::Attributes;
use crate::id::{Hold, InodeId};
use crate::name::ValidName;

/// Asks to hold a directory, and files in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRequest {
    pub hold: Hold,
    pub directory: InodeId,
    /// Files to hold too.
    pub files: Vec<ValidName>,
    /// How many more files to hold: those that follow the last of `files` in a listing.
    pub others: u32,
}

/// What the session holds after a [`HoldRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldDirectory {
    pub directory: Attributes,
    /// The directory above it. Nobody else can move it away from there while it is held.
    pub parent: InodeId,
    /// The names in the directory: all, or those of `files`.
    pub names: Vec<(ValidName, InodeId)>,
    pub is_complete: bool,
    /// Files in the directory, and directories without entries.
    pub files: Vec<Attributes>,
}

impl HeldDirectory {
    /// Everything that is held.
    pub fn inodes(&self) -> impl Iterator<Item = InodeId> + '_ {
        std::iter::once(&self.directory)
            .chain(&self.files)
            .map(|attributes| attributes.inode)
    }
}

/// Most names and most files in one [`HeldDirectory`].
pub const HELD_TOGETHER: usize = 1_000;
