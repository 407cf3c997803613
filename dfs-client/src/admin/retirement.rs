//! What an administrator asks the key service to destroy.

use dfs_common::{InodeId, VolumeId};

/// Which versions an administrator wants destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retirement {
    /// All of a volume, whose files stay readable.
    Rotate(VolumeId),
    /// That of one file, which becomes unreadable.
    Shred(InodeId),
    /// All of a volume, whose files become unreadable.
    ShredVolume(VolumeId),
}
