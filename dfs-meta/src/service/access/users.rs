//! Requests of the cluster's users: what is checked before the namespace checks the rest, their
//! capabilities, and the commands about users.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::callback::CallbackKind;
use dfs_common::wire::import::{IMPORTED_MAX, ImportedUser};
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::meta::{AllowanceRequest, MetaRequest, MetaResponse, Once, Update};
use dfs_common::{Capability, ErrorCode, Hold, InodeId, NodeName, PrincipalChange, Result, SessionId, UserId};
use dfs_lease::Restriction;
use dfs_namespace::Obstacle;
use dfs_namespace::command::{CommandKind, Open, Outcome};
use tokio::time::Instant;
use tracing::info;

use crate::service::files::sessions::{self, Mount};
use crate::service::files::volumes;
use crate::service::grants::caching::check_count;
use crate::service::grants::held_changes;
use crate::service::properties::properties;
use crate::service::request_error::{RequestError, check_items};
use crate::service::requester::Requester;
use crate::service::shared::{AppliedState, Shared, unexpected};

/// How long the checks of one request run before other tasks get the thread. One check may climb a
/// thousand directories, and the same thread answers heartbeats.
const YIELD_AFTER: Duration = Duration::from_millis(1);

/// Why a client's request is refused.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{peer} uses session {session}, which another certificate opened")]
    OfAnother { peer: NodeName, session: SessionId },
    #[error("one request names several sessions")]
    Several,
    #[error("the user of session {session} may not use inode {inode} in this way")]
    NoRight { session: SessionId, inode: InodeId },
}

dfs_common::error_code!(Refusal {
    OfAnother => Unauthorized,
    Several => BadMessage,
    NoRight => AccessDenied,
});

/// Checks that a client asks in a session of its own, and that a user's request cannot disturb
/// others for nothing: it may make them return leases and holds before the namespace refuses it.
/// Everything else is checked together with the answer; see `dfs_namespace`.
pub(crate) async fn check(shared: &Arc<Shared>, peer: NodeName, request: &MetaRequest, time: Duration) -> Result<()> {
    let Some(session) = properties(request).session else {
        return Ok(());
    };
    if let MetaRequest::Changes(changes) = request
        && changes.iter().any(|change| change.request.session != session)
    {
        return Err(Refusal::Several.into());
    }
    let is_host = UserId::of(peer).is_none();
    match shared.state.owner_of(session)? {
        Some(owner) if owner != peer => return Err(Refusal::OfAnother { peer, session }.into()),
        // Hosts may read without a session, and end one that has ended.
        _ if is_host => return Ok(()),
        Some(_) => {}
        None => return Err(RequestError::Ended(session).into()),
    }
    let until = Instant::now() + time;
    shared.consensus.read_barrier().await?;
    match request {
        MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => {
            // A change that was made may come again, and would be refused now.
            if !shared.state.is_answered(session, change.sequence)? {
                unobstructed(shared, until, || shared.state.check_change(change)).await?;
            }
            Ok(())
        }
        MetaRequest::Changes(changes) => held_changes::check_of_user(shared, session, changes),
        MetaRequest::WriteLease(lease) => {
            check_count(lease.wanted.len())?;
            need(shared, session, &lease.wanted, |it| it.write, until).await
        }
        MetaRequest::CallBack(call) => {
            let may: fn(&Capability) -> bool = match call.kind {
                CallbackKind::DropPages { .. } => |it| it.write,
                CallbackKind::FinishCloses => |it| it.read || it.write,
                CallbackKind::Leaving => |_| false,
            };
            need(shared, session, &[call.inode], may, until).await
        }
        MetaRequest::Update(Once {
            what: Update::KeepBase(request),
            ..
        }) => {
            need(shared, session, &[request.source], |it| it.read, until).await?;
            need(shared, session, &[request.target], |it| it.write, until).await
        }
        // Otherwise anybody could reserve the room of every volume.
        MetaRequest::Update(Once {
            what: Update::Allow(AllowanceRequest { file: Some(file), .. }),
            ..
        }) => need(shared, session, &[*file], |it| it.write, until).await,
        MetaRequest::Running { inode, .. } | MetaRequest::Opens { inode, .. } => {
            need(shared, session, &[*inode], |it| it.read, until).await
        }
        // It may want to keep write leases that only the last leader knew.
        MetaRequest::Recalls(question) if !question.writing.is_empty() => {
            check_count(question.writing.len())?;
            if need(shared, session, &question.writing, |it| it.write, until)
                .await
                .is_err()
            {
                shared.forget_earlier_leases(session)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// # Errors
/// `AccessDenied` unless the user may use all these files like that.
async fn need(
    shared: &Arc<Shared>,
    session: SessionId,
    inodes: &[InodeId],
    may: fn(&Capability) -> bool,
    until: Instant,
) -> Result<()> {
    let mut resumed = Instant::now();
    for inode in inodes.iter().copied().collect::<BTreeSet<_>>() {
        if resumed.elapsed() >= YIELD_AFTER {
            tokio::task::yield_now().await;
            resumed = Instant::now();
        }
        let capability = unobstructed(shared, until, || shared.state.capability(session, inode)).await?;
        if !may(&capability) {
            return Err(Refusal::NoRight { session, inode }.into());
        }
    }
    Ok(())
}

/// Clears obstacles until there is an answer.
pub(crate) async fn unobstructed<T>(
    shared: &Arc<Shared>,
    until: Instant,
    ask: impl Fn() -> std::result::Result<Result<T>, Obstacle>,
) -> Result<T> {
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(obstacle) => shared.clear(obstacle, until).await?,
        }
    }
}

pub(crate) async fn capability(
    shared: &Arc<Shared>,
    asker: NodeName,
    (session, inode): (SessionId, InodeId),
    time: Duration,
) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    let until = Instant::now() + time;
    let capability = unobstructed(shared, until, || shared.state.capability(session, inode)).await?;
    // A user's own program need not report its opens, but it cannot read without this.
    volumes::note_open(
        shared,
        Open {
            session,
            asker,
            inode,
            uid: None,
        },
    )
    .await?;
    let mut all = match UserId::of(asker) {
        Some(user) => shared.state.base_capabilities(user, inode, &capability)?,
        None => Vec::new(),
    };
    if all.is_empty() {
        return Ok(MetaResponse::Capability(own(shared, capability)));
    }
    all.push(capability);
    Ok(MetaResponse::Capabilities(
        all.into_iter().map(|it| own(shared, it)).collect(),
    ))
}

/// In Byzantine mode each server tags a capability with its own key.
fn own(shared: &Shared, capability: Capability) -> Capability {
    let user = crate::service::audit::asker::asker().and_then(UserId::of);
    shared
        .byzantine
        .as_ref()
        .zip(user)
        .map_or(capability, |(byzantine, user)| {
            byzantine.own_key.tagged(user, capability)
        })
}

/// Only a user who has got a hold may write to files that the group does not know yet.
pub(crate) async fn reserved_capability(shared: &Shared, hold: Hold) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    let is_writer = shared.leases(|table, _| table.is_writer(hold))? && shared.state.is_held(hold)?;
    let capability = shared.state.reserved_capability(hold.session)?.filter(|_| is_writer);
    Ok(MetaResponse::Capability(own(
        shared,
        capability.ok_or(ErrorCode::HoldLost)?,
    )))
}

pub(crate) async fn list(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    shared
        .blocking(AppliedState::principals)
        .await
        .map(MetaResponse::Principals)
}

/// The sessions of a principal that is disabled or removed end before this returns.
pub(crate) async fn change(
    shared: &Arc<Shared>,
    by: Requester,
    change: PrincipalChange,
    time: Duration,
) -> Result<MetaResponse> {
    info!(peer = %by.name, ?change, "an administrator changes principals");
    let until = Instant::now() + time;
    let ends_sessions = match &change {
        PrincipalChange::Set(_, user, _) => user.disabled,
        change => matches!(change, PrincipalChange::Remove(..)),
    };
    let _restricting = match change {
        PrincipalChange::Add(..) => None,
        PrincipalChange::AddIfUidIsFree(..) => shared.check_indexes().map(|()| None)?,
        _ => Some(shared.restrict(SessionId::SYSTEM, Restriction::Everywhere).await?),
    };
    let secret = shared.secret(by.id)?;
    match shared
        .propose(by.once(CommandKind::ChangePrincipals { change, secret }), time)
        .await?
    {
        Outcome::UserAdded(added) => return added.map(MetaResponse::UserAdded),
        Outcome::Administered(done) => done?,
        other => return Err(unexpected(&other)),
    }
    if ends_sessions {
        end_sessions(shared, until).await?;
    }
    Ok(MetaResponse::Administered)
}

pub(crate) async fn import(
    shared: &Shared,
    by: Requester,
    users: Vec<ImportedUser>,
    time: Duration,
) -> Result<MetaResponse> {
    check_items("users", users.len(), IMPORTED_MAX)?;
    shared.check_indexes()?;
    if !shared.state.has_outcome(by.id)? {
        shared.check_room()?;
    }
    let secret = shared.secret(by.id)?;
    match shared
        .propose(by.once(CommandKind::ImportUsers { users, secret }), time)
        .await?
    {
        Outcome::Imported(outcome) => Ok(MetaResponse::Imported(outcome)),
        other => Err(unexpected(&other)),
    }
}

/// Ends the sessions that may do nothing any more, of disabled users and of tokens that have ended.
pub(crate) async fn end_sessions(shared: &Shared, until: Instant) -> Result<()> {
    let refused = shared.state.refused_sessions(shared.clock.command_time())?;
    if refused.is_empty() {
        return Ok(());
    }
    let left = until.saturating_duration_since(Instant::now());
    sessions::end_all(shared, refused, Mount::MayRun, left).await
}
