//! The settings of a server in the group, and what they mean for the Raft engine.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use dfs_common::wire::keys::LogMark;
use dfs_common::{ClusterId, MetaId};
use openraft::{Config, SnapshotPolicy};
use parking_lot::Mutex;

use super::clocks::Clocks;
use super::confirm::{ELECTION_TIMEOUT_MAX_MS, ELECTION_TIMEOUT_MIN_MS, HEARTBEAT_INTERVAL_MS};
use super::engine::ServiceReport;
use super::error::{ConsensusError, LogError, stopped};
use super::joining;
use super::log::{Log, LogOptions, has_segments};
use super::room::Room;
use super::snapshot::{Snapshots, Unread, remove_incomplete};
use super::state_machine::Seal;

/// Size of one part of a snapshot in transfer.
const SNAPSHOT_PART_BYTES: u64 = 512 << 10;

/// Deadline for the last part of a snapshot, whose answer comes when the whole snapshot has been
/// verified and imported. That takes as long as the state is large, and sending it again would only
/// delay it. The connection ends the wait if the server is gone.
const SNAPSHOT_IMPORT_DEADLINE_MS: u64 = 24 * 60 * 60 * 1_000;

/// The settings of a server in the group.
pub struct RaftOptions {
    pub cluster: ClusterId,
    pub me: MetaId,
    /// All servers of the first configuration, this one included.
    pub members: BTreeSet<MetaId>,
    /// Holds the log, the votes and the snapshots. Created if absent.
    pub directory: PathBuf,
    pub sealer: Arc<dyn Seal>,
    /// The room on the disk that holds `directory`.
    pub room: Arc<Room>,
    /// Receives the readings of the other servers' clocks.
    pub clocks: Arc<Mutex<Clocks>>,
    /// The service's part of what this server reports about itself.
    pub service_report: Arc<Mutex<ServiceReport>>,
    /// An entry that somebody outside the group knows to be committed; see `joining`.
    pub committed: Arc<Mutex<LogMark>>,
    /// Size of a log segment.
    pub segment_size_bytes: u64,
    /// Entries between two snapshots, at most. Most snapshots are made earlier, by size.
    pub snapshot_every: u64,
    /// While the disk has room, fewer entries are not worth a snapshot, however small the state is.
    pub snapshot_worth: u64,
    /// Entries kept behind a snapshot, so that a server that was away for a moment gets entries
    /// instead of a snapshot.
    pub keep_behind_snapshot: u64,
    /// Deadline for each part of a snapshot but the last.
    pub snapshot_part_deadline: Duration,
    opening: Mutex<Option<JoinHandle<Result<RaftFiles, LogError>>>>,
}

/// The log, and the newest snapshot if only its metadata was read.
type RaftFiles = (Log, Option<Unread>);

impl std::fmt::Debug for RaftOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftOptions")
            .field("me", &self.me)
            .field("members", &self.members)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}

impl RaftOptions {
    pub fn new(
        cluster: ClusterId,
        me: MetaId,
        members: BTreeSet<MetaId>,
        directory: PathBuf,
        sealer: Arc<dyn Seal>,
        room: Arc<Room>,
    ) -> Self {
        Self {
            cluster,
            me,
            members,
            directory,
            sealer,
            room,
            clocks: Arc::default(),
            service_report: Arc::default(),
            committed: Arc::default(),
            segment_size_bytes: 16 << 20,
            snapshot_every: 1_000_000,
            snapshot_worth: 50_000,
            keep_behind_snapshot: 10_000,
            snapshot_part_deadline: Duration::from_mins(1),
            opening: Mutex::new(None),
        }
    }

    /// Begins to open Raft's files in another thread, so that the caller can open the state
    /// meanwhile. Both take seconds for each gigabyte. Nothing else may change those files then.
    pub fn open_ahead(&self) {
        let (directory, log) = (self.directory.clone(), self.log_options());
        let open = move || {
            let unread = Unread::newest(&directory.join("snapshots"), log.cluster, Arc::clone(&log.sealer));
            Ok((open_raft_log(&directory, &log)?, unread))
        };
        *self.opening.lock() = Builder::new().name("raft-open".into()).spawn(open).ok();
    }

    pub(crate) fn open_raft_files(&self) -> Result<RaftFiles, LogError> {
        let ahead = self.opening.lock().take().and_then(|thread| thread.join().ok());
        ahead.unwrap_or_else(|| Ok((open_raft_log(&self.directory, &self.log_options())?, None)))
    }

    pub(crate) fn open_snapshots(&self, unread: Option<Unread>) -> Result<Snapshots, LogError> {
        let (sealer, room) = (Arc::clone(&self.sealer), Arc::clone(&self.room));
        Snapshots::open(self.directory.join("snapshots"), self.cluster, sealer, room, unread)
    }

    pub(crate) fn log_options(&self) -> LogOptions {
        LogOptions {
            directory: self.directory.join("log"),
            cluster: self.cluster,
            sealer: Arc::clone(&self.sealer),
            segment_size_bytes: self.segment_size_bytes,
            room: Arc::clone(&self.room),
        }
    }
}

/// Opens the log, and marks a server that has none as joining.
fn open_raft_log(directory: &Path, log: &LogOptions) -> Result<Log, LogError> {
    // On a full disk, the log needs their room.
    remove_incomplete(&directory.join("snapshots"))?;
    if !log.directory.join("vote").exists() {
        // The mark must exist before any file that looks like history.
        joining::mark(directory)?;
    } else if !has_segments(&log.directory)? && !joining::mark_path(directory).exists() {
        return Err(LogError::rot(
            &log.directory,
            0,
            "this server has voted, but its log is missing",
        ));
    }
    Log::open(log)
}

const APPEND_MAX_MS: u64 = 3_000;

pub(super) fn raft_config(options: &RaftOptions) -> Result<Config, ConsensusError> {
    Config {
        cluster_name: options.cluster.to_string(),
        heartbeat_interval: HEARTBEAT_INTERVAL_MS,
        election_timeout_min: ELECTION_TIMEOUT_MIN_MS,
        election_timeout_max: ELECTION_TIMEOUT_MAX_MS,
        install_snapshot_timeout: SNAPSHOT_IMPORT_DEADLINE_MS,
        snapshot_max_chunk_size: SNAPSHOT_PART_BYTES,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_every),
        max_in_snapshot_log_to_keep: options.keep_behind_snapshot,
        // A server that is further behind than the log reaches gets a snapshot. For a smaller gap,
        // entries are cheaper.
        replication_lag_threshold: options.snapshot_every + options.keep_behind_snapshot,
        max_payload_entries: 256,
        purge_batch_size: 1,
        ..Config::default()
    }
    .validate()
    // The engine uses this only as the deadline of an append, which `network` sets by the distance
    // of each server. It must not end one earlier, whatever its own check says.
    .map(|config| Config {
        heartbeat_interval: APPEND_MAX_MS,
        ..config
    })
    .map_err(stopped)
}
