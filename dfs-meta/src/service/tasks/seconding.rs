//! Checks the background work that another server suggests, and does it too if this one agrees.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::snapshots::{NewSnapshots, Unpaused};
use dfs_common::{ErrorCode, Problem, Result, SnapshotName, Timestamp, codec};
use dfs_namespace::command::{CommandKind, HealthCommand};
use tracing::debug;

use super::{expire, health, purge, snapshots, sweep};
use crate::service::ask::Ask;
use crate::service::chore::Chore;
use crate::service::shared::{AppliedState, Shared};

const DEADLINE: Duration = Duration::from_secs(2);
/// This server may come to the same result a little later.
const LOOKS: usize = 15;
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// By how many seconds the date in a snapshot's name may differ from this server's time.
const NAMED_WITHIN_S: i64 = 5;

/// Answers at once. The sender learns the result from its own proposal.
pub(in crate::service) fn answer(shared: &Arc<Shared>, bytes: &[u8]) -> Result<MetaResponse> {
    let (chore, byzantine) = (
        codec::decode(bytes)?,
        shared.byzantine.as_ref().ok_or(ErrorCode::NotSupported)?,
    );
    let place = Arc::clone(&byzantine.chores)
        .try_acquire_owned()
        .map_err(|_| ErrorCode::Overloaded)?;
    let shared = Arc::clone(shared);
    dfs_tasks::spawn(async move {
        if let Err(error) = second(&shared, chore).await {
            debug!(%error, "what another server has suggested is not done");
        }
        drop(place);
    });
    Ok(MetaResponse::Administered)
}

async fn second(shared: &Arc<Shared>, chore: Chore) -> Result<()> {
    for _ in 0..LOOKS {
        if agrees(shared, &chore).await? {
            return carry_out(shared, chore).await;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Err(ErrorCode::ConditionFailed.into())
}

fn is_within<T: Ord>(suggested: &[T], own: &[T]) -> bool {
    let own: BTreeSet<&T> = own.iter().collect();
    suggested.iter().all(|item| own.contains(item))
}

async fn agrees(shared: &Arc<Shared>, chore: &Chore) -> Result<bool> {
    let now = shared.clock.command_time();
    Ok(match chore {
        Chore::Expire(sessions) => is_within(sessions, &shared.ask(Ask::ExpiredSessions).await?),
        Chore::Purge(inodes) => is_within(inodes, &shared.purges.lock().ready),
        Chore::EmptyTrash(entries) => {
            let count = entries.len();
            is_within(
                entries,
                &shared
                    .blocking(move |state| state.outdated_trash(now, 2 * count))
                    .await?,
            )
        }
        Chore::Sweep(abandoned) => sweep::due(shared)?.as_ref() == Some(abandoned),
        Chore::Remove(root, inodes) => super::removals::is_plausible(shared, *root, inodes).await?,
        Chore::Checkpoint => shared.blocking(AppliedState::audit_has_grown).await?,
        Chore::Findings(problems) => {
            let subjects = |all: &[Problem]| {
                all.iter()
                    .map(|it| (it.code, it.subject.clone()))
                    .collect::<BTreeSet<_>>()
            };
            subjects(problems) == subjects(&health::problems(shared).await?)
        }
        Chore::Snapshots(new, unpaused) => is_scheduled(shared, new, *unpaused, now),
        &Chore::ReleaseBases(after, ref claims) => is_within(
            claims,
            &shared.blocking(move |state| state.unused_claims(after, now)).await?.0,
        ),
        Chore::Ban(ban) => shared
            .byzantine
            .as_ref()
            .is_some_and(|byzantine| byzantine.engine.ban(ban)),
    })
}

fn is_scheduled(shared: &Shared, new: &NewSnapshots, unpaused: Unpaused, now: Timestamp) -> bool {
    let mut times = (-NAMED_WITHIN_S..=NAMED_WITHIN_S).map(|s| Timestamp::from_nanos(now.nanos + s * 1_000_000_000));
    let is_dated = times.any(|time| SnapshotName::dated("auto", time).is_ok_and(|name| name == new.name));
    is_dated
        && !new.volumes.is_empty()
        && *new == snapshots::scheduled(new.volumes.clone(), new.name.clone())
        && is_within(&new.volumes, &snapshots::due(shared, now))
        && (unpaused == Unpaused::Fail
            || new
                .volumes
                .iter()
                .all(|&volume| snapshots::is_long_due(shared, volume, now)))
}

async fn carry_out(shared: &Arc<Shared>, chore: Chore) -> Result<()> {
    let command = match chore {
        Chore::Expire(sessions) => return expire::end(shared, sessions).await,
        Chore::Purge(inodes) => return purge::purge(shared, &inodes).await,
        Chore::Snapshots(new, unpaused) => return shared.make_snapshots(None, new, unpaused).await.map(drop),
        Chore::EmptyTrash(entries) => CommandKind::EmptyTrash(entries),
        Chore::Sweep(abandoned) => return sweep::sweep(shared, abandoned).await,
        Chore::Remove(root, inodes) => return super::removals::step(shared, root, &inodes).await,
        Chore::Checkpoint => CommandKind::Checkpoint,
        Chore::Findings(problems) => CommandKind::Health(HealthCommand::Observed(problems)),
        Chore::ReleaseBases(_, claims) => CommandKind::ReleaseBases(claims),
        Chore::Ban(ban) => CommandKind::Ban(ban),
    };
    shared.propose(command, DEADLINE).await.map(drop)
}
