//! Sizes and limits that all crates share.

/// Bytes of plaintext, and of ciphertext, in a full block.
pub const BLOCK_SIZE_BYTES: usize = 4096;

/// Nonce (12 B) and tag (16 B) that accompany a block's ciphertext.
pub const SEAL_SIZE_BYTES: usize = 28;

/// Default chunk size: large enough to stream, small enough to copy whole during a repair.
pub const DEFAULT_CHUNK_SIZE_BYTES: u32 = 4 << 20;

/// Largest chunk size that a layout may have. Bounds every allocation per chunk.
pub const MAX_CHUNK_SIZE_BYTES: u32 = 64 << 20;

/// Blocks of a chunk of that size.
pub const MAX_CHUNK_BLOCKS: u32 = MAX_CHUNK_SIZE_BYTES / BLOCK_SIZE_BYTES as u32;

/// Largest plaintext of one write or read request (FUSE's own limit is 1 MiB).
pub const MAX_IO_SIZE_BYTES: usize = 1 << 20;

/// A growing file in a volume may be this much longer than the metadata group knows. The volume
/// counts that in advance. It is part of the stored format.
pub const GROWTH_BYTES: u64 = 512 << 10;

/// Largest payload of one message: an I/O with its seals, or one part of a chunk during a resync.
pub const MAX_PAYLOAD_SIZE_BYTES: usize = 4 << 20;

/// Largest bincode header of one message (a directory page, a routing table).
pub const MAX_HEADER_SIZE_BYTES: usize = 1 << 20;

/// Largest header of an answer. A whole routing table must fit.
pub const MAX_ANSWER_SIZE_BYTES: usize = 16 << 20;

/// Most data ids whose inodes one request asks for.
pub const DATA_OWNERS_MAX: usize = 1_024;

/// `NAME_MAX` of Linux.
pub const NAME_MAX_BYTES: usize = 255;

/// `PATH_MAX - 1`: longest symlink target.
pub const SYMLINK_MAX_BYTES: usize = 4095;

/// `XATTR_SIZE_MAX` and `XATTR_NAME_MAX` of Linux.
pub const XATTR_VALUE_MAX_BYTES: usize = 65536;
pub const XATTR_NAME_MAX_BYTES: usize = 255;

/// Names and values of one inode together: the largest value fits beside some small ones.
pub const XATTR_LIST_MAX_BYTES: usize = 68 << 10;

/// `LINK_MAX` of ext4.
pub const LINK_MAX: u32 = 65000;

/// Bytes that `stat` shows for each entry of a directory.
pub const DIRECTORY_ENTRY_BYTES: u64 = 32;

/// Number of blocks that cover `len_bytes`.
#[must_use]
pub const fn blocks_for(len_bytes: u64) -> u64 {
    len_bytes.div_ceil(BLOCK_SIZE_BYTES as u64)
}
/// The share of a storage node (one part in this many) that clients cannot fill. It leaves room for
/// removals, copies and compaction.
const RESERVE_FRACTION: u64 = 32;
const RESERVE_MAX_BYTES: u64 = 512 << 20;

/// See [`RESERVE_FRACTION`].
#[must_use]
pub const fn reserve_bytes(total_bytes: u64) -> u64 {
    let part = total_bytes / RESERVE_FRACTION;
    if part < RESERVE_MAX_BYTES {
        part
    } else {
        RESERVE_MAX_BYTES
    }
}

/// Whether a storage node should get no more data. This becomes true one reserve early, because
/// writes already in flight must still fit.
#[must_use]
pub const fn is_full(total_bytes: u64, used_bytes: u64) -> bool {
    used_bytes.saturating_add(2 * reserve_bytes(total_bytes)) > total_bytes
}

/// What a disk holds when [`is_full`] begins to say so.
#[must_use]
pub const fn fillable_bytes(total_bytes: u64) -> u64 {
    total_bytes - 2 * reserve_bytes(total_bytes)
}

/// `1536` is `1.5 KiB`.
#[must_use]
pub fn readable_size(count: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if count < 1024 {
        return format!("{count} B");
    }
    let mut scaled = count as f64 / 1024.0;
    let mut unit = 0;
    while scaled >= 1024.0 && unit + 1 < UNITS.len() {
        scaled /= 1024.0;
        unit += 1;
    }
    format!("{scaled:.1} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_for_people() {
        assert_eq!(readable_size(0), "0 B");
        assert_eq!(readable_size(1536), "1.5 KiB");
        assert_eq!(readable_size(5 << 30), "5.0 GiB");
        assert_eq!(readable_size(u64::MAX), "16.0 EiB");
    }
}
