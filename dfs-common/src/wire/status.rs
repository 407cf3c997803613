//! What the leader knows about the cluster, for `dfs status` and `dfs health`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

pub use super::disk_room::DiskRoom;
use super::health::{Muted, StandsAside};
use super::keep_alive::Panics;
use super::key_report::KeyReport;
use super::members::Addresses;
use crate::chain::RoutingTable;
use crate::errno::Scarce;
use crate::health::Problem;
use crate::id::{ChainId, Epoch, InodeId, MetaId, NodeName, Role, StorageId};
use crate::timing::Link;

/// Number of chunks on a node's disk that are damaged now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamageCount {
    pub open: u64,
    /// Damaged chunks of which no node has a sound copy.
    pub lost: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResyncProgress {
    pub chain: ChainId,
    pub epoch: Epoch,
    pub to: StorageId,
    pub chunks_done: u64,
    pub chunks_total: u64,
    pub bytes_done: u64,
    pub bytes_total: u64,
}

/// The output of `dfs status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    pub cluster: crate::id::ClusterId,
    pub leader: Option<MetaId>,
    pub term: u64,
    pub log_index: u64,
    /// The metadata servers.
    pub meta: BTreeMap<MetaId, MetaStatus>,
    pub storage: BTreeMap<StorageId, StorageStatus>,
    pub routing: RoutingTable,
    pub resyncs: Vec<ResyncProgress>,
    pub sessions: u64,
    pub inodes: u64,
    /// Unlinked inodes whose chunks have not been removed yet.
    pub orphans: u64,
    /// Metadata servers and clients whose clock is wrong; at most [`WRONG_CLOCKS_MAX`].
    pub clocks: Vec<WrongClock>,
    /// Processes whose configuration has an address that a metadata server no longer uses; at most
    /// [`OLD_ADDRESSES_MAX`].
    pub old_addresses: Vec<OldAddress>,
    /// Mounts that keep files which were removed long ago; at most [`KEEPERS_MAX`].
    pub keepers: Vec<Keeper>,
    /// Servers whose port another program uses for TCP, so that other processes notice their death
    /// late.
    pub ports_taken: Vec<(NodeName, SocketAddr)>,
    /// Servers and mounts that have panicked; at most [`PANICKED_MAX`].
    pub panicked: Vec<Panicked>,
    /// Codes whose findings are muted at present.
    pub muted: Vec<Muted>,
    /// The last report of each key server. `None`: it has been silent for some seconds. A new
    /// leader leaves out those that it has not heard from yet.
    pub key_servers: Vec<(NodeName, Option<KeyReport>)>,
    /// For some seconds, no key server has reported that it serves.
    pub lacks_key_service: bool,
    /// Storage nodes and mounts whose certificates should have been renewed long ago; at most
    /// [`EXPIRING_MAX`].
    pub expiring: Vec<NodeName>,
    /// Where the key servers are expected.
    pub key_addresses: Addresses,
    /// Servers that have neither reported to this leader nor been silent for long.
    pub unheard: Vec<NodeName>,
    /// Servers that run and are refused, with the reason.
    pub locked_out: BTreeMap<NodeName, String>,
    /// Findings of earlier that no report has confirmed or disproved since.
    pub unconfirmed: Vec<Problem>,
    /// Set if the audit trail reaches back less far than it should.
    pub short_trail: Option<ShortTrail>,
    /// Snapshots and backups that should have been made or restored by now.
    pub overdue: Vec<super::snapshots::Overdue>,
    /// The feeds that are too far behind.
    pub late_feeds: BTreeMap<super::feed::FeedName, super::feed::FeedStatus>,
    /// Servers and mounts that are farther from a server than dfs supports; at most
    /// [`SLOW_LINKS_MAX`].
    pub slow_links: Vec<(NodeName, Link)>,
    /// Those that have reported to this leader.
    pub gateways: Vec<super::gateway::GatewayStatus>,
    /// The metadata group is in Byzantine mode, and `leader` is its primary.
    pub byzantine: bool,
    /// Banned metadata servers that have not been replaced yet.
    pub banned: Vec<super::byzantine::Ban>,
    /// Storage nodes that a reader has outvoted lately.
    pub outvoted: Vec<super::byzantine::OutvotedReport>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortTrail {
    /// The age of its oldest record.
    pub seconds: u32,
    pub wanted_days: u32,
}

/// Most slow links in one status.
pub const SLOW_LINKS_MAX: usize = 100;

/// Most expiring certificates in one status.
pub const EXPIRING_MAX: usize = 100;

/// Most processes with panics in one status.
pub const PANICKED_MAX: usize = 100;

/// Panics of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panicked {
    /// For people: a server's name, or a mount's label.
    pub whose: String,
    pub panics: Panics,
}

/// Most wrong clocks in one status.
pub const WRONG_CLOCKS_MAX: usize = 100;

/// Most keepers of removed files in one status.
pub const KEEPERS_MAX: usize = 100;

/// A mount that has a removed file open, or does not report what it has open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keeper {
    /// The mount's label.
    pub whose: String,
    /// One of the removed files.
    pub inode: InodeId,
}

/// Most old addresses in one status.
pub const OLD_ADDRESSES_MAX: usize = 100;

/// A configuration with an address that a server no longer uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldAddress {
    /// For people: a server's name, or a mount's label.
    pub whose: String,
    pub server: MetaId,
    /// Whether that is a metadata server or a key server.
    pub role: Role,
}

/// A clock that is far from the group's time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongClock {
    /// For people: a server's name, or a mount's label.
    pub whose: String,
    pub ahead_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaStatus {
    pub address: SocketAddr,
    pub matched_log_index: Option<u64>,
    pub alive: bool,
    /// Room on its disk. `None` until the server has reported it to the leader.
    pub room: Option<DiskRoom>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageStatus {
    pub address: SocketAddr,
    pub alive: bool,
    pub total_bytes: u64,
    pub used_bytes: u64,
    pub fault: Option<String>,
    /// Why the node stands aside, if it does. It is taken back automatically.
    pub aside: Option<StandsAside>,
    /// The resource that its disk calls have just run out of.
    pub short: Option<Scarce>,
    pub damage: DamageCount,
    /// Chains whose only complete copy is on a former disk of this node. The node came back with
    /// another disk, so these chains do not accept it.
    pub replaced: Vec<ChainId>,
}
