//! What the service gets from consensus: the [`Consensus`] trait, and what it reports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::location::MachineReport;
use dfs_common::timing::Link;
use dfs_common::wire::byzantine::Ban;
use dfs_common::wire::keys::LogMark;
use dfs_common::wire::meta::{DiskRoom, Panics};
use dfs_common::{CertificateIssue, MetaId};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::error::ConsensusError;

/// Which server leads, as far as this server knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<MetaId>,
    pub term: u64,
    /// This server leads and has applied an entry of its own term, so it knows everything that was
    /// ever acknowledged.
    pub is_self: bool,
}

/// Figures for `dfs status` and tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsensusStatus {
    pub leadership: Leadership,
    pub last_log_index: Option<u64>,
    pub last_applied_index: Option<u64>,
    pub last_entry: LogMark,
    pub last_applied: LogMark,
    pub snapshot_index: Option<u64>,
    pub purged_index: Option<u64>,
    /// At the leader: the last log index known to be on each server's disk.
    pub matched: BTreeMap<MetaId, Option<u64>>,
    /// At the leader: milliseconds since each other server last answered.
    pub answered_ms_ago: BTreeMap<MetaId, u64>,
    /// This server started without its history and neither votes nor stands until it has caught up.
    pub joining: bool,
    /// At the leader: each server's last report about itself.
    pub self_reports: BTreeMap<MetaId, SelfReport>,
    /// At the leader: pairs of followers of which the first does not reach the second.
    pub broken_links: std::collections::BTreeSet<(MetaId, MetaId)>,
    /// Why consensus stopped here, if it did.
    pub stopped: Option<String>,
}

/// What a server reports about itself when a leader asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfReport {
    pub room: DiskRoom,
    /// Another program occupies this server's TCP port.
    pub port_taken: bool,
    /// `None`: none of its threads panicked within the last hour.
    pub panics: Option<Panics>,
    /// It does not vote yet.
    pub joining: bool,
    pub farthest: Option<Link>,
    pub service: ServiceReport,
}

/// The part of a server's report that does not concern consensus.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReport {
    /// The addresses of the servers in its own configuration.
    pub configured: BTreeMap<MetaId, SocketAddr>,
    /// The lowest certificate issue that it accepts from each other server, also after a restart.
    pub requires: BTreeMap<MetaId, CertificateIssue>,
    pub machine: Option<MachineReport>,
}

/// An engine that orders commands.
#[async_trait]
pub trait Consensus: Send + Sync + 'static {
    /// Orders `command` and returns its outcome after it is applied here. After `Timeout` or
    /// `Stopped` the command may still take effect: retry with the same request id.
    async fn propose(&self, command: Vec<u8>, deadline: Duration) -> Result<Vec<u8>, ConsensusError>;
    /// Returns when the applied state holds everything that any server acknowledged before the
    /// call.
    async fn read_barrier(&self) -> Result<(), ConsensusError>;
    fn leadership(&self) -> watch::Receiver<Leadership>;
    /// Whether a quorum answered messages that this leader sent within the last `within`.
    fn confirmed_within(&self, within: Duration) -> bool;
    /// Handles a message from another server (`MetaRequest::Consensus`). The caller has
    /// authenticated `from`.
    async fn handle(&self, from: MetaId, kind: u8, body: &[u8]) -> Result<Vec<u8>, dfs_common::Error>;
    fn status(&self) -> ConsensusStatus;
    /// Whether this server's disk is so full that nothing that takes room should be proposed here.
    fn lacks_room(&self) -> bool {
        false
    }
    async fn shutdown(&self);
}

/// What the service needs of its engine in Byzantine mode, besides [`Consensus`].
#[async_trait]
pub trait Endorser: Consensus {
    /// Like [`Consensus::propose`], but gives up after `patience` unless two others endorse the
    /// command.
    async fn endorse(
        &self,
        command: Vec<u8>,
        patience: Duration,
        deadline: Duration,
    ) -> Result<Vec<u8>, ConsensusError>;
    /// Returns when every command that this server has given up is applied, or never will be.
    async fn settle(&self);
    /// The servers that are banned here.
    fn bans(&self) -> Vec<Ban>;
    /// Bans a server here, if the proof holds. Returns whether it does.
    fn ban(&self, ban: &Ban) -> bool;
}
