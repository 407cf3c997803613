//! Requests of key servers. They know neither users nor files, so the metadata group decides who
//! may have the keys of a volume, and replaces wrapped keys for them (docs/internals/access.md).

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{
    Announcement, CheckIn, FILE_KEYS_MAX, KeyClaim, KeyEvent, KeyServerAnswer, KeyServerRequest, VOLUMES_TOGETHER,
};
use dfs_common::wire::listing::{PrincipalSet, Query};
use dfs_common::wire::members::Validity;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, MetaId, MetaPlace, NodeName, PrincipalName, Result, SessionId, UserId, VolumeId};
use dfs_namespace::command::{CommandKind, KeyCommand};
use dfs_namespace::is_denial;
use dfs_net::BoxFuture;

use super::tokens;
use crate::service::ask::Ask;
use crate::service::cluster::machines;
use crate::service::files::namespace;
use crate::service::request_error::{RequestError, check_items};
use crate::service::shared::Shared;

/// A mount hears of new keys with one keep-alive, and confirms them with the next.
const USERS_PATIENCE_MS: u64 = 5_000;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{asker} uses session {session}, which another certificate opened")]
    OfAnother { asker: NodeName, session: SessionId },
    #[error("there is no volume {0}")]
    NoVolume(VolumeId),
    #[error("inode {0} is not in volume {1}")]
    Elsewhere(InodeId, VolumeId),
    #[error("the keys of volume {1} are refused, because the user may neither read nor write inode {0}")]
    NoRight(InodeId, VolumeId),
    #[error("{0}")]
    ByKeyServer(String),
    #[error("more than {FILE_KEYS_MAX} keys are to be replaced at once")]
    TooMany,
}

dfs_common::error_code!(Refusal {
    OfAnother | ByKeyServer => Unauthorized,
    NoVolume => NotFound,
    Elsewhere => KeyMisbound,
    NoRight => AccessDenied,
    TooMany => BadMessage,
});

pub(crate) fn answer(
    shared: &Arc<Shared>,
    server: NodeName,
    request: KeyServerRequest,
    time: Duration,
) -> BoxFuture<'_, Result<KeyServerAnswer>> {
    Box::pin(async move {
        let range_of = match &request {
            KeyServerRequest::Permit { claim, .. } => Some(claim.volume),
            KeyServerRequest::SetFloor { volume, .. } | KeyServerRequest::Issued { volume, .. } => Some(*volume),
            _ => None,
        };
        let done = |()| KeyServerAnswer::Done;
        let command = match request {
            KeyServerRequest::Report(report) => return check_in(shared, server, *report, time).await,
            KeyServerRequest::Census => return machines::census(shared).await.map(KeyServerAnswer::Census),
            KeyServerRequest::MetaKey(to) => return machines::seal_key(shared, to).map(KeyServerAnswer::MetaKey),
            KeyServerRequest::Succeed { server: name, place } => {
                return machines::succeed(shared, server, (name, place), time).await.map(done);
            }
            KeyServerRequest::Retire(nodes) => return machines::retire(shared, server, nodes, time).await.map(done),
            KeyServerRequest::Revoke(name, it) => return machines::revoke(shared, server, (name, it), time).await,
            KeyServerRequest::Ranges => return ranges(shared, VolumeId(0), VOLUMES_TOGETHER).await,
            KeyServerRequest::RangesFrom { first, limit } => return ranges(shared, first, limit as usize).await,
            KeyServerRequest::EndedVolumes => return ended(shared).await,
            KeyServerRequest::ForgetVolumes(volumes) => forget(shared, volumes)?,
            KeyServerRequest::Person(name) => return person(shared, name).await,
            KeyServerRequest::Fill(fill) => {
                shared.key_reports.lock().note_fill(fill);
                return Ok(KeyServerAnswer::Done);
            }
            KeyServerRequest::Issue(name) => {
                shared.consensus.read_barrier().await?;
                return shared.state.issue_of(name).map(KeyServerAnswer::Issue);
            }
            KeyServerRequest::RefusedGuest(detail) => {
                shared.denials.guest(server, &Refusal::ByKeyServer(detail).into());
                return Ok(KeyServerAnswer::Done);
            }
            KeyServerRequest::Refused { asker, detail } => {
                shared.denials.keys(asker, None, &Refusal::ByKeyServer(detail).into());
                return Ok(KeyServerAnswer::Done);
            }
            KeyServerRequest::Claims { asker, token } => {
                return tokens::claims_for(shared, asker, token)
                    .await
                    .map(KeyServerAnswer::Claims);
            }
            KeyServerRequest::Behind(announcement) => return behind(shared, announcement).await,
            KeyServerRequest::KeyOf(inode) => {
                shared.consensus.read_barrier().await?;
                return Ok(KeyServerAnswer::KeyOf(shared.state.key_of(inode)?));
            }
            KeyServerRequest::Scan {
                volume,
                versions,
                inodes,
            } => {
                shared.consensus.read_barrier().await?;
                let (files, next) = shared
                    .blocking(move |state| state.wrapped_by(volume, &versions, inodes))
                    .await?;
                return Ok(KeyServerAnswer::Files { files, next });
            }
            KeyServerRequest::Announce => {
                shared.administer(CommandKind::Keys(KeyCommand::Announce), time).await?;
                return Ok(KeyServerAnswer::Announced(shared.state.key_announcement()?));
            }
            KeyServerRequest::Permit { asker, claim } => {
                permit(shared, asker, claim, time).await.inspect_err(|error| {
                    if is_denial(error.code) || error.code == ErrorCode::KeyMisbound {
                        shared.denials.keys(asker, Some(claim.inode), error);
                    }
                })?;
                record(asker, KeyEvent::Fetch(claim.volume))
            }
            KeyServerRequest::Issued { volume, version } => CommandKind::Keys(KeyCommand::Issued { volume, version }),
            KeyServerRequest::SetFloor { volume, floor } => CommandKind::Keys(KeyCommand::SetFloor { volume, floor }),
            KeyServerRequest::Replace(all) if all.len() > FILE_KEYS_MAX => return Err(Refusal::TooMany.into()),
            KeyServerRequest::Replace(all) => CommandKind::Keys(KeyCommand::Replace(all)),
        };
        shared.administer(command, time).await?;
        range_of.map_or(Ok(KeyServerAnswer::Done), |volume| {
            Ok(KeyServerAnswer::Range(shared.state.kek_range(volume)?))
        })
    })
}

async fn ranges(shared: &Shared, first: VolumeId, limit: usize) -> Result<KeyServerAnswer> {
    shared.consensus.read_barrier().await?;
    let ranges = shared.blocking(move |state| state.kek_ranges(first, limit)).await?;
    Ok(KeyServerAnswer::Ranges(ranges))
}

async fn ended(shared: &Shared) -> Result<KeyServerAnswer> {
    shared.consensus.read_barrier().await?;
    shared.check_indexes()?;
    Ok(KeyServerAnswer::EndedVolumes(shared.state.ended_volumes()?))
}

fn forget(shared: &Shared, volumes: Vec<VolumeId>) -> Result<CommandKind> {
    shared.check_indexes()?;
    check_items("volumes", volumes.len(), VOLUMES_TOGETHER)?;
    Ok(CommandKind::Keys(KeyCommand::Forget(volumes)))
}

async fn person(shared: &Shared, name: PrincipalName) -> Result<KeyServerAnswer> {
    shared.consensus.read_barrier().await?;
    let mut found = shared
        .state
        .principal_page(&Query::of(PrincipalSet::Named(name)))?
        .entries;
    let person = found.pop().filter(|it| PrincipalSet::People.contains(it));
    Ok(KeyServerAnswer::Person(person.map(|it| it.id)))
}

async fn check_in(shared: &Shared, server: NodeName, mut said: CheckIn, time: Duration) -> Result<KeyServerAnswer> {
    let now = (shared.consensus.leadership().borrow().term, shared.clock.now());
    let clock_ahead_ns = said.clock.nanos.saturating_sub(shared.clock.command_time().nanos);
    // A volume that was removed does not miss its keys.
    if let Some(lost) = &mut said.report.lost {
        let exists = |id: VolumeId| id == VolumeId::DEFAULT || !matches!(shared.state.volume(id), Ok(None));
        lost.retain(|&id, files| *files != Some(0) || exists(id));
    }
    shared
        .key_reports
        .lock()
        .note(now, server, said.clone(), clock_ahead_ns);
    shared.consensus.read_barrier().await?;
    let mut news = Vec::new();
    if shared.state.token_key()? != Some(said.token_key) {
        news.push(CommandKind::Keys(KeyCommand::SetTokenKey(said.token_key)));
    }
    // A restore needs no running cluster, so its servers announce themselves.
    if let Some(&address) = said.configured.get(&server)
        && said.issue > shared.state.revoked()?.get(&server).copied().unwrap_or_default()
    {
        let place = MetaPlace {
            address,
            issue: said.issue,
        };
        let command = Box::new(CommandKind::MoveKeys {
            server: MetaId(server.number),
            place,
        });
        news.push(CommandKind::By { asker: server, command });
    }
    if let Some(committed) = said.committed
        && committed != shared.state.key_log()?
    {
        news.push(CommandKind::Keys(KeyCommand::Committed(committed)));
    }
    for command in news {
        shared.administer(command, time).await?;
    }
    let (time, mut revoked) = (shared.clock.command_time(), shared.state.revoked()?);
    let routing = Arc::clone(&shared.routing.borrow());
    revoked.extend(routing.moved_issues());
    let meta = routing.meta.clone();
    Ok(KeyServerAnswer::Validity(Validity {
        time,
        revoked,
        meta,
        key_servers: shared.state.moved_key_servers()?,
        committed: shared.state.key_log()?,
        names: shared.routing.borrow().host_names().collect(),
    }))
}

fn record(asker: NodeName, event: KeyEvent) -> CommandKind {
    let command = Box::new(CommandKind::Keys(KeyCommand::Record(event)));
    CommandKind::By { asker, command }
}

/// A host may have the keys of every volume. A user must name something in the volume that the user
/// may read or write.
async fn permit(shared: &Arc<Shared>, asker: NodeName, claim: KeyClaim, time: Duration) -> Result<()> {
    let KeyClaim { session, volume, inode } = claim;
    shared.consensus.read_barrier().await?;
    match shared.state.owner_of(session)? {
        None => return Err(RequestError::Ended(session).into()),
        Some(owner) if owner != asker => return Err(Refusal::OfAnother { asker, session }.into()),
        Some(_) if !shared.state.has_had_volume(volume) => return Err(Refusal::NoVolume(volume).into()),
        Some(_) if UserId::of(asker).is_none() => return Ok(()),
        Some(_) => {}
    }
    let reads = vec![NamespaceRead::GetAttributes { inode }];
    let read = crate::service::audit::asker::answering(asker, namespace::read(shared, session, reads, time)).await?;
    let MetaResponse::Read(mut answers) = read else {
        return Err(ErrorCode::Internal.into());
    };
    match answers.pop().transpose()? {
        Some(NamespaceAnswer::Attributes(found)) if found.volume != volume => {
            Err(Refusal::Elsewhere(inode, volume).into())
        }
        Some(NamespaceAnswer::Attributes(found)) if found.rights.is_some_and(|may| may.read || may.write) => Ok(()),
        // Its owner may have it open, whatever its mode is.
        Some(NamespaceAnswer::Attributes(found)) if found.file.as_ref().is_some_and(|it| !it.key.bytes.is_empty()) => {
            Ok(())
        }
        _ => Err(Refusal::NoRight(inode, volume).into()),
    }
}

/// Mounts create files in held directories before the group knows, so a refusal would come too
/// late. Users must not hold up a rotation, so theirs get only the time that a sound one needs.
async fn behind(shared: &Shared, announcement: Announcement) -> Result<KeyServerAnswer> {
    shared.consensus.read_barrier().await?;
    let heard = shared.ask(Ask::Sessions).await?;
    let waits_for_users = {
        let (now_ms, mut last) = (shared.now_ms(), shared.key_announced.lock());
        if last.0 < announcement.revision {
            *last = (announcement.revision, now_ms);
        }
        now_ms < last.1 + USERS_PATIENCE_MS
    };
    for info in shared.state.sessions()? {
        let revision = heard.get(&info.session).map(|heard| heard.keys);
        if info.session < announcement.later
            && revision < Some(announcement.revision)
            && (waits_for_users || shared.state.owner_of(info.session)?.and_then(UserId::of).is_none())
        {
            return Ok(KeyServerAnswer::Behind(Some((info.session, info.label))));
        }
    }
    Ok(KeyServerAnswer::Behind(None))
}
