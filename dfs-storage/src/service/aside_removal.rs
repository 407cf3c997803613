//! Deletes the store that is set aside as soon as nothing in it can be needed; see `aside`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, MemberState, RoutingTable, StorageId};

use super::aside;
use super::node::Node;

/// How often the node checks whether the store may be deleted.
const LOOK: Duration = Duration::from_millis(500);

/// Whether the chain would lack at most one complete copy without this node.
fn is_whole_without(chain: &ChainInfo, node: StorageId) -> bool {
    if chain.id.is_shard() {
        return chain.head().is_some();
    }
    let others = chain.serving().filter(|&other| other != node).count();
    chain.settled && others + 1 >= REPLICATION_TARGET
}

/// Whether nothing that this node ever stored can be needed: it serves in each of its chains, and
/// every chain has two other serving members. (Every chain, because the node may have left some
/// since.)
fn is_replaced(table: &RoutingTable, node: StorageId) -> bool {
    !table.chains.is_empty()
        && table.chains.values().all(|chain| {
            let here = chain.state_of(node);
            here.is_none_or(|state| state == MemberState::Serving) && is_whole_without(chain, node)
        })
}

/// Deletes the store that is set aside as soon as it is no longer needed.
pub(crate) async fn run(node: Arc<Node>, data: PathBuf) {
    match dfs_tasks::spawn_blocking(move || aside::sweep(&data)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "an interrupted deletion of an old store cannot be finished yet"),
        Err(_) => return,
    }
    while let Some(aside) = node.aside.get()
        && node.is_running_after(LOOK).await
    {
        // With a lease, a leader that a quorum follows knows this process, so the table is no older
        // than the process's return.
        let leased = node.has_lease() && node.serves_everywhere();
        if !leased || node.damage.counts().open > 0 || !is_replaced(&node.routing(), node.id) {
            continue;
        }
        let path = aside.path.clone();
        match dfs_tasks::spawn_blocking(move || aside::delete(&aside)).await {
            Ok(Ok(())) => {
                tracing::info!(aside = %path.display(), "this node and two others have complete copies again: the store that was set aside is deleted");
                node.aside.clear();
            }
            Ok(Err(error)) => {
                tracing::warn!(aside = %path.display(), %error, "the store that was set aside cannot be deleted yet");
                tokio::time::sleep(LOOK * 20).await;
            }
            Err(_) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChainId, ChainMember, Epoch, Rest};

    use super::*;

    fn table(chains: &[&[(u32, MemberState)]], settled: bool) -> RoutingTable {
        let chain = |(number, members): (u32, &&[(u32, MemberState)])| {
            let info = ChainInfo {
                id: ChainId(number),
                epoch: Epoch(3),
                settled,
                rest: Rest::default(),
                headed: Epoch(1),
                revived: Epoch(1),
                members: members
                    .iter()
                    .map(|&(node, state)| ChainMember::new(StorageId(node), state))
                    .collect(),
            };
            (ChainId(number), info)
        };
        RoutingTable {
            chains: (1..).zip(chains).map(chain).collect(),
            ..RoutingTable::default()
        }
    }

    #[test]
    fn it_goes_only_beside_two_others_in_every_chain() {
        use MemberState::{Offline, Serving, Syncing};
        let replaced = |chains: &[&[(u32, MemberState)]]| is_replaced(&table(chains, true), StorageId(1));
        let whole: &[_] = &[(2, Serving), (3, Serving), (1, Serving)];
        assert!(replaced(&[whole, whole]));
        assert!(!replaced(&[whole, &[(2, Serving), (3, Serving), (1, Syncing)]]));
        assert!(!replaced(&[whole, &[(2, Serving), (1, Serving), (3, Offline)]]));
        assert!(!replaced(&[&[(1, Serving), (2, Offline), (3, Offline)]]));
        // A chain that the node has left, or was never in.
        assert!(replaced(&[whole, &[(2, Serving), (3, Serving), (4, Offline)]]));
        assert!(!replaced(&[whole, &[(2, Serving), (3, Offline), (4, Offline)]]));
        assert!(
            !is_replaced(&table(&[whole], false), StorageId(1)),
            "the second may lack something"
        );
        assert!(
            !is_replaced(&RoutingTable::default(), StorageId(1)),
            "it knows of nothing yet"
        );
    }
}
