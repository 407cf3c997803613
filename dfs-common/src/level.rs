//! Consistency levels.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode};

/// How many replicas must have a write, or must answer a read.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "UPPERCASE")]
pub enum Level {
    One,
    #[default]
    Quorum,
    All,
}

/// Number of replicas that a chain aims for.
pub const REPLICATION_TARGET: usize = 3;

/// Majority of [`REPLICATION_TARGET`], whatever the present length of the chain.
pub const QUORUM: usize = majority(REPLICATION_TARGET);

/// The smallest number of members such that any two sets of that size share a member.
#[must_use]
pub const fn majority(members: usize) -> usize {
    members / 2 + 1
}

impl Level {
    /// With fewer replicas in sync than this, a write at this level must wait, and finally fails.
    #[must_use]
    pub const fn min_in_sync(self) -> usize {
        match self {
            Self::One => 1,
            Self::Quorum | Self::All => QUORUM,
        }
    }

    /// With fewer replicas in sync than this, a read at this level must wait, and finally fails. A
    /// read at ALL returns writes that were acknowledged at ONE, and a missing replica may be the
    /// only one that has such a write.
    #[must_use]
    pub const fn min_for_read(self) -> usize {
        match self {
            Self::One | Self::Quorum => 1,
            Self::All => REPLICATION_TARGET,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::One => "ONE",
            Self::Quorum => "QUORUM",
            Self::All => "ALL",
        })
    }
}

impl FromStr for Level {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text.to_ascii_uppercase().as_str() {
            "ONE" => Ok(Self::One),
            "QUORUM" => Ok(Self::Quorum),
            "ALL" => Ok(Self::All),
            _ => Err(Error::new(
                ErrorCode::InvalidArgument,
                format!("level {text:?} is none of ONE, QUORUM, ALL"),
            )),
        }
    }
}
