//! Reads what an overlay records in its upper directory.

use std::fs::Metadata;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use rustix::fs::lgetxattr;

/// The kernel's limit for a value, and for a list of names.
pub(super) const XATTR_MAX_BYTES: usize = 64 << 10;

pub(super) fn xattr(path: &Path, name: &[u8]) -> Option<Vec<u8>> {
    let mut value = vec![0; XATTR_MAX_BYTES];
    let length = lgetxattr(path, name, &mut value[..]).ok()?;
    Some(value[..length].to_vec())
}

fn mark(path: &Path, name: &str) -> Option<Vec<u8>> {
    let of = |space| xattr(path, format!("{space}.overlay.{name}").as_bytes());
    of("trusted").or_else(|| of("user"))
}

pub(super) fn is_removal(entry: &Metadata) -> bool {
    entry.file_type().is_char_device() && entry.rdev() == 0
}

/// Whether the directory hides the one that was in its place.
pub(super) fn is_opaque(directory: &Path) -> bool {
    mark(directory, "opaque").is_some_and(|value| value == b"y")
}

/// Whether it began as a file of the lower directory. One with several names gets no such mark.
pub(super) fn is_copied_up(file: &Path) -> bool {
    mark(file, "origin").is_some()
}

/// The inode of that file. At most root's overlay records it, as a FUSE handle after a header.
pub(super) fn origin_inode(file: &Path) -> Option<u64> {
    const HEADER_BYTES: usize = 21;
    let mark = mark(file, "origin")?;
    let &[high, low, ..] = mark.get(HEADER_BYTES..)?.as_chunks().0 else {
        return None;
    };
    Some(u64::from(u32::from_ne_bytes(high)) << 32 | u64::from(u32::from_ne_bytes(low)))
}
