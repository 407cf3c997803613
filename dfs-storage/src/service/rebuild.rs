//! Replaces a store that cannot be trusted by a new one, which the peers fill. Nobody has to
//! intervene.
//!
//! After a failed write or sync the contents of the medium are unknown, and what is read back may
//! come from memory. So only an empty store can be trusted. Invariant: the node starts one only
//! when, in each of its chains, another member is complete and this node no longer counts,
//! according to a routing table from a leader that a quorum follows. Until then it reports the
//! fault and changes nothing, so nodes that condemn their stores one after the other stop at the
//! last copy. An administrator who knows that the disk is sound can have the store reopened
//! instead.

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::wire::meta::{Heartbeat, MetaRequest, MetaResponse, Signs};
use dfs_common::{Incarnation, Result, RoutingTable, RoutingVersion, StorageId, StoreId};
use tokio_util::sync::CancellationToken;

use super::network::NodeNetwork;
use crate::condemned::chains_that_need;

/// Pause between two heartbeats that ask how the chains stand.
const ASK: Duration = Duration::from_millis(200);

const ASK_DEADLINE: Duration = Duration::from_millis(500);

/// How the node identifies itself while its store is closed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Me {
    pub(super) node: StorageId,
    pub(super) incarnation: Incarnation,
    pub(super) store: StoreId,
    pub(super) address: SocketAddr,
}

/// What to do with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Other nodes have everything: a new store may be created.
    BeginAnew,
    /// An administrator trusts the store.
    Reopen,
    /// Leave it alone: the server is shutting down.
    Stop,
}

/// Waits until each of the node's chains has `copies` complete copies on other nodes, or an
/// administrator trusts the store.
pub(super) async fn wait_for_verdict(
    network: &NodeNetwork,
    me: Me,
    copies: usize,
    reason: &str,
    shutdown: &CancellationToken,
) -> Verdict {
    let mut said = None;
    loop {
        match ask(network, me, reason).await {
            Ok(LeaderAnswer::Trusted) => return Verdict::Reopen,
            Ok(LeaderAnswer::Table(table)) => {
                let needed = chains_that_need(&table, me.node, copies);
                if needed.is_empty() {
                    return Verdict::BeginAnew;
                }
                if said.as_ref() != Some(&needed) {
                    tracing::warn!(
                        chains = ?needed,
                        copies,
                        "waiting to replace the store: these chains have too few complete copies on other nodes"
                    );
                    said = Some(needed);
                }
            }
            Ok(LeaderAnswer::Nothing) => network.look_for_successor().await,
            Err(error) => tracing::debug!(%error, "no answer yet whether the store may be replaced"),
        }
        tokio::select! {
            () = shutdown.cancelled() => return Verdict::Stop,
            () = tokio::time::sleep(ASK) => {}
        }
    }
}

/// The leader's answer to a node whose store is closed.
enum LeaderAnswer {
    Table(std::sync::Arc<RoutingTable>),
    Trusted,
    Nothing,
}

/// Reports the fault to the metadata group and returns its answer.
async fn ask(network: &NodeNetwork, me: Me, reason: &str) -> Result<LeaderAnswer> {
    let heartbeat = MetaRequest::Heartbeat(Heartbeat {
        sessions: 0,
        configured: network.configured(),
        node: me.node,
        incarnation: me.incarnation,
        store: me.store,
        address: me.address,
        routing: RoutingVersion(0),
        total_bytes: 0,
        used_bytes: 0,
        fault: Some(format!("{reason}: waits to be rebuilt")),
        resyncs: Vec::new(),
        settled: Vec::new(),
        rests: Vec::new(),
        retired: Vec::new(),
        signs: Signs::default(),
    });
    match network.meta(&heartbeat, ASK_DEADLINE).await? {
        MetaResponse::Heartbeat(answer) => {
            let table = answer
                .routing
                .and_then(|whole| whole.applied_to(&RoutingTable::default()));
            Ok(table.map_or(LeaderAnswer::Nothing, LeaderAnswer::Table))
        }
        MetaResponse::ReopenStore { store } if store == me.store => Ok(LeaderAnswer::Trusted),
        MetaResponse::Failed(error) => Err(error),
        _ => Ok(LeaderAnswer::Nothing),
    }
}
