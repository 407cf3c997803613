//! Follows the schedules of snapshots, drops the rows of removed ones, and releases the bases that
//! no clone shows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::clone::BaseId;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::meta::SESSION_LEASE_MS;
use dfs_common::wire::snapshots::{NewSnapshots, Schedule, SnapshotChange, Unpaused};
use dfs_common::{ErrorCode, InodeId, Result, Snapshot, SnapshotName, Timestamp, VolumeId};
use dfs_namespace::command::CommandKind;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::service::chore::Chore;
use crate::service::shared::Shared;

const EVERY: Duration = Duration::from_secs(1);
const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);
/// Each attempt makes mounts wait, so a failed one is not repeated at once.
const AGAIN_AFTER: Duration = Duration::from_secs(20);
/// The session of a silent mount has ended by then. One that answers and does not pause must not
/// leave a volume without snapshots.
const IGNORE_AFTER: Duration = Duration::from_millis(SESSION_LEASE_MS + 15_000);
/// Dropping rows takes about this share of the group's time.
const SHARE: u32 = 4;

#[derive(Debug, Default)]
struct Upkeep {
    /// The first and the last failure of each volume since its last snapshot.
    failures: BTreeMap<VolumeId, (Instant, Instant)>,
    /// The search for unused bases goes on after this claim.
    searched: Option<(BaseId, InodeId)>,
}

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    let mut upkeep = Upkeep::default();
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        if !shared.leads() {
            continue;
        }
        for outcome in [
            upkeep.follow_schedules(&shared).await,
            collect(&shared).await,
            upkeep.release_bases(&shared).await,
        ] {
            if let Some(error) = outcome.err().filter(|error| error.code != ErrorCode::NotLeader) {
                warn!(%error, "the upkeep of snapshots is tried again");
            }
        }
    }
}

pub(super) const fn scheduled(volumes: Vec<VolumeId>, name: SnapshotName) -> NewSnapshots {
    NewSnapshots {
        volumes,
        name,
        made_by: MadeBy::Schedule,
        held_until: None,
    }
}

/// The volumes whose schedules ask for a snapshot at this time.
pub(super) fn due(shared: &Shared, now: Timestamp) -> Vec<VolumeId> {
    let mut last = BTreeMap::new();
    // Snapshots that a wrong clock has dated in the future must not stop the schedule.
    for made in shared
        .state
        .snapshots()
        .iter()
        .filter(|it| it.made_by == MadeBy::Schedule && it.created_at <= now)
    {
        let newest = last.entry(made.volume).or_insert(made.created_at);
        *newest = made.created_at.max(*newest);
    }
    let schedules = shared.state.protection().schedules.into_iter();
    schedules
        .filter(|(volume, it)| it.retention.is_due(last.get(volume).copied(), now))
        .map(|(volume, _)| volume)
        .collect()
}

/// Whether the volume has been without its snapshot for so long that no mount is waited for.
pub(super) fn is_long_due(shared: &Shared, volume: VolumeId, now: Timestamp) -> bool {
    due(
        shared,
        Timestamp::from_nanos(now.nanos - SESSION_LEASE_MS.cast_signed() * 1_000_000),
    )
    .contains(&volume)
}

/// Works for one period at most, so that schedules do not wait.
async fn collect(shared: &Shared) -> Result<()> {
    if let Ok(_turn) = shared.snapshot_turn.try_lock()
        && shared.state.has_unconfirmed_snapshots()
    {
        shared.propose(CommandKind::AbandonSnapshots, PROPOSE_DEADLINE).await?;
    }
    let until = Instant::now() + EVERY * SHARE;
    while shared.state.has_removed_snapshots() && Instant::now() < until {
        let began = Instant::now();
        shared.propose(CommandKind::CollectSnapshots, PROPOSE_DEADLINE).await?;
        sleep(began.elapsed() * (SHARE - 1)).await;
    }
    Ok(())
}

impl Upkeep {
    async fn release_bases(&mut self, shared: &Shared) -> Result<()> {
        let until = Instant::now() + EVERY;
        while shared.state.has_bases() && Instant::now() < until {
            let (after, now) = (self.searched, shared.clock.command_time());
            let (unused, next) = shared.blocking(move |state| state.unused_claims(after, now)).await?;
            self.searched = next;
            // One page a period, unless there is something to do.
            if unused.is_empty() {
                break;
            }
            shared.suggest(|| Chore::ReleaseBases(after, unused.clone()));
            shared
                .propose(CommandKind::ReleaseBases(unused), PROPOSE_DEADLINE)
                .await?;
        }
        Ok(())
    }

    async fn follow_schedules(&mut self, shared: &Shared) -> Result<()> {
        let schedules = shared.state.protection().schedules;
        self.failures.retain(|volume, _| schedules.contains_key(volume));
        if schedules.is_empty() {
            return Ok(());
        }
        let mut made: BTreeMap<VolumeId, Vec<Snapshot>> = BTreeMap::new();
        for snapshot in shared
            .state
            .snapshots()
            .into_iter()
            .filter(|it| it.made_by == MadeBy::Schedule)
        {
            made.entry(snapshot.volume).or_default().push(snapshot);
        }
        let now = shared.clock.command_time();
        for (&volume, Schedule { retention, .. }) in &schedules {
            let made = made.remove(&volume).unwrap_or_default();
            let times: BTreeSet<_> = made.iter().map(|it| it.created_at).collect();
            let kept = retention.kept(&times);
            for old in made
                .iter()
                .filter(|it| !kept.contains(&it.created_at) && !it.is_held(now))
            {
                shared
                    .administer(
                        CommandKind::ChangeSnapshots(SnapshotChange::Remove(old.id)),
                        PROPOSE_DEADLINE,
                    )
                    .await?;
            }
        }
        let due = if shared.has_turn() {
            due(shared, now)
        } else {
            Vec::new()
        };
        // One pause serves all volumes. One that has failed goes alone, so as not to fail the
        // others.
        let (again, first): (Vec<_>, Vec<_>) = due.into_iter().partition(|volume| self.failures.contains_key(volume));
        let again = again
            .into_iter()
            .filter(|volume| self.failures[volume].1.elapsed() >= AGAIN_AFTER);
        let first = first
            .chunks(dfs_common::snapshot::SNAPSHOTS_AT_ONCE)
            .map(<[VolumeId]>::to_vec);
        let batches: Vec<Vec<VolumeId>> = first.chain(again.map(|volume| vec![volume])).collect();
        for volumes in batches {
            self.make(shared, volumes).await?;
        }
        Ok(())
    }

    async fn make(&mut self, shared: &Shared, volumes: Vec<VolumeId>) -> Result<()> {
        let is_overdue = self
            .failures
            .get(&volumes[0])
            .is_some_and(|(first, _)| first.elapsed() >= IGNORE_AFTER);
        let unpaused = if is_overdue { Unpaused::Ignore } else { Unpaused::Fail };
        let name = SnapshotName::dated("auto", shared.clock.command_time())?;
        let new = scheduled(volumes.clone(), name);
        shared.suggest(|| Chore::Snapshots(new.clone(), unpaused));
        let Err(error) = shared.make_snapshots(None, new, unpaused).await else {
            self.failures.retain(|volume, _| !volumes.contains(volume));
            return Ok(());
        };
        if let (&[volume], ErrorCode::NotFound) = (&volumes[..], error.code) {
            let ended = CommandKind::ChangeSnapshots(SnapshotChange::Schedule(volume, None));
            return shared.administer(ended, PROPOSE_DEADLINE).await.map(drop);
        }
        warn!(%error, ?volumes, "a scheduled snapshot has failed, and is tried again");
        let now = Instant::now();
        for volume in volumes {
            self.failures.entry(volume).or_insert((now, now)).1 = now;
        }
        Ok(())
    }
}
