//! How a node fails, how bad that is, and what protects against it.

use serde::{Deserialize, Serialize};

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum FailureClass {
    /// It answers wrongly: it lies, or its disk or memory returns other data than was written.
    Byzantine,
    /// It stops.
    Crash,
    /// It loses or delays messages.
    Omission,
}

impl FailureClass {
    /// The worst first.
    pub const ALL: [Self; 3] = [Self::Byzantine, Self::Crash, Self::Omission];

    #[must_use]
    pub const fn severity(self) -> f64 {
        match self {
            Self::Byzantine => 10.0,
            Self::Crash => 7.0,
            Self::Omission => 4.0,
        }
    }

    /// Replicas that are needed to tolerate this many failures (Lamport, Shostak, Pease 1982 for
    /// the Byzantine ones).
    #[must_use]
    pub const fn replicas(self, tolerated: usize) -> usize {
        match self {
            Self::Byzantine => 3 * tolerated + 1,
            Self::Crash => 2 * tolerated + 1,
            Self::Omission => tolerated + 1,
        }
    }

    /// How many of the replicas must agree, or answer.
    #[must_use]
    pub const fn quorum(self, tolerated: usize) -> usize {
        match self {
            Self::Byzantine => 2 * tolerated + 1,
            Self::Crash => tolerated + 1,
            Self::Omission => 1,
        }
    }

    #[must_use]
    pub const fn scheme(self) -> &'static str {
        match self {
            Self::Byzantine => "PBFT",
            Self::Crash => "primary and backups",
            Self::Omission => "retry",
        }
    }
}
