//! Keeps all that a user holds within [`DEPTH_MAX`], although its mount knows no depths.

/// Maximum number of directories above an inode that are checked. Only hosts can use inodes that
/// lie deeper.
pub(crate) const DEPTH_MAX: usize = 1_024;

/// A user gets no holds in a directory that lies deeper.
pub const HELD_DEPTH_MAX: usize = 512;

/// Levels of directories that its mount makes below that without asking.
pub const LOCAL_LEVELS_MAX: usize = 64;

/// Its holds end when it has moved directories down by more levels, in total.
pub const SUNK_LEVELS_MAX: usize = 384;

const _: () = assert!(HELD_DEPTH_MAX + LOCAL_LEVELS_MAX + SUNK_LEVELS_MAX + 2 < DEPTH_MAX);
