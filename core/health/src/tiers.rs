//! Findings about classes and erasure sets.

use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::units::readable_size;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ClassName, HealthCode, MemberState, NodeName};

use super::findings::{Findings, degraded_remedy};

/// A tier with less of its space free is short of room.
const FREE_PERCENT_MIN: u64 = 15;

/// The total and used bytes that the nodes have reported.
pub fn disks(status: &ClusterStatus) -> dfs_chain::Disks {
    let reported = status.storage.iter().filter(|(_, it)| it.total_bytes > 0);
    reported
        .map(|(&id, it)| (id, (it.total_bytes, it.used_bytes)))
        .collect()
}

impl Findings {
    pub(super) fn shards(&mut self, status: &ClusterStatus) {
        let routing = &status.routing;
        for chain in routing.shard_chains().filter(|chain| chain.head().is_none()) {
            let Some((set, _)) = chain.id.shard() else { continue };
            let (serving, name) = (set.serving(routing), &format!("chain {}", chain.id));
            let detail = format!("{name}: {serving} of the {SHARDS} shards of its erasure set can be read");
            let builder = chain.in_state(MemberState::Waiting).next().map(NodeName::from);
            if serving >= DATA_SHARDS {
                let waiting = builder.map(|node| format!("wait while {node} rebuilds its shards"));
                self.add(
                    HealthCode::ChainDegraded,
                    name,
                    detail,
                    waiting.unwrap_or_else(|| degraded_remedy(status, chain)),
                );
            } else if let Some(member) = chain.members.first() {
                let node = NodeName::from(member.node);
                let remedy = format!(
                    "start the nodes that are down, with their disks; if three shards are lost for good: dfs node \
                     accept-data-loss {node}"
                );
                self.add(
                    HealthCode::ChainFailed,
                    name,
                    format!("{detail}, and {DATA_SHARDS} are needed"),
                    remedy,
                );
            }
        }
    }

    pub(super) fn classes(&mut self, status: &ClusterStatus) {
        let (routing, disks) = (&status.routing, disks(status));
        let mut named = Vec::new();
        for tier in routing.classes.tiers().into_iter().rev() {
            let (room, name) = (
                dfs_chain::capacity(routing, tier, &disks),
                ClassName::text_of(tier.class),
            );
            let is_reported = routing.nodes.keys().all(|node| disks.contains_key(node));
            let detail = match dfs_chain::shortage(routing, tier) {
                Some(shortage) => shortage.cause(),
                None if is_reported && room.free_bytes < room.total_bytes / 100 * FREE_PERCENT_MIN => {
                    let [free, total] = [room.free_bytes, room.total_bytes].map(readable_size);
                    format!("{tier} has {free} of {total} free")
                }
                None => continue,
            };
            if !named.contains(&tier.class) {
                let remedy =
                    "add disks of this class (dfs machine add, dfs class assign), or move files away: dfs tier move";
                self.add(HealthCode::ClassShort, &format!("class {name}"), detail, remedy);
                named.push(tier.class);
            }
        }
    }
}
