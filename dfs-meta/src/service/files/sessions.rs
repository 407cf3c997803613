//! Opens and ends sessions.

use std::time::Duration;

use dfs_common::confined::ConfinedHost;
use dfs_common::wire::meta::{KeepAlive, MetaResponse, SESSION_LEASE_MS};
use dfs_common::wire::observe::MountReport;
use dfs_common::{InodeId, NodeName, Result, SessionId, UserId};
use dfs_common::{Token, TokenId};
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::time::Instant;
use tracing::info;

use crate::service::ask::Ask;
use crate::service::request_error::{RequestError, check_length};
use crate::service::requester::Requester;
use crate::service::shared::{Shared, unexpected};

/// Longest session label.
pub(crate) const LABEL_MAX_BYTES: usize = 1024;

/// What a session may do.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Grounds {
    /// All that its certificate allows.
    Certificate,
    /// What a token allows that belongs to its certificate.
    Token(TokenId, Token),
    /// What a token allows whose holder has called this gateway.
    Gateway(TokenId),
}

pub(crate) async fn open(
    shared: &Shared,
    by: Requester,
    label: String,
    grounds: Grounds,
    time: Duration,
) -> Result<MetaResponse> {
    let peer = by.name;
    check_length("a session label", label.len(), LABEL_MAX_BYTES)?;
    // Administrators' terminals show it.
    let label = label.replace(char::is_control, "?");
    // Its own first copy may have reached the limit.
    if !shared.state.has_outcome(by.id)? {
        shared.ask(|reply| Ask::MayOpen(peer, reply)).await??;
    }
    info!(%peer, label, "a session opens");
    shared.begin_events(time).await?;
    let token = match grounds {
        Grounds::Token(id, token) => Some((id, token)),
        _ => None,
    };
    let root = match ConfinedHost::of(peer) {
        // Without the volume, the command is refused.
        Some(host) => shared.state.volume(host.volume())?.map(|volume| volume.root),
        None => token.as_ref().map(|(_, token)| token.inode),
    };
    // With a token, a mapped host acts as the one user who gave it.
    let host = match UserId::of(peer).filter(|_| token.is_none()) {
        Some(user) => shared.state.mapped_host(user)?.map(Box::new),
        None => None,
    };
    let command = match (UserId::of(peer), grounds) {
        (_, Grounds::Gateway(token)) => CommandKind::OpenGatewaySession { label, token },
        (Some(user), _) if ConfinedHost::of(user).is_some() => {
            shared.check_indexes()?;
            let secret = shared.secret(by.id)?;
            CommandKind::OpenConfinedSession { label, user, secret }
        }
        (Some(user), _) => {
            let token = token.map(|(id, _)| id);
            CommandKind::OpenUserSession { label, user, token }
        }
        (None, _) => CommandKind::OpenSession { label },
    };
    match shared.propose(by.once(command), time).await? {
        Outcome::SessionOpened(session) if !shared.state.has_session(session)? => {
            Err(RequestError::Ended(session).into())
        }
        Outcome::SessionOpened(session) => {
            shared.ask(|reply| Ask::SessionOpened(peer, session, reply)).await?;
            Ok(MetaResponse::SessionOpened {
                session,
                lease_ms: SESSION_LEASE_MS as u32,
                time: shared.clock.command_time(),
                root: root.unwrap_or(InodeId::ROOT),
                host,
                notices: shared.notices()?,
            })
        }
        Outcome::Administered(Err(refused)) => Err(refused),
        other => Err(unexpected(&other)),
    }
}

/// Whether the mount of a session that is ended may still write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mount {
    /// It has asked for the end.
    Gone,
    /// Its leases end only when every storage node refuses it.
    MayRun,
}

/// A mount ends its own session.
pub(crate) async fn close(shared: &Shared, session: SessionId, time: Duration) -> Result<MetaResponse> {
    end(shared, session, Mount::Gone, time).await?;
    Ok(MetaResponse::SessionClosed)
}

/// An administrator ends the session of a mount.
pub(crate) async fn evict(shared: &Shared, by: Requester, session: SessionId, time: Duration) -> Result<MetaResponse> {
    info!(peer = %by.name, %session, "an administrator ends a session");
    let (until, sessions) = (Instant::now() + time, vec![session]);
    shared
        .propose(by.once(CommandKind::EndSessions { sessions }), time)
        .await?;
    forget(shared, vec![session], Mount::MayRun, until).await?;
    Ok(MetaResponse::Administered)
}

pub(crate) async fn keep_alive(shared: &Shared, peer: NodeName, message: KeepAlive) -> Result<MetaResponse> {
    let answer = shared.ask(|reply| Ask::KeepAlive(peer, message, reply)).await??;
    Ok(MetaResponse::KeepAlive(answer))
}

pub(crate) fn report(
    shared: &Shared,
    (peer, session): (NodeName, SessionId),
    report: MountReport,
) -> Result<MetaResponse> {
    if shared.state.owner_of(session)? != Some(peer) {
        return Err(RequestError::Ended(session).into());
    }
    let mut reports = shared.reports.lock();
    reports.count((shared.me, shared.now_s()), session, &report);
    reports.note(Instant::now(), (peer, session), report)?;
    Ok(MetaResponse::Administered)
}

pub(crate) async fn end(shared: &Shared, session: SessionId, mount: Mount, time: Duration) -> Result<()> {
    end_all(shared, vec![session], mount, time).await
}

/// Ends several with one command. A storage node that knows of the last one knows of all.
pub(crate) async fn end_all(shared: &Shared, sessions: Vec<SessionId>, mount: Mount, time: Duration) -> Result<()> {
    let until = Instant::now() + time;
    let command = CommandKind::EndSessions {
        sessions: sessions.clone(),
    };
    shared.propose(command, time).await?;
    forget(shared, sessions, mount, until).await
}

/// The request that ends a session may time out or be dropped before it has cleaned up. In
/// Byzantine mode it may not reach this server at all.
pub(crate) async fn forget_ended(shared: &Shared, until: Instant) -> Result<()> {
    let (_, list) = shared.state.live_sessions()?;
    let ended: Vec<_> = shared.leases(|table, _| table.known_sessions().filter(|&it| !list.admits(it)).collect())?;
    if ended.is_empty() {
        return Ok(());
    }
    forget(shared, ended, Mount::MayRun, until).await
}

/// Drops what the leader keeps for sessions that have ended.
async fn forget(shared: &Shared, sessions: Vec<SessionId>, mount: Mount, until: Instant) -> Result<()> {
    if mount == Mount::MayRun
        && let Some(&session) = sessions.last()
        && let Err(error) = shared.fence_off(session, until).await
    {
        return Err(error.context(format_args!(
            "session {session} has ended, but others may have to wait some seconds for its files"
        )));
    }
    shared.end_leases(&sessions);
    shared.ask(|reply| Ask::SessionsEnded(sessions, reply)).await
}
