//! Tests the links to the other members of this node's chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::meta::HEARTBEAT_MS;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{Incarnation, RoutingTable, RoutingVersion, StorageId};

use super::node::Node;
use super::signs::Entrance;

/// How late a neighbour on a busy machine may answer and still count as heard, and how many
/// questions to it may be in flight.
const QUESTION_DEADLINE: Duration = Duration::from_secs(1);
const MAX_QUESTIONS: usize = 10;

/// Neighbours that are asked although they owe no answer. A node may have hundreds.
const ALWAYS_ASKED: usize = 4;

const KNOCK_EVERY: Duration = Duration::from_secs(1);

async fn answers(node: &Node, table: &RoutingTable, other: StorageId) -> bool {
    let question = StorageRequest::NodeStatus;
    let answer = node
        .network
        .storage(table, other, Lane::Control, &question, &[], QUESTION_DEADLINE);
    answer.await.is_ok()
}

/// The other members of this node's chains, beginning with the next by number.
fn neighbours_in(table: &RoutingTable, me: StorageId) -> Vec<(StorageId, Incarnation)> {
    let chains = table.chains.values().filter(|chain| chain.state_of(me).is_some());
    let members: BTreeSet<_> = chains
        .flat_map(|chain| &chain.members)
        .map(|member| member.node)
        .collect();
    let others = members
        .range(me..)
        .chain(members.range(..me))
        .filter(|&&other| other != me);
    others
        .filter_map(|&other| Some((other, table.nodes.get(&other)?.incarnation)))
        .collect()
}

/// Regularly asks members of this node's chains for a sign of life: a few always, and the others
/// while they owe an answer. A broken link between two nodes shows nowhere else, since both may
/// still reach the metadata group.
pub(crate) async fn neighbours(node: Arc<Node>) {
    let mut ticks = dfs_tasks::beat::interval(Duration::from_millis(HEARTBEAT_MS));
    let mut under_way: BTreeMap<(StorageId, Incarnation), Arc<AtomicUsize>> = BTreeMap::new();
    let mut all = (RoutingVersion(0), Vec::new());
    loop {
        tokio::select! {
            () = node.stopping.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let table = node.routing();
        if all.0 != table.version {
            all = (table.version, neighbours_in(&table, node.id));
        }
        let mut overdue = node.network.overdue(Duration::from_millis(HEARTBEAT_MS / 2));
        overdue.extend(node.neighbours.lock().doubted());
        let asked = all
            .1
            .iter()
            .enumerate()
            .filter(|(at, (other, _))| *at < ALWAYS_ASKED || overdue.contains(other));
        let neighbours: BTreeMap<StorageId, Incarnation> = asked.map(|(_, &neighbour)| neighbour).collect();
        node.neighbours
            .lock()
            .ask(node.clock.now_ms(), &neighbours, HEARTBEAT_MS);
        under_way.retain(|asked, _| neighbours.get(&asked.0) == Some(&asked.1));
        for (other, process) in neighbours {
            let asking = Arc::clone(under_way.entry((other, process)).or_default());
            if asking.load(Ordering::Acquire) >= MAX_QUESTIONS {
                continue;
            }
            asking.fetch_add(1, Ordering::AcqRel);
            let (node, table) = (Arc::clone(&node), Arc::clone(&table));
            dfs_tasks::spawn(async move {
                if answers(&node, &table, other).await {
                    node.neighbours.lock().answered(other, node.clock.now_ms());
                }
                asking.fetch_sub(1, Ordering::AcqRel);
            });
        }
    }
}

/// Finds neighbours that answer this node, but could not be reached by a mount. A stateful firewall
/// passes servers that call each other, and a narrow link passes their small packets.
pub(crate) async fn entrances(node: Arc<Node>) {
    let mut turn = 0;
    let work = async {
        loop {
            dfs_tasks::beat::pause(KNOCK_EVERY).await;
            let (node, table) = (&node, &node.routing());
            let (all, mut asked) = (neighbours_in(table, node.id), node.neighbours.lock().doubted());
            turn = (turn + ALWAYS_ASKED) % all.len().max(1);
            asked.extend(
                all.iter()
                    .cycle()
                    .skip(turn)
                    .take(ALWAYS_ASKED)
                    .map(|(other, _)| *other),
            );
            let knock = |other| async move {
                let is_barred = node.network.transport.is_barred(table.address(other)?).await;
                let was_barred = node.neighbours.lock().is_barred(other);
                let entrance = if !is_barred {
                    Entrance::Open
                } else if was_barred || answers(node, table, other).await {
                    Entrance::Barred
                } else {
                    return None;
                };
                Some((other, entrance))
            };
            let found = futures_util::future::join_all(asked.into_iter().map(knock)).await;
            node.neighbours
                .lock()
                .note_entrances(&found.into_iter().flatten().collect());
        }
    };
    node.stopping.run_until_cancelled(work).await;
}
