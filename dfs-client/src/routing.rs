//! This mount's copy of the routing table: which nodes serve which chain.
//!
//! One task always has a request for a newer table waiting at the leader, so news arrives as soon
//! as there is any. A caller that meets a stale epoch notifies that task and waits for a newer
//! table. The task then sends a new request, since the server that has the waiting one may be cut
//! off. It does so at most every [`POKE_MS`], however many callers notify it. The table only ever
//! moves forward.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::routing::RoutingUpdate;
use dfs_common::{ChainId, ChainTableId, Epoch, Level, RoutingTable, RoutingVersion};
use dfs_file::spans::KeptSpans;
use dfs_net::BoxFuture;
use dfs_net::group::watch_routing;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::leader::Leader;

/// How long the task tries to get one request answered: twice as long as it may wait at the leader.
const DEADLINE: Duration = Duration::from_secs(10);

/// The shortest interval between two requests that callers have caused.
const POKE_MS: u64 = 50;

/// The shortest interval between two waiting requests. A node that returns causes several tables
/// within milliseconds, and callers wait for each of them.
const NEXT_MS: u64 = 3;

/// The same after a request that failed.
const FAILED_MS: u64 = 50;

#[derive(Debug, thiserror::Error)]
#[error("this mount has not heard of chain table {0} in time")]
struct UnknownTable(ChainTableId);

dfs_common::error_code!(UnknownTable => Timeout);

pub(crate) struct RoutingCache {
    table: watch::Sender<Arc<RoutingTable>>,
    kept: Mutex<BTreeMap<(ChainId, Level), KeptSpans>>,
    poked: Notify,
}

impl RoutingCache {
    pub(crate) fn new() -> Self {
        Self {
            table: watch::Sender::new(Arc::new(RoutingTable::default())),
            kept: Mutex::default(),
            poked: Notify::new(),
        }
    }

    pub(crate) fn current(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.table.borrow())
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<RoutingTable>> {
        self.table.subscribe()
    }

    pub(crate) fn learn(&self, update: impl Into<RoutingUpdate>) {
        let update = update.into();
        self.table.send_if_modified(|known| {
            let Some(table) = update.applied_to(known) else {
                return false;
            };
            self.learn_kept(update.changed());
            *known = table;
            true
        });
    }

    /// The chain of a chunk with this layout.
    pub(crate) async fn chain_of(
        &self,
        layout: dfs_common::Layout,
        index: dfs_common::ChunkIndex,
        deadline: Instant,
    ) -> dfs_common::Result<dfs_common::ChainId> {
        let find = |routing: &RoutingTable| layout.chain_of(routing.tables.get(&layout.table)?, index);
        match find(&self.current()) {
            Some(chain) => Ok(chain),
            None => {
                find(&*self.with_table(layout.table, deadline).await?).ok_or(dfs_common::ErrorCode::StaleEpoch.into())
            }
        }
    }

    /// A routing table that has this chain table. A file may be newer than this mount's copy.
    pub(crate) async fn with_table(
        &self,
        id: ChainTableId,
        deadline: Instant,
    ) -> dfs_common::Result<Arc<RoutingTable>> {
        loop {
            let table = self.current();
            if table.tables.contains_key(&id) {
                return Ok(table);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(UnknownTable(id).into());
            }
            Box::pin(self.newer_than(table.version, left.min(Duration::from_secs(1)))).await;
        }
    }

    fn learn_kept(&self, table: &RoutingTable) {
        let mut kept = self.kept.lock();
        for info in table.chains.values() {
            for level in [Level::One, Level::Quorum, Level::All] {
                let spans = kept.entry((info.id, level)).or_default();
                spans.learn(info.answers_since(level), info.epoch);
            }
        }
    }

    /// The spans in which a chain kept everything at this level. The list is short.
    pub(crate) fn kept_spans(&self, chain: ChainId, level: Level) -> KeptSpans {
        self.kept.lock().get(&(chain, level)).cloned().unwrap_or_default()
    }

    /// Waits up to `at_most` for a table newer than `known`.
    pub(crate) async fn newer_than(&self, known: RoutingVersion, at_most: Duration) {
        let mut updates = self.subscribe();
        if updates.borrow().version > known {
            return;
        }
        self.poked.notify_one();
        let _ = tokio::time::timeout(at_most, updates.wait_for(|table| table.version > known)).await;
    }

    /// Asks the leader for a newer table. The leader may wait `wait_ms` for one.
    pub(crate) fn fetch<'a>(
        &'a self,
        leader: &'a Leader,
        wait_ms: u32,
        deadline: Instant,
    ) -> BoxFuture<'a, dfs_common::Result<()>> {
        Box::pin(async move {
            let request = MetaRequest::Routing {
                known: self.current().version,
                wait_ms,
            };
            let what = || "routing".to_owned();
            let patience = Duration::from_millis(u64::from(wait_ms));
            if let MetaResponse::Routing(Some(table)) = leader.ask(&request, deadline, patience, &what).await? {
                self.learn(table);
            }
            Ok(())
        })
    }

    /// Keeps a request waiting at the leader, until `stop`.
    pub(crate) async fn watch(self: Arc<Self>, leader: Arc<Leader>, stop: CancellationToken) {
        self.keep_asking(|wait_ms, deadline| self.fetch(&leader, wait_ms, deadline), stop)
            .await;
    }

    async fn keep_asking<F>(&self, ask: impl Fn(u32, Instant) -> F, stop: CancellationToken)
    where
        F: Future<Output = dfs_common::Result<()>>,
    {
        let paced = |wait_ms| {
            let asked = Instant::now();
            let answer = ask(wait_ms, asked + DEADLINE);
            async move {
                let pause_ms = match answer.await {
                    Ok(()) => NEXT_MS,
                    Err(error) => {
                        tracing::debug!(%error, "no routing");
                        FAILED_MS
                    }
                };
                Some(asked + Duration::from_millis(pause_ms))
            }
        };
        watch_routing(paced, &self.poked, Duration::from_millis(POKE_MS), &stop).await;
    }
}

/// Returns when the chain has another epoch than this one.
pub(crate) async fn epoch_changed(mut updates: watch::Receiver<Arc<RoutingTable>>, chain: ChainId, epoch: Epoch) {
    let changed = updates
        .wait_for(|table| table.chain(chain).is_none_or(|info| info.epoch != epoch))
        .await
        .is_ok();
    if !changed {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However often the task is notified, it receives the answer to a request that it sent.
    #[tokio::test]
    async fn pokes_do_not_cancel_a_question_that_will_be_answered() {
        let cache = Arc::new(RoutingCache::new());
        let newer = RoutingTable {
            version: RoutingVersion(1),
            ..RoutingTable::default()
        };
        let (known, stop) = (Arc::clone(&cache), CancellationToken::new());
        let stopped = stop.clone();
        let watching = tokio::spawn(async move {
            let ask = |wait_ms: u32, _| {
                let (known, newer) = (Arc::clone(&known), newer.clone());
                async move {
                    // A waiting request is lost. One that does not wait is answered, but not soon.
                    let takes_ms = if wait_ms > 0 { u64::from(wait_ms) } else { 3 * POKE_MS };
                    tokio::time::sleep(Duration::from_millis(takes_ms)).await;
                    known.learn(newer);
                    Ok(())
                }
            };
            known.keep_asking(ask, stopped).await;
        });
        let poking = async {
            while cache.current().version < RoutingVersion(1) {
                cache.newer_than(RoutingVersion(0), Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(3), poking)
            .await
            .expect("a table");
        stop.cancel();
        watching.await.expect("it ends");
    }
}
