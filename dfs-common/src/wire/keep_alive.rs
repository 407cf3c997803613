//! How a mount renews its session.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::members::{Addresses, Revoked};
use super::routing::RoutingUpdate;
use crate::id::{InodeId, KeyRevision, MetaId, RoutingVersion, SessionId};
use crate::time::Timestamp;
use crate::timing::Link;
use crate::volume::VolumeId;

/// Renews a session and reports its open files. The leader keeps these reports only in memory. It
/// purges an unlinked inode only after every live session has reported to this leader, after the
/// unlink, that it does not have the inode open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepAlive {
    pub session: SessionId,
    pub routing: RoutingVersion,
    /// If `true`, `opened` is the complete list (in the first report to this leader, or after
    /// `send_all`); otherwise `opened` and `closed` are differences.
    pub all: bool,
    pub opened: Vec<InodeId>,
    pub closed: Vec<InodeId>,
    /// Counts the reports to one leader, so that it notices a missing difference.
    pub report: u64,
    /// The wall clock of the client's machine.
    pub clock: Timestamp,
    /// Addresses of the metadata servers in the client's configuration.
    pub configured: BTreeMap<MetaId, SocketAddr>,
    /// `None`: no panics.
    pub panics: Option<Panics>,
    /// The client has fetched its keys after it heard of this revision, and has reported all files
    /// that it created before.
    pub keys: KeyRevision,
    /// The server that is farthest away, unless all are near.
    pub farthest: Option<Link>,
}

/// Panics of a dfs process in the last hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panics {
    pub count: u32,
    /// Message and source location of the last one, at most [`PANIC_BYTES_MAX`].
    pub last: String,
}

pub const PANIC_BYTES_MAX: usize = 300;

impl Panics {
    /// Reduces `last` to a single line of at most [`PANIC_BYTES_MAX`].
    #[must_use]
    pub fn new(count: u32, last: &str) -> Self {
        let line: String = last.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
        let last = line[..line.floor_char_boundary(PANIC_BYTES_MAX)].to_owned();
        Self { count, last }
    }

    /// Applies the same limits to a report from an untrusted peer.
    #[must_use]
    pub fn checked(report: &Self) -> Self {
        Self::new(report.count, &report.last)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepAliveAnswer {
    /// The leader does not have the previous report: the next one must be the complete list.
    pub send_all: bool,
    pub routing: Option<RoutingUpdate>,
    /// The group's present time. Timestamps of files follow it, whatever the client's clock says.
    pub time: Timestamp,
    /// If it has risen, the client fetches its keys again.
    pub keys: KeyRevision,
    pub notices: Notices,
}

/// What every mount must know, and what rarely changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices {
    /// Volumes in which it reports each open for reading.
    pub recorded: BTreeSet<VolumeId>,
    /// Storage nodes and key servers that it refuses.
    pub revoked: Revoked,
    /// Key servers that have moved.
    pub key_servers: Addresses,
}

/// Interval at which a client renews its session.
pub const KEEP_ALIVE_MS: u64 = 1_000;
