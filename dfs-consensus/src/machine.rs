//! Implements openraft's storage traits for the state machine.

#![expect(clippy::result_large_err, reason = "openraft's traits fix the error type")]

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_tasks::inline::blocking;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::{AnyError, EntryPayload, OptionalSend, StorageIOError};

use super::error::{ConsensusError, LogError};
use super::log::Log;
use super::room::Room;
use super::snapshot::{Export, SnapshotError, Snapshots, create_received};
use super::state_machine::{MachineError, RowSink, StateMachine};
use super::types::{
    Entry, LogId, OutcomeBatch, Position, SnapshotMeta, StorageError, StoredMembership, TypeConfig, command_bytes,
};

#[derive(Clone)]
pub(super) struct MachineStore {
    machine: Arc<dyn StateMachine>,
    snapshots: Arc<Snapshots>,
    position: Position,
    log: Log,
    /// Files being received, by inode number: openraft returns only a handle, but the path is
    /// needed.
    receiving: BTreeMap<u64, PathBuf>,
}

/// Commands up to this total size are applied on the calling thread: they take little time in
/// memory, and switching threads costs more. Larger batches must not delay other work. Their number
/// would say little, since one command may have hundreds of changes.
const INLINE_BYTES: usize = 16 << 10;

/// When the last batch began to be applied, and how long that took. A command shows this as its own
/// span; under load it may be that of the next batch.
pub(crate) static LAST_APPLY: parking_lot::Mutex<Option<(Instant, Duration)>> = parking_lot::Mutex::new(None);

pub(super) fn read_position(machine: &dyn StateMachine) -> Result<Position, ConsensusError> {
    match machine.position().map_err(ConsensusError::Machine)? {
        None => Ok(Position::default()),
        Some(bytes) => dfs_common::codec::decode(&bytes).map_err(ConsensusError::StateUnreadable),
    }
}

impl MachineStore {
    /// Compares the applied state with the log and the snapshots, and imports a snapshot where the
    /// log alone is not enough to continue.
    pub(super) fn open(
        machine: Arc<dyn StateMachine>,
        snapshots: Arc<Snapshots>,
        log: &Log,
    ) -> Result<Self, ConsensusError> {
        let mut position = read_position(&*machine)?;
        let (purged, last) = log.state();
        snapshots.forget_before(purged);
        let newest = snapshots.current();
        let newest_id = newest.as_ref().and_then(|(meta, _)| meta.last_log_id);
        let ahead = |applied: &LogId| ConsensusError::StateAhead {
            position: applied.to_string(),
            log: format!(
                "log up to {}, snapshot up to {}",
                last.map_or("nothing".into(), |id| id.to_string()),
                newest_id.map_or("nothing".into(), |id| id.to_string())
            ),
        };
        if let Some(applied) = position.applied {
            if Some(applied) > last.max(newest_id) {
                return Err(ahead(&applied));
            }
            let here = log
                .log_id(applied.index)
                .or(purged.filter(|id| id.index == applied.index));
            if here.is_some_and(|id| id != applied) {
                return Err(ahead(&applied));
            }
        }
        let next = position.applied.map_or(0, |id| id.index + 1);
        let first = purged.map_or(0, |id| id.index + 1);
        if next < first || (newest_id > last && position.applied < newest_id) {
            let Some((meta, path)) = newest else {
                return Err(ConsensusError::Gap { from: next, to: first });
            };
            tracing::info!(snapshot = %meta, "the applied state is rebuilt from a snapshot");
            snapshots.import(&path, &meta, &*machine)?;
            position = read_position(&*machine)?;
        }
        Ok(Self {
            machine,
            snapshots,
            position,
            log: log.clone(),
            receiving: BTreeMap::new(),
        })
    }

    /// Whether this is the newest snapshot, and sound. If it is damaged, it is replaced.
    pub(super) async fn is_sound(&self, sent: &SnapshotMeta) -> Result<bool, ConsensusError> {
        if self.snapshots.current().is_some_and(|(newest, _)| newest != *sent) {
            return Ok(false);
        }
        let (snapshots, machine) = (self.snapshots.clone(), self.machine.clone());
        let sound = dfs_tasks::spawn_blocking(move || snapshots.sound(&*machine)).await;
        Ok(sound
            .map_err(super::error::stopped)??
            .is_some_and(|(meta, _)| meta == *sent))
    }

    /// Verifies the snapshot that the start has not read, and replaces it if it is damaged.
    pub(super) async fn verify_behind(self) {
        if let Some(unread) = self.snapshots.unread()
            && let Err(error) = self.is_sound(unread).await
        {
            tracing::error!(%error, "the newest snapshot could not be verified or replaced");
        }
    }

    /// Applies the rest of the log, whether it is committed or not.
    pub(super) fn apply_all(&mut self) -> Result<(), ConsensusError> {
        let [first, end] = [self.position.applied, self.log.state().1].map(|id| id.map_or(0, |id| id.index + 1));
        for index in first..end {
            let entries = self.log.read(index, index + 1)?;
            self.apply_entries(&entries).map_err(super::error::stopped)?;
        }
        Ok(())
    }

    fn apply_entries(&mut self, entries: &[Entry]) -> Result<Vec<OutcomeBatch>, StorageError> {
        let mut position = self.position.clone();
        let mut commands: Vec<&[u8]> = Vec::new();
        let mut counts = Vec::with_capacity(entries.len());
        for entry in entries {
            position.applied = Some(entry.log_id);
            match &entry.payload {
                EntryPayload::Normal(batch) => {
                    commands.extend(batch.0.iter().map(|command| &**command));
                    counts.push(batch.0.len());
                }
                EntryPayload::Membership(membership) => {
                    position.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                    counts.push(0);
                }
                EntryPayload::Blank => counts.push(0),
            }
        }
        let Some(applied) = position.applied else {
            return Ok(Vec::new());
        };
        let failed = |source: AnyError| StorageError::from(StorageIOError::apply(applied, source));
        let bytes = dfs_common::codec::encode(&position).map_err(|error| failed(AnyError::new(&error)))?;
        let outcomes = self
            .machine
            .apply(&commands, &bytes)
            .map_err(|error| failed(AnyError::error(format!("applying: {error}"))))?;
        if outcomes.len() != commands.len() {
            return Err(failed(AnyError::error(format!(
                "{} outcomes of {} commands",
                outcomes.len(),
                commands.len()
            ))));
        }
        self.position = position;
        let mut outcomes = outcomes.into_iter();
        Ok(counts
            .into_iter()
            .map(|count| OutcomeBatch(outcomes.by_ref().take(count).collect()))
            .collect())
    }
}

fn write_failed(error: &dyn std::fmt::Display) -> StorageError {
    StorageIOError::write_snapshot(None, AnyError::error(error)).into()
}

fn read_failed(error: &dyn std::fmt::Display) -> StorageError {
    StorageIOError::read_snapshot(None, AnyError::error(error)).into()
}

impl RaftStateMachine<TypeConfig> for MachineStore {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.position.applied, self.position.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<OutcomeBatch>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        // Apply, and so acknowledge, only what is on this server's disk. The engine counts this
        // server's copy before it is there.
        if let Some(last) = entries.last().map(|entry| entry.log_id) {
            self.log
                .durable(last)
                .await
                .map_err(|error| StorageError::from(StorageIOError::apply(last, AnyError::error(error))))?;
        }

        let begun = Instant::now();
        let outcomes = if command_bytes(&entries) <= INLINE_BYTES {
            self.apply_entries(&entries)
        } else {
            blocking(|| self.apply_entries(&entries))
        };
        *LAST_APPLY.lock() = Some((begun, begun.elapsed()));
        outcomes
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<tokio::fs::File>, StorageError> {
        // Only the newest transfer is still active.
        for path in std::mem::take(&mut self.receiving).into_values() {
            let _ = std::fs::remove_file(path);
        }
        let path = self.snapshots.temporary_path("receive");
        let file = blocking(|| create_received(&path)).map_err(|error| write_failed(&error))?;
        let inode = file.metadata().map_err(|error| write_failed(&error))?.ino();
        self.receiving.insert(inode, path);
        Ok(Box::new(tokio::fs::File::from_std(file)))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<tokio::fs::File>,
    ) -> Result<(), StorageError> {
        let file = snapshot.into_std().await;
        let inode = file.metadata().map_err(|error| write_failed(&error))?.ino();
        let Some(path) = self.receiving.remove(&inode) else {
            return Err(write_failed(&"a snapshot that was not being received"));
        };
        blocking(|| {
            file.sync_all()
                .map_err(|error| write_failed(&LogError::io("syncing", &path)(error)))?;
            let path = self
                .snapshots
                .adopt(&path, meta)
                .map_err(|error| write_failed(&error))?;
            self.snapshots
                .import(&path, meta, &*self.machine)
                .map_err(|error| write_failed(&error))
        })?;
        self.position = Position {
            applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        // No command is applied meanwhile, so the link that sends the snapshot verifies it.
        let snapshots = Arc::clone(&self.snapshots);
        let current = dfs_tasks::spawn_blocking(move || snapshots.open_current()).await;
        let current = current.map_err(|error| read_failed(&error))?;
        let current = current.map_err(|error| read_failed(&error))?;
        Ok(current.map(|(meta, file)| Snapshot {
            meta,
            snapshot: Box::new(file.into()),
        }))
    }
}

async fn open_snapshot(meta: SnapshotMeta, path: PathBuf) -> Result<Snapshot<TypeConfig>, StorageError> {
    let file = tokio::fs::File::open(&path)
        .await
        .map_err(|error| read_failed(&LogError::io("opening", &path)(error)))?;
    Ok(Snapshot {
        meta,
        snapshot: Box::new(file),
    })
}

/// An export that leaves the processor to requests.
struct Throttled<'a>(&'a dyn StateMachine, &'a Room);

/// An export keeps a copy of each row that changes meanwhile, and the log cannot be purged. So it
/// runs at full speed once it has rested this long, and the log has grown by this much.
const EXPORT_REST_MAX: Duration = Duration::from_secs(30);
const EXPORT_LOG_MAX_BYTES: u64 = 256 << 20;

impl Export for Throttled<'_> {
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        let (mut throttle, logged_before) = (dfs_tasks::Throttle::begin(), self.1.logged_bytes());
        StateMachine::export(self.0, &mut |key, value| {
            if throttle.rested() < EXPORT_REST_MAX || self.1.logged_bytes() < logged_before + EXPORT_LOG_MAX_BYTES {
                throttle.step(|time| {
                    if !self.1.is_closing() && !self.1.report().is_low() {
                        std::thread::sleep(time);
                    }
                });
            }
            sink(key, value)
        })
    }
}

/// A slow export may be overtaken by an import. Raft stops if a snapshot fails, so there is a
/// second attempt at full speed.
pub(super) fn build_gently(
    snapshots: &Snapshots,
    machine: &dyn StateMachine,
) -> Result<(SnapshotMeta, PathBuf), SnapshotError> {
    match snapshots.build(&Throttled(machine, &snapshots.room)) {
        Err(SnapshotError::Machine(error)) => {
            tracing::info!(%error, "a snapshot begins again");
            snapshots.build(machine)
        }
        built => built,
    }
}

impl RaftSnapshotBuilder<TypeConfig> for MachineStore {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        let (snapshots, machine) = (self.snapshots.clone(), self.machine.clone());
        let built = dfs_tasks::spawn_blocking(move || build_gently(&snapshots, &*machine))
            .await
            .map_err(|error| write_failed(&error))?;
        let (meta, path) = built.map_err(|error| write_failed(&error))?;
        open_snapshot(meta, path).await
    }
}
