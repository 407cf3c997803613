//! The size of a tree, which the leader adds up in pages.

use serde::{Deserialize, Serialize};

use crate::id::InodeId;

/// Directories in one request.
pub const UNREAD_MAX: usize = 512;

/// The entries of a directory from one slot on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    pub directory: InodeId,
    pub slot: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct TreeUsage {
    /// The lengths of regular files, as quotas count them.
    pub bytes: u64,
    /// Everything but directories.
    pub files: u64,
    pub directories: u64,
    /// Directories that the user may not list. Their entries are not counted.
    pub unreadable: u64,
}

impl TreeUsage {
    pub const fn add(&mut self, more: Self) {
        self.bytes = self.bytes.saturating_add(more.bytes);
        self.files += more.files;
        self.directories += more.directories;
        self.unreadable += more.unreadable;
    }

    pub const fn add_file(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
        self.files += 1;
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsagePage {
    /// Without the files in `linked`.
    pub usage: TreeUsage,
    /// Files with several names, and their lengths. The reader counts each once.
    pub linked: Vec<(InodeId, u64)>,
    /// What is left to read, the deepest last.
    pub unread: Vec<Unread>,
}
