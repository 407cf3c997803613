//! I6: no request of a stale epoch is served. A node that answers a client with success is a
//! serving member according to the group's latest decision (no lease outlives a removal), and it is
//! in the epoch of the request.
//!
//! There is one exception. If a chain has no complete member left, a healthy member may answer
//! reads at ONE until it learns of that, as long as the chain stands still. Nothing was
//! acknowledged that this member could lack.

use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChainId, Epoch, Level, MemberState, RoutingTable, StorageId};
use dfs_replica::target;

use crate::messages::is_clients;
use crate::world::World;

impl World {
    /// Checks a successful answer of a node.
    pub(crate) fn watch_answer(&mut self, at: usize, request: &StorageRequest) {
        self.watch.answers += 1;
        self.watch_word(at);
        let Some((chain, epoch)) = target(request) else { return };
        let own = self.nodes[at].chain(chain).map(|member| member.epoch());
        let mine = own.is_some_and(|own| own == epoch || matches!(request, StorageRequest::Mutate(_)) && own > epoch);
        if !mine {
            self.fail(
                "I6",
                format!(
                    "storage-{} in epoch {own:?} answers a request of epoch {epoch}: {request:?}",
                    at + 1
                ),
            );
        }
        if is_clients(request) {
            let table = self.group.decided();
            let id = self.nodes[at].id;
            let at_one = matches!(request, StorageRequest::Read { level: Level::One, .. });
            let is_serving = table
                .chain(chain)
                .is_some_and(|chain| chain.state_of(id) == Some(MemberState::Serving));
            if !(is_serving || at_one && self.has_stopped(&table, chain, id, epoch)) {
                self.fail(
                    "I6",
                    format!(
                        "storage-{} is no longer a serving member of chain {chain}, but answers {request:?}",
                        at + 1
                    ),
                );
            }
        }
    }

    /// Whether the chain has stopped since `epoch`, in which this member served, and has not been
    /// revived.
    fn has_stopped(&self, table: &RoutingTable, chain: ChainId, member: StorageId, epoch: Epoch) -> bool {
        let restored = self.watch.restored.get(&chain);
        table.chain(chain).is_some_and(|chain| {
            chain.head().is_none()
                && restored.is_none_or(|&restored| restored <= epoch)
                && chain.state_of(member) == Some(MemberState::Waiting)
        })
    }
}
