//! Where a file's only name is, and how that is stored.

use std::fmt;

use dfs_common::InodeId;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::store::keys::Slot;

/// The place of anything but a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    /// It has had several names.
    Unknown,
    /// It has no name yet, or got it before metadata format 20.
    In(InodeId),
    At(InodeId, Slot),
}

impl Home {
    pub(crate) const fn directory(self) -> Option<InodeId> {
        match self {
            Self::Unknown => None,
            Self::In(directory) | Self::At(directory, _) => Some(directory),
        }
    }

    /// The home after one of the file's names has moved there.
    pub(crate) const fn moved(self, to: Self) -> Self {
        match self {
            Self::Unknown => Self::Unknown,
            Self::In(_) | Self::At(..) => to,
        }
    }
}

/// The tag has one byte, so that the first two variants are stored like an `Option<InodeId>`.
impl Serialize for Home {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self::Unknown => (0_u8,).serialize(to),
            Self::In(directory) => (1_u8, directory).serialize(to),
            Self::At(directory, slot) => (2_u8, directory, slot.0).serialize(to),
        }
    }
}

struct Tagged;

impl<'de> Visitor<'de> for Tagged {
    type Value = Home;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the place of a file")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Home, A::Error> {
        let short = || de::Error::custom("the place of a file is incomplete");
        let tag: u8 = parts.next_element()?.ok_or_else(short)?;
        let mut number = || parts.next_element::<u64>()?.ok_or_else(short);
        match tag {
            0 => Ok(Home::Unknown),
            1 => Ok(Home::In(InodeId(number()?))),
            2 => Ok(Home::At(InodeId(number()?), Slot(number()?))),
            _ => Err(de::Error::custom("the place of a file has an unknown tag")),
        }
    }
}

impl<'de> Deserialize<'de> for Home {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(3, Tagged)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::codec::{decode, encode};

    use super::*;

    #[test]
    fn rows_of_earlier_formats_keep_their_bytes() {
        for (old, home) in [(None, Home::Unknown), (Some(InodeId(7)), Home::In(InodeId(7)))] {
            assert_eq!(encode(&home).unwrap(), encode(&old).unwrap());
            assert_eq!(decode::<Home>(&encode(&old).unwrap()).unwrap(), home);
        }
        let bytes = [2, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(encode(&Home::At(InodeId(7), Slot(9))).unwrap(), bytes);
        assert_eq!(decode::<Home>(&bytes).unwrap(), Home::At(InodeId(7), Slot(9)));
    }
}
