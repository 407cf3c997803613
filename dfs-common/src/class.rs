//! Storage classes, and the tiers that say where and how a file's data is kept
//! (docs/internals/tiering.md).

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode};
use crate::id::{ChainTableId, StorageId};

/// A name is part of a directory's policy, which must stay small and `Copy`.
pub const CLASS_NAME_MAX_BYTES: usize = 16;

/// How people name the absence of a class.
pub const ANY_CLASS: &str = "any";

/// The name of a kind of disk, such as `ssd`. It is in lower case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct ClassName([u8; CLASS_NAME_MAX_BYTES]);

impl ClassName {
    pub const SSD: Self = Self(*b"ssd\0\0\0\0\0\0\0\0\0\0\0\0\0");
    pub const HDD: Self = Self(*b"hdd\0\0\0\0\0\0\0\0\0\0\0\0\0");

    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.0).unwrap_or_default().trim_end_matches('\0')
    }

    /// Parses a name, or [`ANY_CLASS`] as `None`.
    pub fn or_any(text: &str) -> Result<Option<Self>, Error> {
        (!text.trim().eq_ignore_ascii_case(ANY_CLASS))
            .then(|| text.parse())
            .transpose()
    }

    /// The reverse of [`Self::or_any`].
    pub fn text_of(class: Option<Self>) -> String {
        class.map_or_else(|| ANY_CLASS.to_owned(), String::from)
    }
}

impl FromStr for ClassName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let name = text.trim().to_ascii_lowercase();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
        if name.len() > CLASS_NAME_MAX_BYTES || !begins_well || !name.bytes().all(is_allowed) || name == ANY_CLASS {
            let shown: String = text.chars().take(4 * CLASS_NAME_MAX_BYTES).collect();
            return Err(Error::new(
                ErrorCode::InvalidArgument,
                format!(
                    "{shown:?} is no name for a class: use up to {CLASS_NAME_MAX_BYTES} letters, digits, - and _, \
                     such as ssd or hdd, but not {ANY_CLASS}"
                ),
            ));
        }
        let mut bytes = [0; CLASS_NAME_MAX_BYTES];
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        Ok(Self(bytes))
    }
}

impl TryFrom<String> for ClassName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<ClassName> for String {
    fn from(class: ClassName) -> Self {
        class.as_str().to_owned()
    }
}

impl fmt::Display for ClassName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for ClassName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

/// How data survives the loss of disks. The number of a variant pins its format on the disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scheme {
    #[default]
    Replicas,
    /// Four data shards and two parity shards, as `core/shard` computes them.
    Coded,
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Replicas => "replicas",
            Self::Coded => "erasure-coded",
        })
    }
}

/// Where and how data is kept. The default is three replicas on any disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tier {
    /// `None`: disks of any class.
    pub class: Option<ClassName>,
    pub scheme: Scheme,
}

impl Tier {
    pub const fn replicas(class: Option<ClassName>) -> Self {
        Self {
            class,
            scheme: Scheme::Replicas,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.class {
            Some(class) => write!(f, "{class} ({})", self.scheme),
            None => write!(f, "any class ({})", self.scheme),
        }
    }
}

/// The part of the routing table that concerns classes. It is empty under protocol 36.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classes {
    pub nodes: BTreeMap<StorageId, ClassName>,
    /// The tables that are not of the default tier.
    pub tables: BTreeMap<ChainTableId, Tier>,
}

impl Classes {
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.tables.is_empty()
    }

    pub fn tier_of(&self, table: ChainTableId) -> Tier {
        self.tables.get(&table).copied().unwrap_or_default()
    }

    /// Whether the node may keep data of this class.
    pub fn admits(&self, node: StorageId, class: Option<ClassName>) -> bool {
        class.is_none() || self.nodes.get(&node) == class.as_ref()
    }

    /// The tiers that have tables, except the default one.
    pub fn tiers(&self) -> Vec<Tier> {
        let mut tiers: Vec<Tier> = Vec::new();
        for &tier in self.tables.values() {
            if let Err(at) = tiers.binary_search(&tier) {
                tiers.insert(at, tier);
            }
        }
        tiers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_accepted_as_people_type_them() {
        assert_eq!(" HDD\n".parse::<ClassName>().unwrap(), ClassName::HDD);
        assert_eq!("fast_nvme-2".parse::<ClassName>().unwrap().as_str(), "fast_nvme-2");
        assert_eq!(ClassName::or_any("Any").unwrap(), None);
        for bad in ["", "any", "-x", "a b", "é", "a\0", "seventeen-letters"] {
            assert_eq!(bad.parse::<ClassName>().unwrap_err().code, ErrorCode::InvalidArgument);
        }
    }
}
