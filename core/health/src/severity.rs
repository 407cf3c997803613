//! How bad something is.

use serde::Serialize;

/// Health of the cluster, or the severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema, derive_more::Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "lowercase")]
pub enum Health {
    /// Every node is up and every replica in sync. As a severity: it does no harm now but needs
    /// attention in time.
    Ok,
    /// All data can be read and written; something is missing.
    Degraded,
    /// Something cannot be read or written.
    Failed,
}
