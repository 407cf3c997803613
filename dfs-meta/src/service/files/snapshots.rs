//! Makes snapshots: pauses the mounts that write, saves rows from then on, tells the storage nodes,
//! and only then shows the snapshots (docs/internals/snapshots.md).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::snapshots::{NewSnapshots, PAUSE_MAX_MS, PauseId, SnapshotAnswer, SnapshotQuery, Unpaused};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{Error, Result, SessionId, Snapshot, StorageId, VolumeId};
use dfs_lease::PauseWait;
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_net::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::service::ask::Ask;
use crate::service::requester::Requester;
use crate::service::shared::{Shared, not_leader, unexpected};

/// How long mounts may take to pause. They may have much to write back.
const PATIENCE: Duration = Duration::from_secs(7);
/// Storage nodes must know of the snapshots this long after the pause began. No mount has gone on
/// by then.
const FENCED_WITHIN: Duration = Duration::from_millis(PAUSE_MAX_MS - 2_000);
/// A node that does not answer in this time must confirm the snapshots with a heartbeat.
const CALL_DEADLINE: Duration = Duration::from_secs(2);
const PROPOSE_DEADLINE: Duration = Duration::from_secs(3);
/// Silence and lost leases are noticed only by looking.
const LOOK_EVERY: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("session {session} ({label}) writes to the volume and {why}")]
    Unpaused {
        session: SessionId,
        label: String,
        why: &'static str,
    },
    #[error("storage-{0} has not heard of the snapshot in time")]
    Unfenced(StorageId),
    #[error("other snapshots are being made")]
    Queued,
}

dfs_common::error_code!(Refusal => Busy);

/// Mounts go on when this is dropped.
struct PauseGuard<'a> {
    shared: &'a Shared,
    id: PauseId,
}

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        let _ = self.shared.leases(|table, _| table.end_pause(self.id));
        self.shared.caching.wake();
    }
}

pub(crate) fn answer(shared: &Shared, query: SnapshotQuery) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        shared.consensus.read_barrier().await?;
        shared
            .blocking(move |state| state.ask_snapshots(&query))
            .await
            .map(MetaResponse::Snapshots)
    })
}

/// The work goes on if the caller's attempt ends, and its next attempt finds the outcome.
pub(crate) async fn create(
    shared: &Arc<Shared>,
    by: Requester,
    new: NewSnapshots,
    unpaused: Unpaused,
) -> Result<MetaResponse> {
    let shared = Arc::clone(shared);
    let made = dfs_tasks::spawn(async move { shared.make_snapshots(Some(by), new, unpaused).await }).await;
    Ok(MetaResponse::Snapshots(SnapshotAnswer::List(
        made.map_err(|_| not_leader())??,
    )))
}

fn made(outcome: Outcome) -> Result<Vec<Snapshot>> {
    match outcome {
        Outcome::Snapshots(made) => made,
        other => Err(unexpected(&other)),
    }
}

impl Shared {
    /// `by` is `None` for a schedule.
    pub(crate) async fn make_snapshots(
        &self,
        by: Option<Requester>,
        new: NewSnapshots,
        unpaused: Unpaused,
    ) -> Result<Vec<Snapshot>> {
        crate::service::request_error::check_items(
            "volumes",
            new.volumes.len(),
            dfs_common::snapshot::SNAPSHOTS_AT_ONCE,
        )?;
        let _turn = timeout(PATIENCE, self.snapshot_turn.lock())
            .await
            .map_err(|_| Refusal::Queued)?;
        self.consensus.read_barrier().await?;
        if let Some(by) = by
            && let Some(outcome) = self.state.outcome_of(by.id, by.name)?
        {
            return made(outcome);
        }
        self.check_room()?;
        let began = Instant::now();
        let pausing = self
            .pause_writers(new.volumes.iter().copied().collect(), unpaused)
            .await?;
        let begun = made(self.propose(CommandKind::BeginSnapshots(new), PROPOSE_DEADLINE).await?)?;
        self.tell_nodes(began + FENCED_WITHIN).await?;
        // Another leader would have let the mounts go on.
        self.consensus.read_barrier().await?;
        if self.leases(|table, _| table.term())? != pausing.id.term {
            return Err(not_leader());
        }
        drop(pausing);
        let mut confirm = CommandKind::ConfirmSnapshots(begun.iter().map(|snapshot| snapshot.id).collect());
        if let Some(by) = by {
            confirm = by.once(confirm);
        }
        made(self.propose(confirm, PROPOSE_DEADLINE).await?)
    }

    async fn pause_writers(&self, volumes: BTreeSet<VolumeId>, unpaused: Unpaused) -> Result<PauseGuard<'_>> {
        const SILENT: &str = "does not answer; its session ends after a minute of silence, or with: dfs session evict";
        let until = Instant::now() + PATIENCE;
        let silent = self.leases(|table, now_ms| table.silent_writer(now_ms, &volumes))?;
        if let Some(session) = silent.filter(|_| unpaused == Unpaused::Fail) {
            return Err(self.unpaused(session, SILENT));
        }
        let mut changes = self.caching.forgotten.subscribe();
        let pausing = PauseGuard {
            shared: self,
            id: self.leases(|table, _| table.begin_pause(volumes))?,
        };
        loop {
            self.caching.wake();
            let is_late = Instant::now() >= until;
            let wait = self.leases(|table, now_ms| match table.pause_wait(now_ms, pausing.id, unpaused)? {
                wait if wait == PauseWait::Nothing || (is_late && unpaused == Unpaused::Ignore) => {
                    table.complete_pause();
                    Some(PauseWait::Nothing)
                }
                wait => Some(wait),
            })?;
            match wait.ok_or_else(not_leader)? {
                PauseWait::Nothing => return Ok(pausing),
                PauseWait::Busy(session) | PauseWait::Silent(session) if !self.state.has_session(session)? => {
                    // An evicted mount may still write until every storage node refuses it.
                    self.fence_off(session, until).await?;
                    self.end_leases(&[session]);
                }
                PauseWait::Silent(session) => return Err(self.unpaused(session, SILENT)),
                PauseWait::Unsynced(session) => {
                    return Err(self.unpaused(session, "could not sync its writes; see: dfs health"));
                }
                PauseWait::Busy(session) if is_late => {
                    return Err(self.unpaused(session, "has not sent its writes in time"));
                }
                PauseWait::Busy(_) => drop(timeout(LOOK_EVERY, changes.changed()).await),
            }
        }
    }

    fn unpaused(&self, session: SessionId, why: &'static str) -> Error {
        let info = self
            .state
            .sessions()
            .unwrap_or_default()
            .into_iter()
            .find(|info| info.session == session);
        let label = info.map_or_default(|info| info.label.escape_debug().to_string());
        Refusal::Unpaused { session, label, why }.into()
    }

    /// Returns when every node that may serve clients knows the present snapshots.
    pub(super) async fn tell_nodes(&self, until: Instant) -> Result<()> {
        let (mut calls, routing) = (JoinSet::new(), Arc::clone(&self.routing.borrow()));
        for (node, address) in routing
            .nodes
            .keys()
            .filter_map(|&node| Some((node, routing.address(node)?)))
        {
            let (storage, request) = (
                Arc::clone(&self.storage),
                StorageRequest::Snapshots(self.state.live_snapshots()),
            );
            calls.spawn(async move {
                (
                    node,
                    storage.call(node, address, &request, CALL_DEADLINE).await == Ok(StorageResponse::Synced),
                )
            });
        }
        let (mut answered, mut since) = (BTreeMap::new(), None);
        loop {
            let (revision, serving) = self.ask(|reply| Ask::Listed(since, reply)).await?;
            since = Some(revision);
            let is_called = |node: &StorageId| routing.nodes.contains_key(node) && !answered.contains_key(node);
            let lacks = |(node, has_list): &(StorageId, bool)| {
                is_called(node) || !(*has_list || answered.get(node) == Some(&true))
            };
            let awaited = serving.iter().find(|it| lacks(it)).map(|&(node, _)| node);
            let now = Instant::now();
            match awaited {
                _ if now >= until => return Err(Refusal::Unfenced(awaited.unwrap_or_default()).into()),
                None => return Ok(()),
                Some(_) if calls.is_empty() => tokio::time::sleep(LOOK_EVERY).await,
                Some(_) => answered.extend(
                    timeout_at(now + LOOK_EVERY, calls.join_next())
                        .await
                        .ok()
                        .flatten()
                        .and_then(std::result::Result::ok),
                ),
            }
        }
    }

    /// Must be called before a session learns of a hold, a write lease or a truncation in a volume.
    pub(crate) async fn admit_writer(&self, session: SessionId, volume: VolumeId) -> Result<()> {
        while !self.leases(|table, _| table.note_writing(session, volume))? {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(())
    }
}
