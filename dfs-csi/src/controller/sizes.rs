//! The limits that a volume gets for a range of sizes. Pure.

use dfs_common::VolumeInfo;

use crate::messages::CapacityRange;
use crate::status::{Answer, Code};

/// For a request without a size.
const DEFAULT_BYTES: u64 = 1 << 30;

/// Without a limit of inodes, one tenant could fill the metadata servers with empty files. With
/// this one, files of a block or more fill the volume first.
const BYTES_PER_INODE: u64 = 4_096;
const INODES_MIN: u64 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SizeRange {
    least: u64,
    most: u64,
}

impl SizeRange {
    pub(super) fn parse(range: Option<&CapacityRange>) -> Answer<Self> {
        let (least, most) = match range.map(|it| (it.required_bytes.try_into(), it.limit_bytes.try_into())) {
            None => (0, u64::MAX),
            Some((Ok(0), Ok(0))) => return Err(Code::InvalidArgument.because("the range of sizes is empty")),
            Some((Ok(least), Ok(0))) => (least, u64::MAX),
            Some((Ok(least), Ok(most))) => (least, most),
            Some(_) => return Err(Code::InvalidArgument.because("a size is negative")),
        };
        if least > most {
            return Err(Code::OutOfRange.because("the required size is above the limit"));
        }
        Ok(Self { least, most })
    }

    /// `None` is the size of a volume without a limit.
    pub(super) fn admits(self, bytes: Option<u64>) -> bool {
        (self.least..=self.most).contains(&bytes.unwrap_or(u64::MAX))
    }

    /// For a new volume. `source` is the size of what it is made from, if that is known.
    pub(super) fn choose(self, source: Option<u64>) -> Answer<u64> {
        let bytes = match self.least {
            0 => source.unwrap_or(DEFAULT_BYTES).min(self.most),
            least => least,
        };
        match source {
            Some(source) if bytes < source => Err(too_small(source)),
            _ => Ok(bytes),
        }
    }

    /// For a volume that has this size. It never shrinks.
    pub(super) fn grow(self, present: u64) -> Answer<u64> {
        if present > self.most {
            return Err(Code::OutOfRange.because(format!("the volume has {present} bytes, and cannot shrink")));
        }
        Ok(present.max(self.least))
    }

    pub(super) const fn least(self) -> u64 {
        self.least
    }
}

pub(super) fn too_small(needed: u64) -> crate::status::Status {
    Code::OutOfRange.because(format!("its source needs {needed} bytes"))
}

/// The limit of inodes, unless the storage class names one. A copy has room for as many more as the
/// smallest volume has.
pub(super) fn inodes_for(bytes: u64, used_inodes: u64) -> u64 {
    (bytes / BYTES_PER_INODE).max(used_inodes.saturating_add(INODES_MIN))
}

pub(super) fn signed(bytes: u64) -> i64 {
    bytes.try_into().unwrap_or(i64::MAX)
}

/// 0 means unknown, for a volume whose limit an administrator has lifted.
pub(super) fn capacity_of(volume: &VolumeInfo) -> i64 {
    volume.limits.bytes.map_or(0, signed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(required_bytes: i64, limit_bytes: i64) -> Answer<SizeRange> {
        SizeRange::parse(Some(&CapacityRange {
            required_bytes,
            limit_bytes,
        }))
    }

    #[test]
    fn a_size_is_within_its_range_and_holds_its_source() {
        let choose = |least, most, source| range(least, most)?.choose(source);
        let code = |answer: Answer<u64>| answer.unwrap_err().code;
        assert_eq!(SizeRange::parse(None).unwrap().choose(None).unwrap(), DEFAULT_BYTES);
        assert_eq!(SizeRange::parse(None).unwrap().choose(Some(7)).unwrap(), 7);
        assert_eq!(choose(0, 9, None).unwrap(), 9);
        assert_eq!(choose(8, 9, Some(7)).unwrap(), 8);
        assert_eq!(choose(i64::MAX, 0, None).map(signed).unwrap(), i64::MAX);
        for refused in [choose(6, 0, Some(7)), choose(0, 6, Some(7)), choose(9, 8, None)] {
            assert_eq!(code(refused), Code::OutOfRange);
        }
        for wrong in [choose(0, 0, None), choose(-1, 0, None), choose(1, -1, None)] {
            assert_eq!(code(wrong), Code::InvalidArgument);
        }
    }

    #[test]
    fn a_volume_never_shrinks() {
        let grow = |least, most| range(least, most)?.grow(10);
        assert_eq!([grow(5, 0), grow(20, 0), grow(0, 30)].map(Result::unwrap), [10, 20, 10]);
        assert_eq!(grow(5, 9).unwrap_err().code, Code::OutOfRange);
    }
}
