//! What each key server tells the metadata leader about itself.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::backup::BackupState;
use super::disk_room::DiskRoom;
use super::keep_alive::Panics;
use super::key_parts::{LogMark, MemberKey, WrapperKind};
use crate::id::{CertificateIssue, MetaId, NodeName};
use crate::location::MachineReport;
use crate::time::Timestamp;
use crate::timing::Link;
use crate::volume::VolumeId;

/// Interval at which a key server reports to the metadata leader.
pub const KEY_REPORT_MS: u64 = 1_000;

/// The condition of one key server, for `dfs health`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct KeyReport {
    pub wrapper: WrapperKind,
    /// Why the last call to the wrapper failed. `None`: it worked.
    pub wrapper_fault: Option<String>,
    /// It leads, and has the master key.
    pub serves: bool,
    pub has_custodians: bool,
    pub leads: bool,
    /// Where it listens.
    pub address: SocketAddr,
    pub log_index: Option<u64>,
    /// Its log lacks what the group has committed, so it cannot lead.
    pub is_behind: bool,
    /// At the leader: the servers that do not follow it.
    pub unreached: BTreeSet<MetaId>,
    pub room: DiskRoom,
    pub port_taken: bool,
    pub panics: Option<Panics>,
    pub backups: BackupState,
    /// At the leader: volumes of which it lacks versions, with the number of files that need those
    /// (`None`: it is still counting). `None`: it has not compared its versions yet.
    pub lost: Option<BTreeMap<VolumeId, Option<u64>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckIn {
    pub report: KeyReport,
    /// The public key with which the key service signs tokens.
    pub token_key: MemberKey,
    /// That of its certificate. A higher one than the group knows comes from a restore.
    pub issue: CertificateIssue,
    pub clock: Timestamp,
    /// The addresses of metadata and key servers in its configuration.
    pub configured: BTreeMap<NodeName, SocketAddr>,
    /// The lowest issue that it accepts from each other key server, also after a restart.
    pub requires: BTreeMap<MetaId, CertificateIssue>,
    /// Only from the leader.
    pub committed: Option<LogMark>,
    pub machine: MachineReport,
    pub farthest: Option<Link>,
    /// It corrects the addresses in its configuration by itself.
    pub follows_moves: bool,
}
