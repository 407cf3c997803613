//! Builds the service from its parts.

use std::sync::Arc;

use dfs_common::wire::meta::MetaDamage;
use dfs_common::wire::namespace::StatFs;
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
use super::grants::leases::Caching;
use super::grants::lock_queue::LockQueue;
use super::grants::silences::Silences;
use super::owner::{Nodes, Owner};
use super::shared::{Applied, LongReads, Shared, StorageCaller};
use super::tasks;
use super::tasks::access::Access;
use super::tasks::audit::{Checkpoints, RecordOpens, Refusals};
use super::tasks::bans::Bans;
use super::tasks::deaths::Deaths;
use super::tasks::expire::Expire;
use super::tasks::health::WatchHealth;
use super::tasks::nodes::{Grow, Retire};
use super::tasks::purge::Purge;
use super::tasks::snapshots::Snapshots;
use super::tasks::sweep::Sweep;
use super::tasks::trash::EmptyTrash;

/// The parts from which [`assemble`] builds the service.
pub(super) struct Parts {
    pub(super) cluster: ClusterId,
    pub(super) me: MetaId,
    pub(super) clock: Arc<Clock>,
    pub(super) consensus: Arc<dyn Consensus>,
    pub(super) state: Arc<Applied>,
    pub(super) long_reads: LongReads,
    pub(super) routing: watch::Receiver<Arc<RoutingTable>>,
    pub(super) storage: Arc<dyn StorageCaller>,
    pub(super) damage: Vec<MetaDamage>,
    pub(super) witness: Option<Arc<Witness>>,
    pub(super) key_reports: KeyReports,
    pub(super) credentials: Option<std::path::PathBuf>,
    pub(super) routes: Arc<super::cluster::routes::Routes>,
    pub(super) byzantine: Option<Arc<super::byzantine::Byzantine>>,
}

/// Starts the background tasks and returns what requests need.
pub(super) fn assemble(parts: Parts, nodes: Nodes, tasks: &TaskTracker, shutdown: &CancellationToken) -> Arc<Shared> {
    let (owner, asks) = mpsc::channel(QUEUE_MAX);
    let (usage, usage_seen) = watch::channel(StatFs::default());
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
        caching: Caching::new(),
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
    tasks::spawn(tasks, Owner { asks, usage, nodes }, &shared, shutdown);
    tasks::spawn(tasks, Expire, &shared, shutdown);
    tasks::spawn(tasks, Access, &shared, shutdown);
    tasks::spawn(tasks, Purge, &shared, shutdown);
    tasks::spawn(tasks, Sweep, &shared, shutdown);
    tasks::spawn(tasks, EmptyTrash, &shared, shutdown);
    tasks::spawn(tasks, Snapshots::default(), &shared, shutdown);
    tasks::spawn(tasks, Refusals, &shared, shutdown);
    tasks::spawn(tasks, RecordOpens, &shared, shutdown);
    tasks::spawn(tasks, Checkpoints, &shared, shutdown);
    if shared.byzantine.is_some() {
        tasks::spawn(tasks, Bans, &shared, shutdown);
    }
    if nodes == Nodes::Supervised {
        tasks::spawn(tasks, Deaths, &shared, shutdown);
        tasks::spawn(tasks, Grow, &shared, shutdown);
        tasks::spawn(tasks, Retire, &shared, shutdown);
        tasks::spawn(tasks, WatchHealth, &shared, shutdown);
    }
    shared
}
