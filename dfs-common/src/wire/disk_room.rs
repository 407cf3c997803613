//! The space on the disk of a metadata or key server.

use serde::{Deserialize, Serialize};

/// Room on the disk of a metadata or key server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskRoom {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// With less than this free, the server refuses, while it leads, all changes that take up room.
    pub kept_bytes: u64,
}

impl DiskRoom {
    #[must_use]
    pub const fn is_short(&self) -> bool {
        self.free_bytes < self.kept_bytes
    }

    /// Whether free space is getting close to [`Self::kept_bytes`].
    #[must_use]
    pub const fn is_low(&self) -> bool {
        self.free_bytes < self.kept_bytes + self.kept_bytes / 2
    }
}
