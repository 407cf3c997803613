//! Keeps contact with the metadata group: heartbeats renew the lease, and a waiting request brings
//! each new routing table at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::meta::{DamageCount, HEARTBEAT_MS, MetaRequest, MetaResponse, Signs};
use dfs_net::group::watch_routing;
use dfs_net::names;
use tokio::time::Instant;

use super::node::Node;
use crate::driver::NodeReadings;

/// A heartbeat without an answer by then is too late to renew the lease; the next one tries another
/// server.
const HEARTBEAT_DEADLINE: Duration = Duration::from_millis(500);

/// Heartbeats in flight at a time: a lost one must not delay the next.
const MAX_HEARTBEATS: usize = 4;

/// Between two questions for this node's own host name.
const RESOLVE_EVERY: Duration = Duration::from_secs(5);

/// Pause between two reports of refused requests.
const REFUSALS_EVERY: Duration = Duration::from_secs(1);

const REFUSALS_DEADLINE: Duration = Duration::from_secs(5);

const RETRY: Duration = Duration::from_millis(50);

/// Sends heartbeats until the server stops.
pub(crate) async fn heartbeats(node: Arc<Node>) {
    let [under_way, denials] = [0; 2].map(|count| Arc::new(AtomicUsize::new(count)));
    let mut ticks = dfs_tasks::beat::interval(Duration::from_millis(HEARTBEAT_MS));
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
        let (node, under_way, denials) = (Arc::clone(&node), Arc::clone(&under_way), Arc::clone(&denials));
        dfs_tasks::spawn(async move {
            beat(&node, &denials).await;
            under_way.fetch_sub(1, Ordering::AcqRel);
        });
    }
}

/// Whether to look for another leader after so many answers in a row without a lease: while one
/// would be elected, and then every second. A faulty node gets no lease for days.
fn doubts_leader(denials: usize) -> bool {
    (2..10).contains(&denials) || denials.is_multiple_of(10)
}

/// Sends one heartbeat and passes the answer to the driver.
async fn beat(node: &Arc<Node>, denials: &AtomicUsize) {
    let (beat, heartbeat) = node.driver.heartbeat(node, observe(node));
    let request = MetaRequest::Heartbeat(heartbeat);
    match node.network.meta(&request, HEARTBEAT_DEADLINE).await {
        Ok(MetaResponse::Heartbeat(answer)) => {
            if answer.lease {
                denials.store(0, Ordering::Relaxed);
            } else if doubts_leader(denials.fetch_add(1, Ordering::Relaxed) + 1) {
                let node = Arc::clone(node);
                dfs_tasks::spawn(async move { node.network.look_for_successor().await });
            }
            node.driver.obey(node, beat, answer);
        }
        Ok(MetaResponse::Failed(error)) if error.code == dfs_common::ErrorCode::Incompatible => {
            tracing::error!(%error, "the metadata group refuses this node");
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

/// What this process knows about its machine and its neighbours.
fn observe(node: &Node) -> NodeReadings {
    // If a full node counted as slow, it would leave its chains, and they would accept data that it
    // can never copy. A disk that hangs still shows in its syncs.
    if node.store.is_making_room() {
        node.writes.forget_all();
    }
    let damage = node.damage.counts();
    let signs = Signs {
        unheard: node.neighbours.lock().unheard(node.clock.now_ms()),
        syncs: node.syncs.pace(),
        writes: node.writes.pace(),
        damage: DamageCount {
            open: damage.open + node.aside.count(),
            lost: damage.lost,
        },
        short: node.store.shortage(),
        port_taken: node.network.transport.is_port_taken(),
        panics: dfs_tasks::recent(),
        machine: node.network.machine.clone(),
        farthest: node.network.transport.farthest(),
        ..Signs::default()
    };
    NodeReadings {
        address: *node.advertised.lock(),
        configured: node.network.configured(),
        signs,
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
            dfs_tasks::beat::pause(REFUSALS_EVERY).await;
        }
    };
    node.stopping.run_until_cancelled(work).await;
}

/// Advertises the address that the node's host name has, for as long as it runs.
pub(crate) async fn follow_name(node: Arc<Node>, host: String) {
    let mut is_logged = false;
    while node.is_running_after(RESOLVE_EVERY).await {
        let (present, name) = (*node.advertised.lock(), host.clone());
        let resolving = dfs_tasks::spawn_blocking(move || names::resolve(&name, present.port()));
        match node.stopping.run_until_cancelled(resolving).await {
            Some(Ok(Ok(found))) => {
                is_logged = false;
                if let Some(next) = names::choose(&found, Some(present.ip())).filter(|_| !found.contains(&present)) {
                    tracing::info!("{host} has the address {next} now, which this node advertises");
                    *node.advertised.lock() = next;
                }
            }
            Some(Ok(Err(error))) if !std::mem::replace(&mut is_logged, true) => {
                tracing::warn!(%error, "{host}, the name of this node, does not resolve; {present} stays in use");
            }
            _ => {}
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
        Ok(MetaResponse::Routing(Some(update))) => node.driver.update(node, &update),
        Ok(MetaResponse::Routing(None)) => {}
        Ok(_) | Err(_) => return Some(Instant::now() + RETRY),
    }
    None
}
