//! The limits of a volume or a quota, as people write them.

use clap::Args;
use dfs_common::VolumeLimits;
use dfs_common::inline::INLINE_MAX_BYTES;
use dfs_common::quantity::{read_count, read_size};

#[derive(Clone, Copy, Debug, Args)]
pub struct LimitArgs {
    /// The length that all files may have together, such as 500M, 10 GiB or 1.5T (all units
    /// are powers of 1024), or none
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub bytes: Option<Limit>,
    /// How many files and directories there may be, or none
    #[arg(long, value_name = "COUNT", value_parser = count)]
    pub inodes: Option<Limit>,
}

impl LimitArgs {
    pub const fn is_empty(self) -> bool {
        self.bytes.is_none() && self.inodes.is_none()
    }

    /// The limits that the arguments do not name stay as they are.
    pub(crate) fn applied_to(self, before: VolumeLimits) -> VolumeLimits {
        VolumeLimits {
            bytes: self.bytes.map_or(before.bytes, |limit| limit.0),
            inodes: self.inodes.map_or(before.inodes, |limit| limit.0),
        }
    }
}

/// `None`: no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit(pub Option<u64>);

fn limit(text: &str, read: fn(&str) -> Option<u64>) -> Option<Limit> {
    let is_none = ["none", "unlimited"]
        .iter()
        .any(|word| text.trim().eq_ignore_ascii_case(word));
    if is_none {
        Some(Limit(None))
    } else {
        read(text).map(|number| Limit(Some(number)))
    }
}

fn size(text: &str) -> Result<Limit, String> {
    limit(text, read_size).ok_or_else(|| "neither a size such as 500M, 10 GiB or 1.5T, nor none".to_owned())
}

fn count(text: &str) -> Result<Limit, String> {
    limit(text, read_count).ok_or_else(|| "neither a number such as 5000 or 10k, nor none".to_owned())
}

pub(super) fn inline_size(text: &str) -> Result<u32, String> {
    read_size(text)
        .and_then(|bytes| u32::try_from(bytes).ok())
        .filter(|&bytes| bytes <= INLINE_MAX_BYTES)
        .ok_or_else(|| format!("not a size from 0 to {} KiB, such as 512 or 2K", INLINE_MAX_BYTES >> 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inline_size_is_at_most_a_block() {
        for (text, bytes) in [("0", 0), ("512", 512), ("1.5k", 1_536), ("4 KiB", 4_096)] {
            assert_eq!(inline_size(text), Ok(bytes), "{text}");
        }
        for bad in ["", "-1", "4097", "4G", "none"] {
            assert!(inline_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_read_as_people_write_them() {
        for (text, bytes) in [
            ("1", 1),
            ("500M", 500 << 20),
            ("20G", 20 << 30),
            ("4TiB", 4 << 40),
            ("3KB", 3 << 10),
            ("1.5G", 3 << 29),
        ] {
            assert_eq!(size(text), Ok(Limit(Some(bytes))), "{text}");
        }
        assert_eq!(size("none"), Ok(Limit(None)));
        for bad in ["", "G", "-1G", "1.5.0G", "20X", "5GG", "99999999999T"] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }
}
