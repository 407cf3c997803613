//! A running node: its shared state, its background tasks, and how they end.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use dfs_common::{Error, Result, StorageId};
use dfs_tasks::panic_if_requested;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::aside::AsideSlot;
use super::capabilities::Capabilities;
use super::clock::Clock;
use super::damage::DamageTable;
use super::directory::DataDirectory;
use super::network::NodeNetwork;
use super::node::Node;
use super::opening::OpenStore;
use super::refusals::Refusals;
use super::scrub::Scrub;
use super::signs::Meter;
use super::start_error::StartError;
use super::syncer::Syncer;
use super::{aside_removal, membership, mender, scrubber, upkeep};
use super::{damage_file, snapshots};
use crate::driver::{Driver, TICK_MS};

/// How long a stopping node waits for the mutations in flight.
const DRAIN: Duration = Duration::from_millis(1_500);

/// The additional pause between ticks while no member has work in progress.
const QUIET_TICK: Duration = Duration::from_millis(230);

/// A node and its tasks.
#[derive(Debug)]
pub(super) struct RunningNode {
    pub(super) node: Arc<Node>,
    /// Keeps the directory locked while the node runs.
    _directory: Arc<DataDirectory>,
    sync_thread: JoinHandle<()>,
    pub(super) tasks: tokio::task::JoinSet<()>,
}

impl RunningNode {
    pub(super) fn start(
        opened: OpenStore,
        id: StorageId,
        advertised: SocketAddr,
        network: NodeNetwork,
        scrub_bytes_per_s: Option<u64>,
    ) -> Result<Self> {
        let syncs = Arc::<Meter>::default();
        let (syncer, sync_thread) = Syncer::start(opened.store.clone(), Arc::clone(&syncs))?;
        let clock = Clock::new();
        let driver = Driver::new(id, opened.incarnation, opened.store.clone(), clock.now_ms());
        let node = Arc::new(Node {
            id,
            incarnation: opened.incarnation,
            advertised: advertised.into(),
            store: opened.store,
            network,
            syncer,
            runtime: tokio::runtime::Handle::current(),
            clock,
            driver,
            reconfigured: watch::Sender::new(()),
            refresh: Notify::new(),
            capabilities: Capabilities::default(),
            refusals: Refusals::default(),
            outdated: Mutex::default(),
            rechecked: Mutex::default(),
            repair_turn: tokio::sync::Mutex::default(),
            syncs,
            writes: Meter::default(),
            neighbours: Mutex::default(),
            budget: Mutex::default(),
            beat_now: Notify::new(),
            stirred: Notify::new(),
            damage: DamageTable::default(),
            scrub: Scrub::new(scrub_bytes_per_s),
            aside: AsideSlot::new(opened.directory.aside()?),
            trusted: CancellationToken::new(),
            failed: CancellationToken::new(),
            stopping: CancellationToken::new(),
        });
        node.note_recovery(&opened.report);
        let damage_list = opened.directory.path().join(damage_file::NAME);
        let damaged = damage_file::load(&node, &damage_list);
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(dfs_tasks::erased(membership::heartbeats(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(membership::routing(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(super::probes::neighbours(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(super::probes::entrances(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(membership::refusals(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(ticks(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(upkeep::run(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(snapshots::free_removed(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(mender::run(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(damage_file::run(
            Arc::clone(&node),
            damage_list,
            damaged,
        )));
        tasks.spawn(dfs_tasks::erased(scrubber::run(Arc::clone(&node))));
        tasks.spawn(dfs_tasks::erased(aside_removal::run(
            Arc::clone(&node),
            opened.directory.path().to_path_buf(),
        )));
        tasks.spawn(dfs_tasks::erased(super::erasure::run(Arc::clone(&node))));
        let data = opened.directory.path().to_path_buf();
        tasks.spawn(dfs_tasks::erased(super::class::run(Arc::clone(&node), data)));
        let directory = Arc::new(opened.directory);
        let finalizing = super::finalizing::run(Arc::clone(&node), Arc::clone(&directory));
        tasks.spawn(dfs_tasks::erased(finalizing));
        Ok(Self {
            node,
            _directory: directory,
            sync_thread,
            tasks,
        })
    }

    /// Waits up to [`DRAIN`] for the mutations in flight, then closes the store.
    pub(super) async fn stop(mut self) -> Result<()> {
        let drained = async {
            loop {
                if self.node.driver.chains().iter().all(|chain| chain.is_idle()) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        if tokio::time::timeout(DRAIN, drained).await.is_err() {
            tracing::warn!("stops with mutations in flight; their senders will retry");
        }
        self.node.driver.lease.revoke();
        self.tasks.shutdown().await;
        let store = self.node.store.clone();
        let closed = dfs_tasks::spawn_blocking(move || store.close()).await;
        drop(self.node);
        if self.sync_thread.is_finished() {
            let _ = self.sync_thread.join();
        }
        closed
            .map_err(StartError::panicked("closing the store"))?
            .map_err(|e| Error::from(e).context("closing the store"))
    }
}

async fn ticks(node: Arc<Node>) {
    loop {
        panic_if_requested("storage");
        node.budget.lock().judge(node.clock.now_ms());
        node.driver.tick(&node);
        if node.driver.chains().iter().all(|chain| chain.is_quiet()) {
            let _ = tokio::time::timeout(QUIET_TICK, node.stirred.notified()).await;
        }
        tokio::time::sleep(Duration::from_millis(TICK_MS)).await;
    }
}
