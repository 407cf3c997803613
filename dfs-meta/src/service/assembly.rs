//! Builds the service from its parts.

use std::sync::Arc;

use dfs_chain::Usage;
use dfs_common::{ClusterId, MetaId, RoutingTable};
use dfs_consensus::Consensus;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::access::key_reports::KeyReports;
use super::ask::QUEUE_MAX;
use super::audit::denials::Denials;
use super::audit::opens::Opens;
use super::audit::witness::Witness;
use super::clock::Clock;
use super::cluster::reports::Reports;
use super::grants::leases::TermLeases;
use super::grants::lock_queue::LockQueue;
use super::grants::silences::Silences;
use super::owner::{Nodes, Owner};
use super::shared::{AppliedState, LongReads, Shared, StorageCaller};
use super::tasks::{
    self, Spawner, access, audit, bans, deaths, expire, health, nodes, purge, removals, snapshots, sweep, trash,
};

/// The parts from which [`assemble`] builds the service.
pub(super) struct Parts {
    pub(super) cluster: ClusterId,
    pub(super) me: MetaId,
    pub(super) clock: Arc<Clock>,
    pub(super) consensus: Arc<dyn Consensus>,
    pub(super) state: Arc<AppliedState>,
    pub(super) long_reads: LongReads,
    pub(super) routing: watch::Receiver<Arc<RoutingTable>>,
    pub(super) storage: Arc<dyn StorageCaller>,
    pub(super) damage: super::damage::Damage,
    pub(super) witness: Option<Arc<Witness>>,
    pub(super) key_reports: KeyReports,
    pub(super) credentials: Option<std::path::PathBuf>,
    pub(super) routes: Arc<super::cluster::routes::Routes>,
    pub(super) byzantine: Option<Arc<super::byzantine::Byzantine>>,
}

/// Starts the background tasks and returns what requests need.
pub(super) fn assemble(parts: Parts, nodes: Nodes, tasks: &TaskTracker, shutdown: &CancellationToken) -> Arc<Shared> {
    let (owner, asks) = mpsc::channel(QUEUE_MAX);
    let (usage, usage_seen) = watch::channel(Usage::default());
    let shared = Arc::new(Shared {
        cluster: parts.cluster,
        me: parts.me,
        clock: parts.clock,
        consensus: parts.consensus,
        state: parts.state,
        long_reads: parts.long_reads,
        routing: parts.routing,
        usage: usage_seen,
        routes: parts.routes,
        purges: Mutex::default(),
        key_announced: Mutex::default(),
        purge_now: tokio::sync::Notify::new(),
        findings: Mutex::default(),
        losses: Mutex::default(),
        outvoted: Mutex::default(),
        credentials: parts.credentials,
        caching: TermLeases::new(),
        snapshot_turn: tokio::sync::Mutex::new(()),
        silences: Silences::default(),
        lock_waits: Mutex::default(),
        lock_queue: Mutex::new(if parts.byzantine.is_some() {
            LockQueue::by_number()
        } else {
            LockQueue::default()
        }),
        byzantine: parts.byzantine,
        transactions: Mutex::default(),
        locks_freed: tokio::sync::Notify::new(),
        gateways: Mutex::default(),
        owner,
        storage: parts.storage,
        damage: parts.damage,
        denials: Denials::default(),
        opens: Opens::default(),
        reports: Reports::new().into(),
        speakers: Mutex::default(),
        turns: Mutex::default(),
        expiring: Mutex::default(),
        notices: Mutex::default(),
        witness: parts.witness,
        key_reports: parts.key_reports.into(),
    });
    let leader = Owner { asks, usage, nodes }.run(Arc::clone(&shared), shutdown.clone());
    tasks::spawn(tasks, "leader", leader);
    let spawner = Spawner {
        tasks,
        shared: &shared,
        shutdown,
    };
    spawner.spawn("expire", expire::run);
    spawner.spawn("access", access::run);
    spawner.spawn("purge", purge::run);
    spawner.spawn("removals", removals::run);
    spawner.spawn("sweep", sweep::run);
    spawner.spawn("trash", trash::run);
    spawner.spawn("snapshots", snapshots::run);
    spawner.spawn("refusals", audit::record_refusals);
    spawner.spawn("opens", audit::record_opens);
    spawner.spawn("checkpoints", audit::make_checkpoints);
    if shared.byzantine.is_some() {
        spawner.spawn("bans", bans::run);
    }
    if nodes == Nodes::Supervised {
        spawner.spawn("deaths", deaths::run);
        spawner.spawn("growth", nodes::grow_tables);
        spawner.spawn("retirement", nodes::remove_retired);
        spawner.spawn("health", health::run);
    }
    shared
}
