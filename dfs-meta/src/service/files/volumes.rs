//! Volumes: allowances of sessions, opens to record, and what administrators change.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::lease::{ROOM_PATIENCE, ROOM_PAUSE};
use dfs_common::wire::meta::{AllowanceRequest, ChangeRequest, MetaResponse};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{Account, ErrorCode, InodeId, NodeName, Result, SessionId, TokenId, VolumeChange, VolumeId};
use dfs_namespace::command::{CommandKind, Open, Outcome};
use tokio::time::Instant;
use tracing::info;

use crate::service::grants::caching::ChangeOutcome;
use crate::service::requester::Requester;
use crate::service::shared::{AppliedState, Shared, unexpected};

/// Has mounts return unused allowances, and removed files go, sooner than they would.
fn recall_room(shared: &Shared, volume: VolumeId) -> Result<()> {
    if shared.leases(|table, now_ms| table.recall_room(now_ms, volume))? {
        shared.caching.wake();
        shared.purge_now.notify_one();
    }
    Ok(())
}

/// The same if this change of `inode` has found no room. Its mount may try again.
pub(crate) fn recall_room_for(shared: &Shared, made: &ChangeOutcome, inode: Option<InodeId>) -> Result<()> {
    if made
        .outcome
        .as_ref()
        .is_err_and(|it| it.code == ErrorCode::QuotaExceeded)
        && let Some(inode) = inode
        && let Some(volume) = shared.state.volume_of(inode)?
    {
        recall_room(shared, volume)?;
    }
    Ok(())
}

pub(crate) async fn allow(
    shared: &Shared,
    by: Requester,
    request: AllowanceRequest,
    time: Duration,
) -> Result<MetaResponse> {
    let volume = request.volume;
    match shared.propose(by.once(CommandKind::AllowOwner(request)), time).await? {
        Outcome::Allowed(Err(full)) if full.code == ErrorCode::QuotaExceeded => {
            recall_room(shared, volume)?;
            Err(full)
        }
        Outcome::Allowed(allowed) => allowed.map(MetaResponse::Allowed),
        other => Err(unexpected(&other)),
    }
}

/// Waits for a moment if a change would exceed the number of inodes that its volume or owner may
/// have. Removed files count until their chunks are gone.
pub(crate) async fn await_inode(
    shared: &Shared,
    (change, visitor): (&ChangeRequest, Option<TokenId>),
    time: Duration,
) -> Result<()> {
    let (NamespaceOp::Create { parent, .. }
    | NamespaceOp::CreateUnnamed { parent, .. }
    | NamespaceOp::Mkdir { parent, .. }
    | NamespaceOp::Mknod { parent, .. }
    | NamespaceOp::Symlink { parent, .. }) = change.op
    else {
        return Ok(());
    };
    // After 700 ms the mount would ask again, and wait a second time.
    let until = Instant::now() + time.min(ROOM_PATIENCE * 2 / 3);
    while shared.state.has_no_inode_left(parent, (change, visitor))?
        && Instant::now() < until
        && shared.state.counts().orphans > 0
    {
        let volume = shared.state.volume_of(parent)?.unwrap_or(VolumeId::DEFAULT);
        recall_room(shared, volume)?;
        match &change.op {
            // The mount repeats these: after its next report of open files, or with another key.
            NamespaceOp::CreateUnnamed { .. } => break,
            NamespaceOp::Create { key, .. } if key.volume != volume => break,
            _ => tokio::time::sleep(ROOM_PAUSE).await,
        }
    }
    Ok(())
}

pub(crate) async fn list(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    shared.blocking(AppliedState::volumes).await.map(MetaResponse::Volumes)
}

pub(crate) async fn quotas(shared: &Shared, volume: VolumeId, after: Option<Account>) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    shared
        .blocking(move |state| state.quotas(volume, after))
        .await
        .map(MetaResponse::Quotas)
}

pub(crate) async fn opens(
    shared: &Shared,
    asker: NodeName,
    (session, inode): (SessionId, InodeId),
    uid: u32,
) -> Result<MetaResponse> {
    let uid = Some(uid);
    note_open(
        shared,
        Open {
            session,
            asker,
            inode,
            uid,
        },
    )
    .await?;
    Ok(MetaResponse::Administered)
}

/// Adds it to the audit trail if the file's volume asks for that.
pub(crate) async fn note_open(shared: &Shared, open: Open) -> Result<()> {
    let recorded = shared.notices()?.recorded;
    if !recorded.is_empty()
        && shared
            .state
            .volume_of(open.inode)?
            .is_some_and(|volume| recorded.contains(&volume))
    {
        // Each server would make other batches.
        if shared.byzantine.is_some() {
            return shared
                .propose(CommandKind::Opened(vec![open]), Duration::from_secs(5))
                .await
                .map(drop);
        }
        return shared
            .opens
            .note(open)?
            .await
            .unwrap_or(Err(ErrorCode::NotLeader.into()));
    }
    Ok(())
}

pub(crate) async fn set(
    shared: &Arc<Shared>,
    by: Requester,
    (directory, change): (InodeId, VolumeChange),
    time: Duration,
) -> Result<MetaResponse> {
    let until = Instant::now() + time;
    if matches!(change, VolumeChange::InlineBytes(_)) {
        shared.check_inline_files()?;
    }
    info!(peer = %by.name, %directory, ?change, "an administrator changes a volume");
    let command = by.once(CommandKind::ChangeVolume { directory, change });
    let done = shared
        .propose_claimed(command, SessionId::SYSTEM, &[directory], until)
        .await?;
    match done {
        (Outcome::Administered(done), _) => done?,
        (other, _) => return Err(unexpected(&other)),
    }
    // A new limit counts from the answer on, also for mounts that were allowed more before.
    if let VolumeChange::Limits(limits) | VolumeChange::Quota(_, limits) = change
        && limits.inodes.is_some()
    {
        let holds = shared.state.inode_allowances(directory)?;
        for &hold in &holds {
            shared.leases(|table, now_ms| table.recall_epoch(now_ms, hold))?;
        }
        for hold in holds {
            shared.recall_holds(hold, None, until).await?;
        }
    }
    Ok(MetaResponse::Administered)
}

pub(crate) async fn removals(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    Ok(MetaResponse::Removals(shared.state.removals()?))
}
