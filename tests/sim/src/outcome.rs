//! The result of a run.

use std::collections::BTreeMap;

use crate::schedule::Kind;

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    pub detail: String,
}

/// The result of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    pub violation: Option<Violation>,
    pub hash: u64,
    pub events: u64,
    pub answers: u64,
    pub simulated_ms: u64,
    pub undecided: u64,
    pub amnesties: u64,
    pub fired: BTreeMap<Kind, u64>,
    /// The last events, if they were requested.
    pub log: Vec<String>,
}
