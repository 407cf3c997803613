//! The answer to `dfs status`, from what the leader knows.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::feed::{FeedName, FeedStatus};
use dfs_common::wire::meta::{
    ClusterStatus, KEEPERS_MAX, Keeper, MetaResponse, MetaStatus, OLD_ADDRESSES_MAX, OldAddress, PANICKED_MAX,
    Panicked, SessionStatus, ShortTrail, WRONG_CLOCKS_MAX, WrongClock,
};
use dfs_common::wire::snapshots::Overdue;
use dfs_common::{HealthCode, InodeId, MetaId, NodeName, Problem, Result, Role, RoutingTable, SessionId};
use dfs_net::BoxFuture;

use crate::service::access::key_reports::KeyStatus;
use crate::service::ask::Ask;
use crate::service::leader::{Configurations, SoftStatus};
use crate::service::shared::{Shared, not_leader};
use dfs_consensus::SelfReport;
use dfs_consensus::clocks::is_near;

/// A metadata server counts as alive if it answered within this time.
const ALIVE_WITHIN_MS: u64 = 2_000;

/// Every session, from the replicated state and from what this leader heard.
pub(crate) fn sessions(shared: &Shared) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        let heard = shared.ask(Ask::Sessions).await?;
        let mut sessions = Vec::new();
        for info in shared.state.sessions()? {
            let Some(heard) = heard.get(&info.session) else {
                continue;
            };
            sessions.push(SessionStatus {
                session: info.session,
                label: info.label,
                client: heard.client,
                opened_at: info.opened_at,
                silent_ms: heard.silent_ms,
                open_files: heard.open_files,
                locked_files: info.locked_files.into(),
                cached_inodes: shared.cached_by(info.session)?,
            });
        }
        Ok(MetaResponse::Sessions(sessions))
    })
}

/// Wrong clocks: those of metadata and key servers first, then those of clients.
fn wrong_clocks(shared: &Shared, keys: &KeyStatus, of_sessions: &BTreeMap<SessionId, i64>) -> Result<Vec<WrongClock>> {
    const MS: i64 = 1_000_000;
    let servers = shared
        .clock
        .wrong(shared.me)
        .into_iter()
        .map(|(id, ns)| (NodeName::from(id), ns));
    let key_servers = keys.recent.iter().map(|(name, last)| (*name, last.clock_ahead_ns));
    let mut wrong: Vec<_> = servers
        .chain(key_servers.filter(|&(_, ns)| !is_near(ns, 0)))
        .map(|(name, ahead_ns)| WrongClock {
            whose: name.to_string(),
            ahead_ms: ahead_ns / MS,
        })
        .collect();
    for (whose, ahead_ns) in labelled(shared, of_sessions)? {
        let ahead_ms = ahead_ns / MS;
        wrong.push(WrongClock { whose, ahead_ms });
    }
    wrong.truncate(WRONG_CLOCKS_MAX);
    Ok(wrong)
}

/// Metadata servers, storage nodes and clients whose configuration names an address that a metadata
/// server has left.
fn old_addresses(
    shared: &Shared,
    configured: &Configurations,
    self_reports: &BTreeMap<MetaId, SelfReport>,
    routing: &RoutingTable,
) -> Result<Vec<OldAddress>> {
    let servers = self_reports.iter().map(|(&id, report)| {
        (
            NodeName::from(id).to_string(),
            stale(&report.service.configured, routing),
        )
    });
    let nodes = configured
        .nodes
        .iter()
        .map(|(&id, configured)| (NodeName::from(id).to_string(), stale(configured, routing)));
    let mut found: Vec<_> = servers.chain(nodes).filter(|(_, stale)| !stale.is_empty()).collect();
    let old: BTreeMap<_, _> = configured
        .sessions
        .iter()
        .map(|(&session, configured)| (session, stale(configured, routing)))
        .filter(|(_, stale)| !stale.is_empty())
        .collect();
    for (whose, stale) in labelled(shared, &old)? {
        found.push((whose, stale.clone()));
    }
    let each = found.into_iter().flat_map(|(whose, stale)| {
        stale.into_iter().map(move |server| OldAddress {
            whose: whose.clone(),
            server,
            role: Role::Meta,
        })
    });
    Ok(each.take(OLD_ADDRESSES_MAX).collect())
}

/// The same for the configurations of key servers, which name both groups.
fn old_addresses_of_key_servers(shared: &Shared, keys: &KeyStatus, routing: &RoutingTable) -> Result<Vec<OldAddress>> {
    let moved = shared.state.moved_key_servers()?;
    let mut found = Vec::new();
    for (whose, last) in keys.recent.iter().filter(|(_, last)| !last.check_in.follows_moves) {
        for (name, address) in &last.check_in.configured {
            let (server, role) = (MetaId(name.number), name.role);
            let present = match role {
                Role::Keys => moved.get(&server),
                _ => routing.moved.get(&server).map(|place| &place.address),
            };
            if present.is_some_and(|present| present != address) {
                found.push(OldAddress {
                    whose: whose.to_string(),
                    server,
                    role,
                });
            }
        }
    }
    Ok(found)
}

/// Metadata servers whose address in this configuration is out of date. Only servers that were
/// moved count: for the others, a configuration may name another address on purpose, in another
/// network.
fn stale(configured: &BTreeMap<MetaId, SocketAddr>, routing: &RoutingTable) -> Vec<MetaId> {
    let moved = routing.moved.iter();
    moved
        .filter(|(id, place)| configured.get(id).is_some_and(|&at| at != place.address))
        .map(|(&id, _)| id)
        .collect()
}

/// Servers and mounts that recently hit bugs in dfs.
fn panicked(
    shared: &Shared,
    (soft, keys): (&SoftStatus, &KeyStatus),
    self_reports: &BTreeMap<MetaId, SelfReport>,
) -> Result<Vec<Panicked>> {
    let servers = self_reports
        .iter()
        .map(|(&id, report)| (NodeName::from(id), report.panics.clone()));
    let nodes = soft.panicked_nodes.iter();
    let nodes = nodes.map(|(id, panics)| (NodeName::from(*id), Some(panics.clone())));
    let key_servers = keys
        .recent
        .iter()
        .map(|(name, last)| (*name, last.check_in.report.panics.clone()));
    let mut found: Vec<_> = servers
        .chain(key_servers)
        .chain(nodes)
        .filter_map(|(name, panics)| {
            Some(Panicked {
                whose: name.to_string(),
                panics: panics?,
            })
        })
        .collect();
    for (label, panics) in labelled(shared, &soft.panicked_sessions)? {
        let (whose, panics) = (format!("mount {label}"), panics.clone());
        found.push(Panicked { whose, panics });
    }
    found.truncate(PANICKED_MAX);
    Ok(found)
}

fn keepers(shared: &Shared, sessions: &BTreeMap<SessionId, InodeId>) -> Result<Vec<Keeper>> {
    let keepers = labelled(shared, sessions)?.into_iter().take(KEEPERS_MAX);
    Ok(keepers.map(|(whose, &inode)| Keeper { whose, inode }).collect())
}

/// Whether `id` is this server, or has answered it lately.
pub(super) fn is_in_touch(shared: &Shared, engine: &dfs_consensus::ConsensusStatus, id: MetaId) -> bool {
    id == shared.me || engine.answered_ms_ago.get(&id).is_some_and(|&ms| ms < ALIVE_WITHIN_MS)
}

/// A server that catches up is the one fault that the group tolerates: it cannot help to replace a
/// leader.
fn is_alive(shared: &Shared, engine: &dfs_consensus::ConsensusStatus, id: MetaId) -> bool {
    let takes_part = engine.self_reports.get(&id).map(|report| !report.joining);
    is_in_touch(shared, engine, id) && takes_part.unwrap_or(shared.byzantine.is_none())
}

/// The values of the sessions that still exist, each with the label of its session.
fn labelled<'a, T>(shared: &Shared, values: &'a BTreeMap<SessionId, T>) -> Result<Vec<(String, &'a T)>> {
    if values.is_empty() {
        return Ok(Vec::new());
    }
    let sessions = shared.state.sessions()?.into_iter();
    let found = sessions.filter_map(|info| Some((info.label, values.get(&info.session)?)));
    Ok(found.collect())
}

/// A leader that has lost its majority keeps its title, and can record no failure any more.
pub(crate) fn has_majority(shared: &Shared) -> bool {
    if shared.byzantine.is_none() {
        return shared
            .consensus
            .confirmed_within(Duration::from_millis(ALIVE_WITHIN_MS));
    }
    let answers = shared.consensus.status().answered_ms_ago;
    let others = answers
        .iter()
        .filter(|&(&id, &ms)| id != shared.me && ms < ALIVE_WITHIN_MS);
    others.count() + 1 >= dfs_common::wire::byzantine::QUORUM
}

/// A storage node's credentials serve to ask for health, but not to learn the names of files.
fn hide_paths(status: &mut ClusterStatus) {
    for problem in status
        .unconfirmed
        .iter_mut()
        .filter(|it| it.code == HealthCode::ChangesLost)
    {
        problem.detail = format!("{} has lost a change that it had acknowledged", problem.subject);
    }
    for overdue in &mut status.overdue {
        if let Overdue::Backup { key, .. } = overdue {
            (key.path, key.url) = ("a directory".to_owned(), "its repository".to_owned());
        }
    }
}

pub(crate) fn answer(shared: &Arc<Shared>, asker: NodeName) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        if !has_majority(shared) {
            return Err(not_leader());
        }
        let mut status = of_cluster(shared).await?;
        if asker.role == Role::Storage {
            hide_paths(&mut status);
        }
        Ok(MetaResponse::Status(Box::new(status)))
    })
}

fn metadata_servers(
    shared: &Shared,
    engine: &dfs_consensus::ConsensusStatus,
    routing: &RoutingTable,
) -> BTreeMap<MetaId, MetaStatus> {
    routing
        .meta
        .iter()
        .map(|(&id, &address)| {
            let status = MetaStatus {
                address,
                matched_log_index: engine.matched.get(&id).copied().flatten(),
                room: engine.self_reports.get(&id).map(|report| report.room),
                alive: id == shared.me || is_alive(shared, engine, id),
            };
            (id, status)
        })
        .collect()
}

pub(crate) async fn of_cluster(shared: &Arc<Shared>) -> Result<ClusterStatus> {
    let soft = shared.ask(Ask::Status).await?;
    let counts = shared.state.counts();
    let engine = shared.consensus.status();
    let routing = Arc::clone(&shared.routing.borrow());
    let meta = metadata_servers(shared, &engine, &routing);
    // Ignore the last report of a server that no longer answers.
    let mut self_reports = engine.self_reports;
    self_reports.retain(|id, _| meta.get(id).is_some_and(|status| status.alive));
    let servers = self_reports.iter().filter(|(_, report)| report.port_taken);
    let servers = servers.filter_map(|(&id, _)| Some((NodeName::from(id), *routing.meta.get(&id)?)));
    let nodes = soft.ports_taken.iter();
    let nodes = nodes.filter_map(|&id| Some((NodeName::from(id), routing.address(id)?)));
    let keys = shared
        .key_reports
        .lock()
        .status(engine.leadership.term, shared.clock.now());
    let key_servers = keys.recent.iter().map(|(name, last)| (*name, &last.check_in.report));
    let key_servers = key_servers.filter_map(|(name, report)| report.port_taken.then_some((name, report.address)));
    let ports_taken = servers.chain(key_servers).chain(nodes).collect();
    let panicked = panicked(shared, (&soft, &keys), &self_reports)?;
    let mut old_addresses = old_addresses(shared, &soft.configured, &self_reports, &routing)?;
    old_addresses.extend(old_addresses_of_key_servers(shared, &keys, &routing)?);
    old_addresses.truncate(OLD_ADDRESSES_MAX);
    let unheard = meta.iter().filter(|(_, it)| it.alive && it.room.is_none());
    let unheard = unheard.map(|(&id, _)| NodeName::from(id));
    let unheard = unheard
        .chain(soft.unheard.iter().map(|&id| id.into()))
        .chain(keys.unheard.iter().copied())
        .collect();
    let recorded = shared.state.health()?;
    let mut status = ClusterStatus {
        clocks: wrong_clocks(shared, &keys, &soft.wrong_clocks)?,
        key_servers: keys.reports,
        lacks_key_service: keys.lacks_service,
        key_addresses: shared.key_addresses()?,
        unheard,
        locked_out: BTreeMap::new(),
        unconfirmed: Vec::new(),
        short_trail: short_trail(shared)?,
        late_feeds: late_feeds(shared)?,
        overdue: shared.state.overdue(shared.clock.command_time()),
        slow_links: soft.slow_links,
        expiring: shared.expiring.lock().list(shared.clock.command_time()),
        cluster: shared.cluster,
        leader: engine.leadership.leader,
        term: engine.leadership.term,
        log_index: engine.last_log_index.unwrap_or(0),
        meta,
        storage: soft.storage,
        routing: routing.as_ref().clone(),
        resyncs: soft.resyncs,
        sessions: soft.sessions,
        inodes: counts.inodes,
        orphans: counts.orphans,

        old_addresses,
        keepers: keepers(shared, &soft.keepers)?,
        ports_taken,
        panicked,
        byzantine: shared.byzantine.is_some(),
        banned: shared.state.bans()?,
        outvoted: super::chains::outvoted_lately(shared),
        muted: recorded.muted(shared.clock.command_time()),
        gateways: shared.gateways_in(engine.leadership.term).status(shared.now_ms()),
    };
    status.slow_links.extend(
        engine
            .broken_links
            .iter()
            .map(|&(from, to)| (from.into(), dfs_health::broken_link(to.into()))),
    );
    status.locked_out = locked_out(shared, &status);
    status.unconfirmed = dfs_health::unconfirmed(&status, recorded.present(), soft.led_ms);
    status.unconfirmed.splice(..0, without_field(shared)?);
    Ok(status)
}

/// A status cannot get another field, so these travel among the unconfirmed problems.
fn without_field(shared: &Shared) -> Result<Vec<Problem>> {
    let mut all = super::losses::recent(shared);
    all.extend(shared.state.conversions()?.is_frozen.then(|| Problem {
        code: HealthCode::MetaFrozen,
        subject: String::new(),
        detail: "the metadata is frozen for a conversion, so nothing can be changed".to_owned(),
    }));
    all.extend(shared.tiering_problem()?);
    let of_keys = shared.key_reports.lock().near_limits();
    all.extend(
        shared
            .state
            .near_limits()?
            .into_iter()
            .chain(of_keys)
            .map(|it| Problem {
                code: HealthCode::LimitNear,
                subject: it.what.to_owned(),
                detail: format!("the cluster has {} of at most {} {}", it.used, it.limit, it.what),
            }),
    );
    all.retain(|it| super::losses::check_known(shared, it.code).is_ok());
    Ok(all)
}

/// Servers that seem to be down, and whose connections this one refuses.
fn locked_out(shared: &Shared, status: &ClusterStatus) -> BTreeMap<NodeName, String> {
    let refused = |(name, address)| Some((name, shared.storage.refusal_of(name, address)?));
    dfs_health::silent_servers(status).filter_map(refused).collect()
}

fn short_trail(shared: &Shared) -> Result<Option<ShortTrail>> {
    let Some(oldest) = shared.state.audit_cut_at()? else {
        return Ok(None);
    };
    let age_s = shared.clock.command_time().nanos.saturating_sub(oldest.nanos) / 1_000_000_000;
    let (seconds, wanted_days) = (
        u32::try_from(age_s.max(0)).unwrap_or(u32::MAX),
        shared.state.audit_days()?,
    );
    Ok((seconds / (24 * 60 * 60) < wanted_days).then_some(ShortTrail { seconds, wanted_days }))
}

fn late_feeds(shared: &Shared) -> Result<BTreeMap<FeedName, FeedStatus>> {
    let mut feeds = shared.state.feeds(shared.clock.command_time())?.feeds;
    feeds.retain(|_, feed| feed.is_behind());
    Ok(feeds)
}
