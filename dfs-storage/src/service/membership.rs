//! Keeps contact with the metadata group: heartbeats renew the lease, and a waiting request brings
//! each new routing table at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::meta::{
    DamageCount, HEARD_WITHIN_MS, HEARTBEAT_MS, Heartbeat, HeartbeatAnswer, MetaRequest, MetaResponse, Signs,
};
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{Incarnation, StorageId};
use dfs_net::group::watch_routing;
use dfs_replica::Reports;
use tokio::time::Instant;

use super::node::Node;

/// A heartbeat without an answer by then is too late to renew the lease; the next one tries another
/// server.
const HEARTBEAT_DEADLINE: Duration = Duration::from_millis(500);

/// Heartbeats in flight at a time: a lost one must not delay the next.
const MAX_HEARTBEATS: usize = 4;

/// How late a neighbour on a busy machine may answer and still count as heard, and how many
/// questions to it may be in flight.
const QUESTION_DEADLINE: Duration = Duration::from_secs(1);
const MAX_QUESTIONS: usize = 10;

/// Pause between two reports of refused requests.
const REFUSALS_EVERY: Duration = Duration::from_secs(1);

const REFUSALS_DEADLINE: Duration = Duration::from_secs(5);

const RETRY: Duration = Duration::from_millis(50);

/// Sends heartbeats until the server stops.
pub(crate) async fn heartbeats(node: Arc<Node>) {
    let under_way = Arc::new(AtomicUsize::new(0));
    let answered = Arc::new(AtomicU64::new(node.lease.now_ms()));
    let mut ticks = tokio::time::interval(Duration::from_millis(HEARTBEAT_MS));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            () = node.stopping.cancelled() => return,
            _ = ticks.tick() => {}
            () = node.beat_now.notified() => {}
        }
        if under_way.load(Ordering::Acquire) >= MAX_HEARTBEATS {
            continue;
        }
        under_way.fetch_add(1, Ordering::AcqRel);
        let (node, under_way, answered) = (Arc::clone(&node), Arc::clone(&under_way), Arc::clone(&answered));
        tokio::spawn(async move {
            beat(&node, &answered).await;
            under_way.fetch_sub(1, Ordering::AcqRel);
        });
    }
}

/// Sends one heartbeat and acts on the answer. `answered`: when the last heartbeat was sent that a
/// leader answered or, if there was none, when this node began to send them.
async fn beat(node: &Arc<Node>, answered: &AtomicU64) {
    let sent_ms = node.lease.now_ms();
    let unanswered_ms = sent_ms.saturating_sub(answered.load(Ordering::Acquire));
    let request = MetaRequest::Heartbeat(heartbeat(node, sent_ms, unanswered_ms));
    match node.network.meta(&request, HEARTBEAT_DEADLINE).await {
        Ok(MetaResponse::Heartbeat(answer)) => {
            answered.fetch_max(sent_ms, Ordering::AcqRel);
            obey(node, answer, sent_ms, unanswered_ms);
        }
        Ok(MetaResponse::Failed(error)) | Err(error) => {
            tracing::debug!(%error, "a heartbeat was not acknowledged");
        }
        Ok(MetaResponse::ReopenStore { store }) if store == node.store.id() && node.current_fault().is_some() => {
            tracing::warn!("an administrator trusts the store: it is opened again");
            node.trusted.cancel();
        }
        Ok(response) => tracing::warn!(?response, "unexpected answer to a heartbeat"),
    }
}

/// Everything that the metadata group should know about this node now.
fn heartbeat(node: &Node, sent_ms: u64, unanswered_ms: u64) -> Heartbeat {
    let usage = node.store.usage();
    let table = node.routing();
    let chains: Vec<_> = node.chains.read().values().cloned().collect();
    let resyncs = chains.iter().filter_map(|chain| chain.progress()).collect();
    let mut reports = Reports::default();
    for config in table.chains.values() {
        if let Some(chain) = node.chain(config.id) {
            chain.report(config, sent_ms, &mut reports);
        }
    }
    let damage = node.damage.counts();
    let signs = Signs {
        unanswered_ms: u32::try_from(unanswered_ms).unwrap_or(u32::MAX),
        stands_aside: node.lease.is_aside(),
        unheard: node.neighbours.lock().unheard(sent_ms),
        syncs: node.syncs.pace(),
        writes: node.writes.pace(),
        damage: DamageCount {
            open: damage.open + node.aside.count(),
            lost: damage.lost,
        },
        short: node.store.shortage(),
        port_taken: node.network.is_port_taken(),
        panics: dfs_tasks::recent(),
    };
    Heartbeat {
        sessions: node.sessions.mark(),
        configured: node.network.configured(),
        node: node.id,
        incarnation: node.incarnation,
        store: node.store.id(),
        address: node.advertised,
        routing: table.version,
        total_bytes: usage.total_bytes,
        used_bytes: usage.used_bytes,
        fault: node.current_fault(),
        resyncs,
        settled: reports.settled,
        rests: reports.rests,
        retired: reports.retired,
        signs,
    }
}

/// Does what the leader's answer to a heartbeat says, in this order.
fn obey(node: &Arc<Node>, answer: HeartbeatAnswer, sent_ms: u64, unanswered_ms: u64) {
    // The table comes before the lease: a node that was cut off for the length of a lease has been
    // replaced, and must know that before it serves again. The answer contains the table whenever
    // the heartbeat's version is out of date.
    if let Some(table) = answer.routing {
        node.learn(table);
    }
    *node.full.write() = answer.full;
    // The sessions come before the lease too: a node that serves must know whom to refuse.
    if let Some(list) = answer.sessions
        && node.sessions.learn(list)
    {
        // The metadata group may be waiting for this node to confirm an eviction.
        node.beat_now.notify_one();
    }
    for (chain, epoch) in answer.retire {
        if let Some(chain) = node.chain(chain) {
            chain.retire(epoch, node.lease.now_ms());
        }
    }
    if answer.lease {
        node.lease.renew(sent_ms);
    } else if answer.stand_aside {
        if node.lease.stand_aside(node.lease.now_ms()) {
            tracing::warn!("asked to stand aside for a while; `dfs health` says why");
            node.beat_now.notify_one();
        }
    } else if unanswered_ms > HEARD_WITHIN_MS {
        // The leader grants no lease to a node that receives no answers. The next heartbeat shows
        // that this node does.
        node.beat_now.notify_one();
    }
}

/// Tells the metadata group of refused requests until the server stops.
pub(crate) async fn refusals(node: Arc<Node>) {
    let work = async {
        loop {
            let request = MetaRequest::Audit(AuditRequest::RefusedByNode(node.refusals.next().await));
            if let Err(error) = node.network.meta(&request, REFUSALS_DEADLINE).await {
                tracing::warn!(%error, "refused requests are missing in the audit trail; this log has them");
            }
            tokio::time::sleep(REFUSALS_EVERY).await;
        }
    };
    node.stopping.run_until_cancelled(work).await;
}

/// Regularly asks each member of this node's chains for a sign of life. A broken link between two
/// nodes shows nowhere else, since both may still reach the metadata group.
pub(crate) async fn neighbours(node: Arc<Node>) {
    let mut ticks = tokio::time::interval(Duration::from_millis(HEARTBEAT_MS));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let mut under_way: BTreeMap<(StorageId, Incarnation), Arc<AtomicUsize>> = BTreeMap::new();
    loop {
        tokio::select! {
            () = node.stopping.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let table = node.routing();
        let neighbours: BTreeMap<StorageId, Incarnation> = table
            .chains
            .values()
            .filter(|chain| chain.state_of(node.id).is_some())
            .flat_map(|chain| chain.members.iter().map(|member| member.node))
            .filter(|&other| other != node.id)
            .filter_map(|other| Some((other, table.nodes.get(&other)?.incarnation)))
            .collect();
        node.neighbours
            .lock()
            .ask(node.lease.now_ms(), &neighbours, HEARTBEAT_MS);
        under_way.retain(|asked, _| neighbours.get(&asked.0) == Some(&asked.1));
        for (other, process) in neighbours {
            let asking = Arc::clone(under_way.entry((other, process)).or_default());
            if asking.load(Ordering::Acquire) >= MAX_QUESTIONS {
                continue;
            }
            asking.fetch_add(1, Ordering::AcqRel);
            let (node, table) = (Arc::clone(&node), Arc::clone(&table));
            tokio::spawn(async move {
                let question = StorageRequest::NodeStatus;
                let answer = node
                    .network
                    .storage(&table, other, Lane::Control, &question, &[], QUESTION_DEADLINE)
                    .await;
                if answer.is_ok() {
                    node.neighbours.lock().answered(other, node.lease.now_ms());
                }
                asking.fetch_sub(1, Ordering::AcqRel);
            });
        }
    }
}

/// Keeps one request for a newer routing table waiting at the leader.
pub(crate) async fn routing(node: Arc<Node>) {
    let ask = |wait_ms| fetch_routing(&node, wait_ms);
    watch_routing(ask, &node.refresh, Duration::ZERO, &node.stopping).await;
}

/// Asks for a newer table once. After a failure, returns the time for the next request.
async fn fetch_routing(node: &Arc<Node>, wait_ms: u32) -> Option<Instant> {
    let known = node.routing().version;
    let deadline = match wait_ms {
        0 => HEARTBEAT_DEADLINE,
        _ => Duration::from_millis(u64::from(wait_ms) + 1_000),
    };
    let request = MetaRequest::Routing { known, wait_ms };
    match node.network.meta(&request, deadline).await {
        Ok(MetaResponse::Routing(Some(table))) => node.learn(table),
        Ok(MetaResponse::Routing(None)) => {}
        Ok(_) | Err(_) => return Some(Instant::now() + RETRY),
    }
    None
}
