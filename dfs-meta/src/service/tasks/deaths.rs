//! Learns from the kernels of storage machines that the process of a storage node has died, long
//! before its lease ends (see `dfs_net::liveness`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use dfs_common::{Incarnation, StorageId};
use tokio::task::{AbortHandle, JoinSet};
use tracing::debug;

use crate::service::ask::Ask;
use crate::service::shared::Shared;

/// One process, and the address on which it listens.
type Process = (StorageId, Incarnation, SocketAddr);

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    let mut leadership = shared.consensus.leadership();
    let mut routing = shared.routing.clone();
    let mut watched: BTreeMap<Process, AbortHandle> = BTreeMap::new();
    let mut deaths: JoinSet<Process> = JoinSet::new();
    loop {
        let alive: Vec<Process> = if leadership.borrow_and_update().is_self {
            let table = routing.borrow_and_update();
            let alive = table.nodes.values().filter(|info| info.alive);
            alive.map(|info| (info.id, info.incarnation, info.address)).collect()
        } else {
            Vec::new()
        };
        watched.retain(|process, watch| {
            let stays = alive.contains(process);
            if !stays {
                watch.abort();
            }
            stays
        });
        for process in alive {
            watched.entry(process).or_insert_with(|| {
                let storage = Arc::clone(&shared.storage);
                deaths.spawn(async move {
                    storage.death(process.0, process.2, process.1).await;
                    process
                })
            });
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() {
                return;
            },
            changed = routing.changed() => if changed.is_err() {
                return;
            },
            // Aborted watches must match too: `select!` disables a branch whose pattern does not
            // match.
            Some(death) = deaths.join_next() => if let Ok((node, incarnation, _)) = death {
                debug!(%node, "its kernel says that its process is dead");
                // This fails if the server no longer leads, and then the report is of no use.
                let _ = shared.ask(|reply| Ask::Died { node, incarnation, reply }).await;
            },
        }
    }
}
