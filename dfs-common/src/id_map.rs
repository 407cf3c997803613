//! Which users and groups of the cluster a mapped host speaks for, and their numbers on that host.
//! The idea is that of `/proc/PID/uid_map` (`user_namespaces(7)`).

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::Error;

/// Ranges in one map. Every check of a permission goes through them.
pub const ID_RANGES_MAX: usize = 64;

/// What a mapped host shows for an owner outside its map. No process has this id, so nobody there
/// gets the permissions of that owner.
pub const UNMAPPED: u32 = u32::MAX - 1;

/// The local ids `first..=last` are those from `cluster` on in the cluster.
///
/// As text: `1000-1999:201000`, `1000:5000`, or `1000-1999` for the same numbers on both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdRange {
    first: u32,
    last: u32,
    cluster: u32,
}

impl IdRange {
    const fn here(self) -> RangeInclusive<u32> {
        self.first..=self.last
    }

    const fn there(self) -> RangeInclusive<u32> {
        self.cluster..=self.cluster.saturating_add(self.last.saturating_sub(self.first))
    }
}

impl FromStr for IdRange {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let number = |part: &str| part.parse::<u32>().map_err(|_| Invalid::Text(text));
        let (local, cluster) = text.split_once(':').map_or((text, None), |(a, b)| (a, Some(b)));
        let (first, last) = local.split_once('-').unwrap_or((local, local));
        Ok(Self {
            first: number(first)?,
            last: number(last)?,
            cluster: number(cluster.unwrap_or(first))?,
        })
    }
}

impl fmt::Display for IdRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            return write!(f, "{}:{}", self.first, self.cluster);
        }
        write!(f, "{}-{}:{}", self.first, self.last, self.cluster)
    }
}

/// The map of uids, or that of gids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct IdMap(pub Vec<IdRange>);

impl IdMap {
    #[must_use]
    pub fn to_cluster(&self, local: u32) -> Option<u32> {
        let range = self.0.iter().find(|range| range.here().contains(&local))?;
        range.cluster.checked_add(local - range.first)
    }

    #[must_use]
    pub fn to_local(&self, cluster: u32) -> Option<u32> {
        let range = self.0.iter().find(|range| range.there().contains(&cluster))?;
        range.first.checked_add(cluster - range.cluster)
    }

    /// Whether the host speaks for this id of the cluster.
    #[must_use]
    pub fn covers(&self, cluster: u32) -> bool {
        self.to_local(cluster).is_some()
    }

    /// The first id of the cluster after the range that covers this one, if one does.
    #[must_use]
    pub fn after_range_of(&self, cluster: u32) -> Option<u32> {
        let range = self.0.iter().find(|range| range.there().contains(&cluster))?;
        Some(range.there().end().saturating_add(1))
    }

    /// `own` is the id of the host itself.
    fn check(&self, own: u32) -> Result<(), Invalid<'static>> {
        if self.0.len() > ID_RANGES_MAX {
            return Err(Invalid::TooMany);
        }
        let overlap = |a: RangeInclusive<u32>, b: RangeInclusive<u32>| a.start() <= b.end() && b.start() <= a.end();
        for (index, &range) in self.0.iter().enumerate() {
            if range.first > range.last || range.last.max(*range.there().end()) >= UNMAPPED {
                return Err(Invalid::Bounds(range));
            }
            if range.cluster == 0 {
                return Err(Invalid::Root(range));
            }
            if range.there().contains(&own) {
                return Err(Invalid::Own(range, own));
            }
            let clashes =
                |other: &&IdRange| overlap(other.here(), range.here()) || overlap(other.there(), range.there());
            if let Some(&other) = self.0[..index].iter().find(clashes) {
                return Err(Invalid::Overlap(other, range));
            }
        }
        Ok(())
    }
}

impl fmt::Display for IdMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&ranges.join(","))
    }
}

/// Whom a mapped host speaks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostMap {
    pub uids: IdMap,
    pub gids: IdMap,
}

impl HostMap {
    /// Every id is itself. Only a [confined host](crate::confined) has this map.
    #[must_use]
    pub fn identity() -> Self {
        let all = IdMap(vec![IdRange {
            first: 0,
            last: UNMAPPED - 1,
            cluster: 0,
        }]);
        Self {
            uids: all.clone(),
            gids: all,
        }
    }

    /// [`Self::check`] lets no other map have the cluster's root.
    #[must_use]
    pub fn is_identity(&self) -> bool {
        self.uids.to_cluster(0) == Some(0)
    }

    /// # Errors
    /// `InvalidArgument`: which range is wrong for a host with this uid and gid of its own.
    pub fn check(&self, (uid, gid): (u32, u32)) -> Result<(), Error> {
        self.uids.check(uid)?;
        Ok(self.gids.check(gid)?)
    }

    /// Whether the host's root is granted: it may do everything with the files of mapped users.
    #[must_use]
    pub fn has_root(&self) -> bool {
        self.uids.to_cluster(0).is_some()
    }
}

/// What the mount of a mapped host must know about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedHost {
    /// Callers that are not mapped act with these ids.
    pub uid: u32,
    pub gid: u32,
    pub map: HostMap,
}

#[derive(Debug, thiserror::Error)]
enum Invalid<'a> {
    #[error("{0:?} is not like 1000-1999:201000, 1000:5000 or 1000-1999")]
    Text(&'a str),
    #[error("a map may have {ID_RANGES_MAX} ranges")]
    TooMany,
    #[error("the range {0} is empty, or goes beyond the highest id")]
    Bounds(IdRange),
    #[error("the range {0} has the cluster's id 0; map root to another id, or trust the host fully: dfs client token")]
    Root(IdRange),
    #[error("the range {0} has {1}, which is the id of the host itself; choose another with --uid or --gid")]
    Own(IdRange, u32),
    #[error("the ranges {0} and {1} overlap")]
    Overlap(IdRange, IdRange),
}

crate::error::error_code!(Invalid<'_> => InvalidArgument);

#[cfg(test)]
mod tests {
    use super::*;

    fn map(text: &str) -> IdMap {
        IdMap(text.split(',').map(|range| range.parse().unwrap()).collect())
    }

    #[test]
    fn ids_are_mapped_both_ways() {
        let map = map("1000-1999:201000,7:5000,50-60");
        assert_eq!(map.to_string(), "1000-1999:201000,7:5000,50-60:50");
        for (local, cluster) in [(1_000, 201_000), (1_999, 201_999), (7, 5_000), (60, 60)] {
            assert_eq!(
                (map.to_cluster(local), map.to_local(cluster)),
                (Some(cluster), Some(local))
            );
        }
        assert_eq!([0, 999, 2_000, 201_000].map(|local| map.to_cluster(local)), [None; 4]);
        assert!(![0, 1_000, 202_000].into_iter().any(|cluster| map.covers(cluster)));
        assert!(map.check(9).is_ok());
    }

    #[test]
    fn a_map_is_one_to_one_and_leaves_out_root_and_the_host() {
        for (text, says) in [
            ("9-3:100", "is empty"),
            ("1-10:4294967290", "beyond the highest"),
            ("0-10", "id 0"),
            ("1-10:70", "host itself"),
            ("1-10:100,10:300", "overlap"),
            ("1-10:100,20:109", "overlap"),
        ] {
            let error = map(text).check(77).unwrap_err().to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
        assert!(
            ["", "a", "1-", "1:2:3", "-1"]
                .iter()
                .all(|text| text.parse::<IdRange>().is_err())
        );
    }
}
