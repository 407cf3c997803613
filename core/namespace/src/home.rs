//! Where a file's names are, and how that is stored.

use std::fmt;

use dfs_common::InodeId;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::store::keys::Slot;

/// Directories that a file with several names remembers. The one that got its name first goes.
const DIRECTORIES_MAX: usize = 32;

/// The place of anything but a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    /// It has had several names, and got them before protocol 37.
    Unknown,
    /// It has no name yet, or got it before metadata format 20.
    In(InodeId),
    At(InodeId, Slot),
    /// It has had several names. Each of these directories has at least so many of them, or had the
    /// last. The newest comes first.
    Among(Vec<(InodeId, u32)>),
}

impl Home {
    /// The directory of its only name.
    pub(crate) const fn directory(&self) -> Option<InodeId> {
        match *self {
            Self::Unknown | Self::Among(_) => None,
            Self::In(directory) | Self::At(directory, _) => Some(directory),
        }
    }

    /// Those that are known to have a name of it.
    pub(crate) fn directories(&self) -> impl Iterator<Item = InodeId> {
        let several = if let Self::Among(all) = self { &all[..] } else { &[] };
        self.directory().into_iter().chain(several.iter().map(|it| it.0))
    }

    /// Only from protocol 37 on.
    pub(crate) fn add_name(&mut self, directory: InodeId) {
        let mut all = match self {
            Self::Among(all) => std::mem::take(all),
            _ => self.directories().map(|only| (only, 1)).collect(),
        };
        let known = all.iter().position(|it| it.0 == directory);
        let names = known.map_or(0, |at| all.remove(at).1);
        all.insert(0, (directory, names.saturating_add(1)));
        all.truncate(DIRECTORIES_MAX);
        *self = Self::Among(all);
    }

    pub(crate) fn remove_name(&mut self, directory: InodeId) {
        if let Self::Among(all) = self {
            all.retain_mut(|(known, names)| {
                *names = names.saturating_sub(u32::from(*known == directory));
                *names > 0
            });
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
            Self::Among(ref directories) => (3_u8, directories).serialize(to),
        }
    }
}

struct HomeVisitor;

impl<'de> Visitor<'de> for HomeVisitor {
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
            3 => Ok(Home::Among(parts.next_element()?.ok_or_else(short)?)),
            _ => Err(de::Error::custom("the place of a file has an unknown tag")),
        }
    }
}

impl<'de> Deserialize<'de> for Home {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(3, HomeVisitor)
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

    #[test]
    fn a_file_remembers_the_newest_directories_that_have_its_names() {
        let listed = |home: &Home| home.directories().map(|it| it.0).collect::<Vec<_>>();
        let mut home = Home::At(InodeId(7), Slot(9));
        home.add_name(InodeId(7));
        home.add_name(InodeId(8));
        home.remove_name(InodeId(7));
        assert_eq!(listed(&home), [8, 7]);
        home.remove_name(InodeId(7));
        assert_eq!((listed(&home), home.directory()), (vec![8], None));
        (100..200).for_each(|number| home.add_name(InodeId(number)));
        assert_eq!(listed(&home), (168..200).rev().collect::<Vec<_>>());
        assert_eq!(decode::<Home>(&encode(&home).unwrap()).unwrap(), home);
    }
}
