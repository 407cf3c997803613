//! Batches of changes that a mount has made under its holds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::byzantine::CHANGES_TOGETHER_MAX;
use dfs_common::wire::meta::{HeldChange, MAX_CHANGES_TOGETHER, MetaResponse, Premise};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::{Hold, InodeId, Result, SessionId};
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::time::Instant;

use crate::service::shared::{Shared, unexpected};

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} changes in one request; up to {1} of one session are allowed")]
    TooMany(usize, usize),
    #[error("session {0} reports a change that no mount makes under a hold")]
    NotHeld(SessionId),
    #[error("the user of session {0} may not change inode {1}")]
    NoRight(SessionId, InodeId),
}

dfs_common::error_code!(Refusal {
    TooMany | NotHeld => BadMessage,
    NoRight => AccessDenied,
});

fn affected(changes: &[HeldChange]) -> BTreeSet<InodeId> {
    let mut inodes = BTreeSet::new();
    for HeldChange { request, premise } in changes {
        inodes.extend(request.op.parents().chain(request.op.subject()));
        inodes.extend(premise.versions().iter().map(|version| version.inode));
    }
    inodes
}

fn check_batch(shared: &Shared, session: SessionId, changes: &[HeldChange]) -> Result<()> {
    let limit = if shared.byzantine.is_some() {
        CHANGES_TOGETHER_MAX
    } else {
        MAX_CHANGES_TOGETHER
    };
    if changes.len() > limit || changes.iter().any(|change| change.request.session != session) {
        return Err(Refusal::TooMany(changes.len(), limit).into());
    }
    Ok(())
}

/// The group checks each change when it applies it. But by then others have returned their leases,
/// and a batch has passed none of the leader's checks of single changes.
pub(crate) fn check_of_user(shared: &Shared, session: SessionId, changes: &[HeldChange]) -> Result<()> {
    for HeldChange { request, .. } in changes {
        if !request.op.can_be_held() || request.hold.is_none() || request.shown.is_none() {
            return Err(Refusal::NotHeld(session).into());
        }
        // Reservations bound all other changes that take room.
        let is_link = matches!(request.op, NamespaceOp::Link { .. });
        if is_link
            && !shared.state.is_answered(session, request.sequence)?
            && let Err(full) = shared.check_room()
            && !shared.leases(|table, _| table.admit_link(session))?
        {
            return Err(full);
        }
    }
    check_batch(shared, session, changes)?;
    let mut leased = affected(changes);
    shared.leases(|table, _| leased.retain(|&inode| table.is_used_by_others(session, inode)))?;
    match leased
        .into_iter()
        .find(|&inode| !shared.state.may_disturb(session, inode))
    {
        Some(inode) => Err(Refusal::NoRight(session, inode).into()),
        None => Ok(()),
    }
}

pub(crate) async fn apply(shared: &Arc<Shared>, mut changes: Vec<HeldChange>, time: Duration) -> Result<MetaResponse> {
    let session = changes
        .first()
        .map_or(SessionId::SYSTEM, |change| change.request.session);
    check_batch(shared, session, &changes)?;
    // A premise recalls the leases on what it names, so it must not name just anything.
    for HeldChange { request, premise } in &mut changes {
        if premise.versions().len() > request.op.names().count() + 1 {
            *premise = Premise::Hold;
        }
    }
    for HeldChange { request, .. } in &changes {
        let new = request.shown.and_then(|shown| shown.inode);
        if let (NamespaceOp::Mkdir { .. }, Some(epoch), Some(new)) = (&request.op, request.hold, new) {
            shared.leases(|table, now_ms| table.depend_on_new(now_ms, Hold { session, epoch }, [new].into()))?;
        }
    }
    let affected = Vec::from_iter(affected(&changes));
    let (command, until) = (CommandKind::HeldChanges(changes), Instant::now() + time);
    match shared.propose_claimed(command, session, &affected, until).await? {
        (Outcome::Changes(answers), _) => Ok(MetaResponse::Changes(answers)),
        (other, _) => Err(unexpected(&other)),
    }
}
