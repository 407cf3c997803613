//! How bad something is.

use std::fmt;

use serde::Serialize;

/// Health of the cluster, or the severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Every node is up and every replica in sync. As a severity: it does no harm now but needs
    /// attention in time.
    Ok,
    /// All data can be read and written; something is missing.
    Degraded,
    /// Something cannot be read or written.
    Failed,
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ok => "ok",
            Self::Degraded => "degraded",
            Self::Failed => "failed",
        })
    }
}
