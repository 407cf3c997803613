//! Certificates in use that should have been renewed long ago, for `dfs health`. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::meta::EXPIRING_MAX;
use dfs_common::{NodeName, Timestamp};
use dfs_crypto::PeerIdentity;

/// A certificate counts as in use for this long. Mounts show theirs every second.
const IN_USE: Duration = Duration::from_secs(5);

/// For each name, when such a certificate was seen last.
#[derive(Debug, Default)]
pub(crate) struct ExpiringNames(BTreeMap<NodeName, Timestamp>);

impl ExpiringNames {
    pub(crate) fn note(&mut self, peer: &PeerIdentity, now: Timestamp) {
        if !peer.term.is_overdue(now) {
            return;
        }
        self.forget_unused(now);
        if self.0.len() < EXPIRING_MAX || self.0.contains_key(&peer.name) {
            self.0.insert(peer.name, now);
        }
    }

    pub(crate) fn list(&mut self, now: Timestamp) -> Vec<NodeName> {
        self.forget_unused(now);
        self.0.keys().copied().collect()
    }

    fn forget_unused(&mut self, now: Timestamp) {
        self.0
            .retain(|_, seen| u128::from(now.nanos.abs_diff(seen.nanos)) < IN_USE.as_nanos());
    }
}
