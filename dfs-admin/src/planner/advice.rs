//! What protects against each class of failures, and the command that does it here.

use dfs_common::wire::meta::{HEARTBEAT_MS, NODE_LEASE_MS};
use dfs_planner::{FailureClass, Subject};
use schemars::JsonSchema;
use serde::Serialize;

/// How the replicas work together.
pub fn rule(failure: FailureClass) -> String {
    match failure {
        FailureClass::Byzantine => {
            "pre-prepare, prepare, commit, reply; the one that lies is voted out and replaced; a new primary within 1 s (dfs: Byzantine mode)"
                .to_owned()
        }
        FailureClass::Crash => format!(
            "heartbeat every 1 s, timeout 3 s (dfs: {} and {} s); then a backup takes over within 1 s, and a new backup is started",
            HEARTBEAT_MS as f64 / 1e3,
            NODE_LEASE_MS as f64 / 1e3
        ),
        FailureClass::Omission => {
            "every message is acknowledged; 3 tries, with timeouts of 1, 2 and 4 s; then the other replica".to_owned()
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct Advice {
    pub failure: FailureClass,
    pub nodes: Vec<String>,
    pub what: &'static str,
    pub command: &'static str,
}

pub const fn advice(failure: FailureClass) -> (&'static str, &'static str) {
    match failure {
        FailureClass::Byzantine => (
            "Run 4 replicas, of which 3 must agree. For metadata servers, that is Byzantine mode: dfs meta convert. \
             False data on a storage node shows by its seals, or when others outvote it. Then take the node out:",
            "dfs node drain NAME",
        ),
        FailureClass::Crash => (
            "Run 3 replicas, and one more node that can take the place of a dead one:",
            "dfs node add DIRECTORY ID=HOST:PORT",
        ),
        FailureClass::Omission => (
            "Run 2 replicas, and count only what more than one has acknowledged:",
            "dfs policy floor --write QUORUM",
        ),
    }
}

/// Advice for the classes that these nodes have, the worst class first.
pub(crate) fn for_nodes(nodes: &[Subject]) -> Vec<Advice> {
    let all = FailureClass::ALL.into_iter().map(|failure| {
        let (what, command) = advice(failure);
        let of_class = nodes.iter().filter(|node| node.failure == failure);
        Advice {
            failure,
            nodes: of_class.map(|node| node.name.clone()).collect(),
            what,
            command,
        }
    });
    all.filter(|advice| !advice.nodes.is_empty()).collect()
}
