//! What a metadata server reports about its work and its cluster to whoever collects metrics.
//!
//! Facts about the whole cluster come from the leader only, so that a server that was cut off does
//! not contradict it.

use dfs_common::wire::lease::LeasedAnswer;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::snapshots::Overdue;
use dfs_common::{ChainCondition, Duty, Error, ErrorCode, HealthCode, MemberState, MetaId};
use dfs_consensus::ConsensusStatus;
use dfs_metrics::{Reading, Readings};

use super::status::is_in_touch;
use crate::service::observed::APPLY_TIME;
use crate::service::shared::Shared;

/// A server with more entries to apply is still catching up.
const READY_UNAPPLIED_MAX: u64 = 1_000;

/// The error in an answer, if it has one.
pub(crate) fn error(answer: &MetaResponse) -> Option<&Error> {
    static NOT_LEADER: Error = Error {
        code: ErrorCode::NotLeader,
        detail: String::new(),
    };
    fn first<T>(answers: &[Result<T, Error>]) -> Option<&Error> {
        answers.iter().find_map(|answer| answer.as_ref().err())
    }
    match answer {
        MetaResponse::NotLeader { .. } => Some(&NOT_LEADER),
        MetaResponse::Failed(error) => Some(error),
        MetaResponse::Change(answer) | MetaResponse::Leased(LeasedAnswer::Change { answer, .. }) => {
            answer.outcome.as_ref().err()
        }
        MetaResponse::Changes(answers) => first(answers),
        MetaResponse::Read(answers) | MetaResponse::Leased(LeasedAnswer::Read { answers, .. }) => first(answers),
        _ => None,
    }
}

pub(crate) fn read(shared: &Shared, readings: &mut Readings) {
    let engine = shared.consensus.status();
    let mut leadership = engine.leadership;
    if leadership.is_self && !super::status::has_majority(shared) {
        leadership.leader = None;
    }
    let unapplied = engine
        .last_log_index
        .unwrap_or(0)
        .saturating_sub(engine.last_applied_index.unwrap_or(0));
    // In Byzantine mode every server runs the service. Only the primary exports the cluster's
    // figures.
    let leads = leadership.is_self && leadership.leader == Some(shared.me);
    readings.set(Reading::ApplySeconds, APPLY_TIME.lock().as_secs_f64());
    readings.set(Reading::Leads, f64::from(u8::from(leads)));
    if let Ok(bans) = shared.state.bans() {
        readings.set(Reading::BannedServers, bans.len() as f64);
    }
    readings.set(
        Reading::OutvotedNodes,
        super::chains::outvoted_lately(shared).len() as f64,
    );
    readings.set(Reading::LosingClients, super::losses::recent(shared).len() as f64);
    readings.set(Reading::KnowsLeader, f64::from(u8::from(leadership.leader.is_some())));
    let is_ready = leadership.leader.is_some() && !engine.joining && unapplied <= READY_UNAPPLIED_MAX;
    readings.set(Reading::Ready, f64::from(u8::from(is_ready)));
    if let Ok(protocol) = shared.state.protocol() {
        readings.set(Reading::ClusterProtocol, protocol.into());
    }
    readings.set(Reading::Term, leadership.term as f64);
    readings.set(Reading::UnappliedEntries, unapplied as f64);
    if let Some(report) = engine.self_reports.get(&shared.me) {
        readings.set(Reading::MetadataDiskBytes, report.room.total_bytes as f64);
        readings.set(Reading::MetadataDiskFreeBytes, report.room.free_bytes as f64);
        readings.set(Reading::MetadataDiskReservedBytes, report.room.kept_bytes as f64);
    }
    if leads {
        read_cluster(shared, &engine, readings);
        let is_low = engine.self_reports.values().any(|it| it.room.is_low());
        readings.set(Reading::InlineSuspended, f64::from(u8::from(is_low)));
        if let Ok(all) = shared.state.feeds(shared.clock.command_time()) {
            let behind = all.feeds.values().filter(|feed| feed.is_behind()).count();
            let lag_seconds = all.feeds.values().map(|feed| feed.lag_seconds).max();
            readings.set(Reading::FeedsBehind, behind as f64);
            readings.set(Reading::FeedLagSeconds, lag_seconds.unwrap_or(0).into());
        }
        read_protection(shared, readings);
        read_health(shared, readings);
        let gateways = shared.gateways_in(leadership.term).status(shared.now_ms());
        readings.set(Reading::Gateways, gateways.len() as f64);
        readings.set(
            Reading::GatewaysDown,
            gateways.iter().filter(|it| it.is_down()).count() as f64,
        );
        read_key_service(shared, engine.leadership.term, readings);
    }
}

fn read_cluster(shared: &Shared, engine: &ConsensusStatus, readings: &mut Readings) {
    let routing = shared.routing.borrow().clone();
    let silent = routing.meta.keys().filter(|&&id| !is_in_touch(shared, engine, id));
    let clocks = shared.clock.wrong(shared.me);
    let clock_error_ns = clocks
        .values()
        .map(|ahead_ns| ahead_ns.unsigned_abs())
        .max()
        .unwrap_or(0);
    readings.set(Reading::Servers, routing.meta.len() as f64);
    readings.set(Reading::ServersDown, silent.count() as f64);
    readings.set(Reading::ClockErrorSeconds, clock_error_ns as f64 / 1e9);

    let down = routing
        .nodes
        .values()
        .filter(|node| !node.alive && node.duty != Duty::Maintenance);
    readings.set(Reading::Nodes, routing.nodes.len() as f64);
    readings.set(Reading::NodesDown, down.count() as f64);

    let domains = dfs_chain::Domains::of(&routing);
    readings.set(
        Reading::ChainsNotSpread,
        dfs_chain::narrow_chains(&routing).len() as f64,
    );
    readings.set(Reading::Machines, domains.count(dfs_chain::DomainKind::Machine) as f64);
    readings.set(Reading::RoundTripAllowed, f64::from(routing.timing.granted_ms) / 1e3);
    let conditions: Vec<_> = routing.chains.values().map(|chain| routing.condition(chain)).collect();
    let lacking = conditions
        .iter()
        .filter(|&&condition| condition != ChainCondition::Full);
    let failed = conditions
        .iter()
        .filter(|&&condition| condition == ChainCondition::Failed);
    let syncing = routing.chains.values().filter(|chain| {
        let mut members = chain.members.iter();
        members.any(|member| member.state == MemberState::Syncing)
    });
    readings.set(Reading::Chains, conditions.len() as f64);
    readings.set(Reading::ChainsDegraded, lacking.count() as f64);
    readings.set(Reading::ChainsFailed, failed.count() as f64);
    readings.set(Reading::ChainsSyncing, syncing.count() as f64);

    let counts = shared.state.counts();
    let expiring = shared.expiring.lock().list(shared.clock.command_time());
    readings.set(Reading::ExpiringCertificates, expiring.len() as f64);
    readings.set(Reading::Sessions, counts.sessions as f64);
    readings.set(Reading::Inodes, counts.inodes as f64);
    readings.set(Reading::Orphans, counts.orphans as f64);
    if let Some(leases) = &*shared.caching.table.lock() {
        readings.set(Reading::LeasedInodes, leases.leased_inodes() as f64);
    }
}

fn read_key_service(shared: &Shared, term: u64, readings: &mut Readings) {
    let keys = shared.key_reports.lock().status(term, shared.clock.now());
    if keys.addresses.is_empty() {
        return;
    }
    let reports = || keys.reports.iter().filter_map(|(_, report)| report.as_ref());
    let leader = reports().find(|report| report.serves);
    let silent = keys.reports.iter().filter(|(name, report)| {
        report.is_none() || leader.is_some_and(|leader| leader.unreached.contains(&MetaId(name.number)))
    });
    let faulty = reports().filter(|report| report.wrapper_fault.is_some());
    readings.set(Reading::KeyServers, keys.addresses.len() as f64);
    readings.set(Reading::KeyServersDown, silent.count() as f64);
    readings.set(Reading::KeysAvailable, f64::from(u8::from(!keys.lacks_service)));
    readings.set(Reading::KeyWrappersFailed, faulty.count() as f64);
    let Some(leader) = leader else { return };
    readings.set(
        Reading::KeysBackedUp,
        f64::from(u8::from(leader.backups.last.is_some())),
    );
    readings.set(Reading::VolumesWithoutKeyBackup, leader.backups.uncovered.len() as f64);
    if let Some(lost) = &leader.lost {
        readings.set(Reading::FilesWithoutKey, lost.values().flatten().sum::<u64>() as f64);
    }
}

fn read_health(shared: &Shared, readings: &mut Readings) {
    let Some(findings) = &*shared.findings.lock() else {
        return;
    };
    let count = |code| findings.iter().filter(|it| it.code == code).count() as f64;
    readings.set(Reading::Health, f64::from(dfs_health::Health::of(findings) as u8));
    readings.set(Reading::MachinesDown, count(HealthCode::MachineDown));
    readings.set(Reading::MachinesEssential, count(HealthCode::MachineEssential));
}

fn read_protection(shared: &Shared, readings: &mut Readings) {
    let overdue = shared.state.overdue(shared.clock.command_time());
    let late = overdue.iter().filter(|it| matches!(it, Overdue::Snapshot(_))).count();
    readings.set(Reading::Snapshots, shared.state.snapshots().len() as f64);
    readings.set(Reading::SnapshotsLate, late as f64);
    readings.set(Reading::BackupsOld, (overdue.len() - late) as f64);
}
