//! The leader's part in a rolling upgrade: turns for restarts, and finalizing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::upgrade::{Finalize, Silent, UpgradeRequest, UpgradeStatus};
use dfs_common::{NodeName, Result, Role};
use dfs_namespace::command::CommandKind;
use dfs_net::BoxFuture;
use tokio::time::Instant;
use tracing::info;

use super::speakers::Caller;
use super::status;
use crate::service::requester::Requester;
use crate::service::shared::Shared;

/// By then, a server that was allowed to restart shows as down or has come back.
const TURN: Duration = Duration::from_secs(10);

/// In Byzantine mode, three servers must have started.
const FOUNDING_ATTEMPTS: u32 = 20;
const FOUNDING_DEADLINE: Duration = Duration::from_secs(3);
const FOUNDING_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} cannot restart now: {1}")]
    Needed(NodeName, String),
    #[error("{0} still speaks protocol {1}; upgrade it first, and see: dfs upgrade status")]
    Earlier(String, u32),
    #[error("{0} does not answer, so its program is unknown; wait for it, or add --force")]
    Silent(String),
}

dfs_common::error_code!(Refusal => Busy);

pub(crate) fn answer(
    shared: &Arc<Shared>,
    peer: NodeName,
    request: UpgradeRequest,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        match request {
            UpgradeRequest::Announce { session, program } => shared.speakers.lock().announce(session, program),
            UpgradeRequest::Turn => take_turn(shared, peer).await?,
            UpgradeRequest::Protocol => {
                let (protocol, sessions) = (shared.state.protocol()?, BTreeMap::new());
                return Ok(MetaResponse::Upgrade(UpgradeStatus { protocol, sessions }));
            }
            UpgradeRequest::Status => {
                let (protocol, sessions) = (shared.state.protocol()?, shared.state.sessions()?.into_iter());
                let (now, speakers) = (Instant::now(), shared.speakers.lock());
                let heard = |session| Some((session, speakers.get(now, Caller::Session(session))?.clone()));
                let sessions = sessions.filter_map(|info| heard(info.session)).collect();
                return Ok(MetaResponse::Upgrade(UpgradeStatus { protocol, sessions }));
            }
        }
        Ok(MetaResponse::Administered)
    })
}

async fn take_turn(shared: &Arc<Shared>, server: NodeName) -> Result<()> {
    let status = status::of_cluster(shared).await?;
    if let Some(why) = dfs_health::needed_for(&status, server) {
        return Err(Refusal::Needed(server, why).into());
    }
    // A machine restarts its servers one after the other, so it need not wait for itself.
    let machine = |name| status.routing.locations.get(&name).map(|at| &at.machine);
    let is_near = |other| other == server || (server.role == Role::Storage && machine(other) == machine(server));
    let mut turns = shared.turns.lock();
    if let Some(&(other, since)) = turns.get(&server.role)
        && since.elapsed() < TURN
        && !is_near(other)
    {
        return Err(Refusal::Needed(server, format!("{other} is restarting")).into());
    }
    turns.insert(server.role, (server, Instant::now()));
    info!(%server, "a server may restart for an upgrade");
    Ok(())
}

pub(crate) async fn finalize(shared: &Shared, by: Requester, wish: Finalize, time: Duration) -> Result<MetaResponse> {
    if wish.protocol > shared.state.protocol()? {
        check(shared, wish)?;
    }
    let protocol = wish.protocol;
    shared.administer(by.once(CommandKind::Finalize(protocol)), time).await
}

/// A new cluster has no earlier release to go back to.
pub(crate) async fn finalize_if_new(shared: Arc<Shared>) {
    let mut leadership = shared.consensus.leadership();
    if leadership.wait_for(|now| now.is_self).await.is_err() || !shared.state.is_unused() {
        return;
    }
    let (protocol, silent) = (PROTOCOL_VERSION, Silent::Ignored);
    let is_due = || shared.state.protocol().is_ok_and(|present| present < protocol);
    for _ in 0..FOUNDING_ATTEMPTS {
        if !is_due() || check(&shared, Finalize { protocol, silent }).is_err() {
            return;
        }
        if shared
            .propose(CommandKind::BeginWith(protocol), FOUNDING_DEADLINE)
            .await
            .is_err()
        {
            tokio::time::sleep(FOUNDING_PAUSE).await;
        }
    }
}

fn check(shared: &Shared, wish: Finalize) -> Result<()> {
    for (name, protocol) in protocols(shared)? {
        match protocol {
            Some(protocol) if protocol < wish.protocol => return Err(Refusal::Earlier(name, protocol).into()),
            None if wish.silent == Silent::Awaited => return Err(Refusal::Silent(name).into()),
            _ => {}
        }
    }
    Ok(())
}

/// Every server and session, with the newest protocol that it shares with this server.
fn protocols(shared: &Shared) -> Result<BTreeMap<String, Option<u32>>> {
    let routing = Arc::clone(&shared.routing.borrow());
    let (keys, sessions) = (shared.key_addresses()?, shared.state.sessions()?);
    let keys = keys.keys().map(|id| NodeName::new(Role::Keys, id.0));
    let servers = routing.nodes.keys().map(|&node| node.into()).chain(keys);
    let servers = servers.map(|name: NodeName| (name.to_string(), Caller::Server(name)));
    let sessions = sessions.into_iter().map(|it| {
        let name = format!("session {} ({})", it.session, it.label);
        (name, Caller::Session(it.session))
    });
    let (now, speakers) = (Instant::now(), shared.speakers.lock());
    let callers = servers.chain(sessions);
    let callers = callers.map(|(name, caller)| (name, speakers.get(now, caller).map(|it| it.protocol)));
    let (mut all, engine): (BTreeMap<_, _>, _) = (callers.collect(), shared.consensus.status());
    for (&id, &address) in &routing.meta {
        let answers = status::is_in_touch(shared, &engine, id);
        let protocol = if id == shared.me {
            Some(PROTOCOL_VERSION)
        } else {
            shared.storage.protocol_of(id.into(), address).filter(|_| answers)
        };
        all.insert(NodeName::from(id).to_string(), protocol);
    }
    Ok(all)
}
