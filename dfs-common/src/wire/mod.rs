//! Messages between processes. Each service has one request enum and one response enum; a request
//! and its response have variants of the same name.
//!
//! A message is a bincode header (these types) and a payload of raw bytes (ciphertext and seals),
//! so that bulk data is never copied through the codec. Messages only ever gain variants at the
//! end, because the release before must understand the others. It answers a request that it does
//! not know with `BadMessage`. docs/internals/compatibility.md has the rules.

mod access;
mod attributes;
pub mod audit;
mod awaited;
pub mod backup;
pub mod byzantine;
pub mod callback;
mod change;
pub mod clones;
#[doc(hidden)]
pub mod compiled;
mod disk_room;
pub mod feed;
mod file_attributes;
pub(crate) mod file_key;
pub mod gateway;
pub mod health;
pub mod history;
pub mod hold;
pub mod import;
pub mod inline;
mod keep_alive;
mod key_parts;
mod key_report;
pub mod keys;
pub mod lease;
pub mod listing;
mod live_sessions;
pub mod machines;
pub mod members;
pub mod meta;
pub mod namespace;
pub mod observe;
mod once;
pub mod read_digest;
mod reads;
pub mod removal;
pub mod routing;
pub mod snapshots;
mod status;
pub mod storage;
pub mod tiering;
pub mod transaction;
pub mod trash;
pub mod update;
pub mod upgrade;
pub mod usage;
pub mod visit;
pub mod warrant;
mod write_commit;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::id::{ClusterId, Incarnation};

/// Version of every message in this module.
pub const PROTOCOL_VERSION: u32 = 37;

/// ALPN of a connection. It does not include the version, which the peers negotiate with [`Hello`].
pub const ALPN: &[u8] = b"dfs";

/// Range of protocol versions that a program supports. A connection uses the newest version that
/// both sides support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protocols {
    pub oldest: u32,
    pub newest: u32,
}

impl Protocols {
    /// Each release also speaks the protocol of the one before, so that a cluster can be upgraded
    /// one server at a time.
    pub const OURS: Self = Self {
        oldest: 36,
        newest: PROTOCOL_VERSION,
    };

    #[must_use]
    pub fn contains(self, version: u32) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// The version to use. Both sides compute the same one. `None`: they have no version in common.
    #[must_use]
    pub fn common(self, other: Self) -> Option<u32> {
        let newest = self.newest.min(other.newest);
        (newest >= self.oldest.max(other.oldest)).then_some(newest)
    }
}

impl fmt::Display for Protocols {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            write!(f, "protocol {}", self.newest)
        } else {
            write!(f, "protocols {} to {}", self.oldest, self.newest)
        }
    }
}

/// First message on every connection, in both directions. Its format is the same in every version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub protocols: Protocols,
    pub cluster: ClusterId,
}

/// The answering side sends this after its `Hello`. It lets the caller watch whether the process is
/// alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    pub process: Incarnation,
    pub watch_key: WatchKey,
}

/// Authenticates a watching caller to a process, and the process to the caller. Each caller has its
/// own key, valid for as long as the process lives.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[debug("WatchKey(..)")]
pub struct WatchKey(pub [u8; 32]);

/// Kind of traffic. Each lane has its own connection, so that a heartbeat never waits behind a
/// megabyte of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Lane {
    /// Small and urgent: metadata, consensus, heartbeats, chain control.
    Control,
    /// Reads and writes of file data, resync.
    Bulk,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_programs_speak_the_newest_protocol_that_both_know() {
        let protocols = |oldest, newest| Protocols { oldest, newest };
        let common = |one: Protocols, other: Protocols| {
            assert_eq!(one.common(other), other.common(one));
            one.common(other)
        };
        assert_eq!(common(protocols(16, 17), protocols(16, 16)), Some(16));
        assert_eq!(common(protocols(16, 17), protocols(17, 18)), Some(17));
        assert_eq!(common(protocols(16, 17), protocols(18, 19)), None);
    }
}
