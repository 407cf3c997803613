//! Whether the cluster works without some of its servers.

use std::collections::BTreeSet;

use dfs_chain::{ChainEvent, next_chain};
use dfs_command::{Failure, Outcome};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ErrorCode, NodeName, Role};
use dfs_health::Loss;
use dfs_planner::Impact;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status;

/// What stopping nodes would do to one chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ChainImpact {
    pub chain: u32,
    /// Replicas that stay in sync without the nodes.
    pub left: usize,
    pub consequence: &'static str,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct OkToStop {
    pub ok: bool,
    pub effects: Vec<ChainImpact>,
    /// The roles whose groups would have no majority.
    pub groups: Vec<Role>,
    #[serde(skip)]
    pub advice: &'static str,
}

/// Chains that would refuse writes, or not answer at all, without these servers.
fn effects(status: &ClusterStatus, servers: &BTreeSet<NodeName>) -> Vec<ChainImpact> {
    let judged = status.routing.replicated().filter_map(|chain| {
        let stopped = chain
            .members
            .iter()
            .filter(|member| servers.contains(&member.node.into()));
        let downs: Vec<_> = stopped.map(|member| ChainEvent::Down(member.node)).collect();
        downs.first()?;
        let left = next_chain(chain, &downs).as_ref().unwrap_or(chain).serving().count();
        let consequence = match Impact::on_chain(left)? {
            Impact::WritesWait => "writes would wait",
            Impact::Unreadable | Impact::Halts => "no data could be read or written",
        };
        Some(ChainImpact {
            chain: chain.id.get(),
            left,
            consequence,
        })
    });
    let coded = status.routing.erasure_sets().filter_map(|set| {
        let stays = |chain: &&dfs_common::ChainInfo| chain.serving().any(|node| !servers.contains(&node.into()));
        let left = set.infos(&status.routing).filter(stays).count();
        (left < dfs_common::erasure::DATA_SHARDS.min(set.serving(&status.routing))).then_some(ChainImpact {
            chain: set.chain(0).get(),
            left,
            consequence: "its erasure-coded data could not be read",
        })
    });
    judged.chain(coded).collect()
}

fn without_majority(status: &ClusterStatus, servers: &BTreeSet<NodeName>) -> Vec<Role> {
    let view = status::view(status);
    let meta: Vec<_> = view.meta.members.iter().map(|it| (&it.name, it.state)).collect();
    let keys: Vec<_> = view.keys.iter().map(|it| (&it.name, it.state)).collect();
    let mut absent = servers | &dfs_health::cut_off(status, servers);
    absent.extend(status::joining_key_servers(status));
    let stays = |(name, state): &&(&String, &str)| {
        matches!(*state, "leader" | "follower") && name.parse().is_ok_and(|name| !absent.contains(&name))
    };
    let groups = [(Role::Meta, meta), (Role::Keys, keys)].into_iter();
    groups
        .filter(|(role, all)| {
            servers.iter().any(|it| it.role == *role) && all.iter().filter(stays).count() <= all.len() / 2
        })
        .map(|(role, _)| role)
        .collect()
}

pub(crate) async fn check(
    admin: &Admin,
    choose: impl FnOnce(&ClusterStatus) -> Outcome<BTreeSet<NodeName>>,
) -> Outcome<OkToStop> {
    let client = admin.status_client().await?;
    let known = client.status().await?;
    let servers = choose(&known)?;
    let nodes: BTreeSet<NodeName> = known.routing.nodes.keys().map(|&node| node.into()).collect();
    if let Some(name) = servers
        .iter()
        .find(|it| it.role == Role::Storage && !nodes.contains(it))
    {
        return Err(Failure::new(format!("{name} is not in the cluster; see: dfs status")).because(ErrorCode::NotFound));
    }
    let (effects, groups) = (effects(&known, &servers), without_majority(&known, &servers));
    Ok(OkToStop {
        ok: effects.is_empty() && groups.is_empty(),
        effects,
        groups,
        advice: advice(&known, &servers),
    })
}

/// What would let these servers stop.
fn advice(known: &ClusterStatus, servers: &BTreeSet<NodeName>) -> &'static str {
    let loss = Loss::of_groups(known, servers).or_else(|| Loss::of_chains(known, servers));
    let is_one_machine = dfs_health::machines(known).values().any(|it| it.servers == *servers);
    let can_spread = dfs_chain::Domains::of(&known.routing).count(dfs_chain::DomainKind::Machine) >= 3;
    let has_broken_link = !dfs_health::cut_off(known, servers).is_empty()
        || status::view(known).keys.iter().any(|it| it.state == "outside");
    match loss {
        Some(_) if !is_one_machine => "stop fewer at a time",
        Some(Loss::Chains(_)) if can_spread => "its chains must move to other machines first; see: dfs health detail",
        Some(loss) => loss.remedy(),
        None if dfs_health::silent_servers(known).any(|(name, _)| !servers.contains(&name)) => {
            "first start or replace what is down; see: dfs health detail"
        }
        None if has_broken_link => "first repair the network between the others; see: dfs health detail",
        None if known.routing.resyncs_paused => "replicas are out of sync, and copying is paused: dfs resync resume",
        None => "wait until the others have caught up; see: dfs health detail",
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::MetaId;
    use dfs_common::wire::backup::BackupState;
    use dfs_common::wire::keys::{KeyReport, WrapperKind};
    use dfs_common::wire::meta::DiskRoom;

    use super::*;

    #[test]
    fn a_key_server_that_does_not_vote_yet_makes_no_majority() {
        let name = |number| NodeName::new(Role::Keys, number);
        let with_third_at = |third: Option<u64>| {
            let mut status = status::tests::healthy();
            for (number, log_index) in [(1, Some(9)), (2, Some(9)), (3, third)] {
                let report = KeyReport {
                    wrapper: WrapperKind::Pkcs11,
                    wrapper_fault: None,
                    serves: number == 1,
                    has_custodians: false,
                    leads: number == 1,
                    address: "127.0.0.1:1".parse().unwrap(),
                    log_index,
                    is_behind: false,
                    unreached: [].into(),
                    room: DiskRoom {
                        total_bytes: 1 << 30,
                        free_bytes: 1 << 30,
                        kept_bytes: 0,
                    },
                    port_taken: false,
                    panics: None,
                    backups: BackupState::default(),
                    lost: None,
                };
                status.key_addresses.insert(MetaId(number), report.address);
                status.key_servers.push((name(number), Some(report)));
            }
            status
        };
        assert_eq!(without_majority(&with_third_at(Some(9)), &[name(1)].into()), []);
        assert_eq!(without_majority(&with_third_at(None), &[name(1)].into()), [Role::Keys]);
        assert_eq!(without_majority(&with_third_at(None), &[name(3)].into()), []);
    }

    #[test]
    fn stopping_too_many_is_seen_before() {
        let status = status::tests::healthy();
        let set = |nodes: &[u32]| {
            nodes
                .iter()
                .map(|&node| dfs_common::StorageId(node).into())
                .collect::<BTreeSet<_>>()
        };
        assert_eq!(effects(&status, &set(&[2])), []);
        assert_eq!(effects(&status, &set(&[4])), [], "in no chain");
        let two = effects(&status, &set(&[1, 2]));
        assert!(two.iter().all(|effect| effect.left < 2) && two.len() == 1, "{two:?}");
        assert_eq!(effects(&status, &set(&[1, 2, 3]))[0].left, 0);
    }
}
