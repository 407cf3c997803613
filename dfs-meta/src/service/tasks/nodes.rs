//! Follows the storage nodes as they come and go: adds chain tables, and forgets retired nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::NodeAction;
use dfs_common::{Result, RoutingTable, StorageId};
use dfs_namespace::command::CommandKind;
use tracing::{debug, info};

use crate::service::request_error::RequestError;
use crate::service::shared::Shared;

const EVERY: Duration = Duration::from_millis(250);

/// The disks of a machine come one after the other, and a table should have them all.
const QUIET_LOOKS: u32 = 8;

const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);

pub(in crate::service) async fn grow_tables(shared: Arc<Shared>) {
    let (mut known, mut looks) = (0, 0);
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        let table = Arc::clone(&shared.routing.borrow());
        let alive = table.nodes.values().filter(|info| info.alive).count();
        looks = if std::mem::replace(&mut known, alive) == alive {
            looks + 1
        } else {
            0
        };
        if shared.leads() && (looks >= QUIET_LOOKS || table.default_table.is_none()) {
            looks = 0;
            if let Err(error) = grow(&shared, table).await {
                debug!(%error, "a new chain table is not committed; it is tried again");
            }
        }
    }
}

async fn grow(shared: &Shared, table: Arc<RoutingTable>) -> Result<()> {
    let planning = dfs_tasks::spawn_blocking(move || {
        let mut tiers = std::iter::once(dfs_common::Tier::default()).chain(table.classes.tiers());
        tiers.find_map(|tier| dfs_chain::plan_tables(&table, tier).ok().flatten())
    });
    let planned = planning.await.map_err(RequestError::CutOff)?;
    if let Some(event) = planned {
        shared
            .propose(CommandKind::Cluster(vec![event]), PROPOSE_DEADLINE)
            .await?;
        let chains = shared.routing.borrow().chains.len();
        info!(chains, "new files get a larger table of chains");
    }
    Ok(())
}

pub(in crate::service) async fn remove_retired(shared: Arc<Shared>) {
    let mut revoked = BTreeSet::new();
    loop {
        dfs_tasks::beat::pause(4 * EVERY).await;
        if shared.leads()
            && let Err(error) = retire(&shared, &mut revoked).await
        {
            debug!(%error, "a retired node is not removed yet");
        }
    }
}

/// A node without a certificate loses its lease, and cannot register again.
async fn retire(shared: &Shared, revoked: &mut BTreeSet<StorageId>) -> Result<()> {
    let table = Arc::clone(&shared.routing.borrow());
    revoked.retain(|node| table.nodes.get(node).is_some_and(|info| info.is_retiring));
    let carry_out = |command| {
        // In Byzantine mode, all servers must name the same asker.
        let first = table.meta.keys().next().copied().filter(|_| shared.byzantine.is_some());
        let (asker, command) = (first.unwrap_or(shared.me).into(), Box::new(command));
        shared.propose(CommandKind::By { asker, command }, PROPOSE_DEADLINE)
    };
    for info in table.nodes.values().filter(|info| info.is_retiring) {
        let node = info.id;
        if table.chains.values().any(|chain| chain.state_of(node).is_some()) {
            continue;
        }
        if !revoked.contains(&node) {
            carry_out(CommandKind::Revoke(node.into())).await?;
            revoked.insert(node);
        } else if !info.alive {
            carry_out(CommandKind::Administer {
                node,
                action: NodeAction::Remove,
            })
            .await?;
            info!(%node, "a retired storage node is removed");
        }
    }
    Ok(())
}
