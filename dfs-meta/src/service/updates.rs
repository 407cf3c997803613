//! Dispatches the requests that take effect once. Each handler gets a [`Requester`], and proposes
//! its change through that. Whatever else it does must be harmless for a late copy.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaResponse, Once, Update};
use dfs_common::{NodeName, Result};
use dfs_namespace::command::{CommandKind, HealthCommand, KeyCommand};
use dfs_net::BoxFuture;
use tracing::info;

use super::access::{certificates, tokens, users};
use super::cluster::{chains, servers, upgrade};
use super::files::{clones, conflicts, sessions, snapshots, trash, volumes};
use super::requester::Requester;
use super::shared::Shared;

pub(super) fn answer(
    shared: &Arc<Shared>,
    peer: NodeName,
    Once { id, what }: Once<Update>,
    time: Duration,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let by = Requester { name: peer, id };
        let command = match what {
            Update::OpenSession { label, token } => {
                let grounds = match token {
                    Some(text) => {
                        let (id, token) = tokens::shown(shared, peer, &text).await?;
                        sessions::Grounds::Token(id, token)
                    }
                    None => sessions::Grounds::Certificate,
                };
                return sessions::open(shared, by, label, grounds, time).await;
            }
            Update::OpenGatewaySession { label, token } => {
                return sessions::open(shared, by, label, sessions::Grounds::Gateway(token), time).await;
            }
            Update::IssueGatewayToken(request) => return tokens::issue_for_gateways(shared, by, request, time).await,
            Update::SetRate(whose, rate) => CommandKind::SetRate(whose, rate),
            Update::Allow(request) => return volumes::allow(shared, by, request, time).await,
            Update::IssueToken { request, within } => return tokens::issue(shared, by, request, within, time).await,
            Update::RevokeToken(token) => return tokens::revoke(shared, by, token, time).await,
            Update::MoveServer { server, place } => {
                return servers::move_server(shared, by, (server, place), servers::IfRunning::Refuse, time).await;
            }
            Update::EvictSession(session) => return sessions::evict(shared, by, session, time).await,
            Update::SetVolume { directory, change } => {
                return volumes::set(shared, by, (directory, change), time).await;
            }
            Update::ChangePrincipals(change) => return users::change(shared, by, change, time).await,
            Update::ImportUsers(all) => return users::import(shared, by, all, time).await,
            Update::Revoke(name) => return certificates::revoke(shared, by, name, time).await,
            Update::Administer { node, action } => return chains::administer(shared, by, (node, action), time).await,
            Update::RecordKeyEvent { asker, event } => {
                let command = Requester { name: asker, id }.once(CommandKind::Keys(KeyCommand::Record(event)));
                return shared.administer(command, time).await;
            }
            Update::EmptyTrash(entries) => return trash::empty(shared, by, entries, time).await,
            Update::ResolveConflict {
                inode,
                conflict,
                how,
                by: person,
            } => conflicts::resolution((inode, conflict), how, person)?,
            Update::PauseResyncs(paused) => CommandKind::PauseResyncs(paused),
            Update::SetWriteFloor(level) => CommandKind::SetWriteFloor(level),
            Update::Mute { code, seconds } => {
                super::cluster::losses::check_known(shared, code)?;
                CommandKind::Health(HealthCommand::Mute { code, seconds })
            }
            Update::SetAudit(settings) => CommandKind::SetAudit(settings),
            // It comes every second from each feed, so it is not logged.
            Update::ChangeFeed(change) => {
                return shared.administer(by.once(CommandKind::ChangeFeed(change)), time).await;
            }
            Update::Finalize(wish) => return upgrade::finalize(shared, by, wish, time).await,
            Update::Removal(..) if shared.state.protocol()? < 37 => {
                return Err(dfs_common::ErrorCode::NotSupported.into());
            }
            Update::Removal(root, action) => CommandKind::Removal(root, shared.state.path_of(root)?, action),
            Update::Tier(change) => return super::files::tiering::change(shared, by, change, time).await,
            Update::Convert => CommandKind::Convert,
            Update::SetAuditDays(days) => CommandKind::SetAuditDays(days),
            Update::CreateSnapshots(new, unpaused) => return snapshots::create(shared, by, new, unpaused).await,
            Update::KeepBase(request) => return clones::keep_base(shared, by, request, time).await,
            Update::ChangeSnapshots(change) => CommandKind::ChangeSnapshots(change),
        };
        info!(%peer, ?command, "an administrator's command");
        shared.administer(by.once(command), time).await
    })
}
