//! What the metadata leader knows about the cluster.

use std::collections::BTreeSet;

use dfs_command::{Outcome, config};
use dfs_common::wire::keys::WrapperKind;
use dfs_common::wire::meta::{ClusterStatus, ResyncProgress};
use dfs_common::{ChainInfo, Duty, ErrorCode, NodeName, RetryClass, Role};
use dfs_health::{Finding, Health, findings};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::Empty;
use crate::names::{meta_name, storage_name};

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct StatusView {
    pub health: Health,
    pub cluster: String,
    pub meta: MetaView,
    pub keys: Vec<KeyServerView>,
    pub storage: Vec<StorageView>,
    pub chains: Vec<ChainView>,
    pub resyncs: Vec<ResyncView>,
    pub gateways: Vec<GatewayView>,
    pub sessions: u64,
    pub inodes: u64,
    pub orphans: u64,
    pub findings: Vec<Finding>,
    /// No leader was reached. That is an answer for health, and an error for `dfs status`.
    #[serde(skip)]
    pub unreached: Option<dfs_common::Error>,
}

#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct MetaView {
    pub leader: Option<String>,
    pub term: u64,
    pub log_index: u64,
    pub members: Vec<MetaMemberView>,
    /// The group is in Byzantine mode, and `leader` is its primary.
    pub byzantine: bool,
}

#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct MetaMemberView {
    pub name: String,
    pub machine: Option<String>,
    pub address: String,
    pub state: &'static str,
    pub log_index: Option<u64>,
    /// Space used on its disk, by any program.
    pub used_bytes: Option<u64>,
    pub total_bytes: Option<u64>,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct KeyServerView {
    pub name: String,
    pub machine: Option<String>,
    pub address: String,
    pub state: &'static str,
    pub log_index: Option<u64>,
    pub wrapper: Option<WrapperKind>,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct StorageView {
    pub name: String,
    pub machine: Option<String>,
    pub address: String,
    pub state: &'static str,
    pub used_bytes: u64,
    pub total_bytes: u64,
    /// The duty that an administrator gave it: `active`, `draining`, `maintenance`.
    pub duty: &'static str,
    /// `None` until the upgrade to protocol 37 is finalized.
    pub class: Option<dfs_common::ClassName>,
    pub fault: Option<String>,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct GatewayView {
    /// Its machine and address.
    pub name: String,
    pub state: &'static str,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ChainView {
    pub id: u32,
    pub epoch: u64,
    pub members: Vec<ChainMemberView>,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ChainMemberView {
    pub name: String,
    pub state: String,
    /// Has everything that was acknowledged at QUORUM, so the chain can continue with this member
    /// alone.
    pub complete: bool,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ResyncView {
    pub chain: u32,
    pub to: String,
    pub chunks_done: u64,
    pub chunks_total: u64,
    pub bytes_done: u64,
    pub bytes_total: u64,
}

impl ResyncView {
    /// Progress in bytes if there are any, otherwise in chunks.
    pub fn percent(&self) -> u64 {
        let of = |done: u64, total: u64| (u128::from(done.min(total)) * 100 / u128::from(total.max(1))) as u64;
        match (self.bytes_total, self.chunks_total) {
            (0, 0) => 100,
            (0, chunks) => of(self.chunks_done, chunks),
            (bytes, _) => of(self.bytes_done, bytes),
        }
    }
}

pub(crate) const fn duty(duty: Duty) -> &'static str {
    match duty {
        Duty::Active => "active",
        Duty::Draining => "draining",
        Duty::Maintenance => "maintenance",
    }
}

pub(crate) fn chain_view(chain: &ChainInfo) -> ChainView {
    ChainView {
        id: chain.id.get(),
        epoch: chain.epoch.get(),
        members: chain
            .members
            .iter()
            .map(|member| ChainMemberView {
                name: storage_name(member.node),
                state: member.state.to_string(),
                complete: chain.complete().any(|node| node == member.node),
            })
            .collect(),
    }
}

pub(crate) fn resync_view(resync: &ResyncProgress) -> ResyncView {
    ResyncView {
        chain: resync.chain.get(),
        to: storage_name(resync.to),
        chunks_done: resync.chunks_done,
        chunks_total: resync.chunks_total,
        bytes_done: resync.bytes_done,
        bytes_total: resync.bytes_total,
    }
}

pub(crate) fn machine_of(status: &ClusterStatus, server: NodeName) -> Option<String> {
    Some(status.routing.locations.get(&server)?.machine.clone())
}

fn key_server_views(status: &ClusterStatus) -> Vec<KeyServerView> {
    let reports = || {
        status
            .key_servers
            .iter()
            .filter_map(|(name, report)| Some((*name, report.as_ref()?)))
    };
    let views = status.key_addresses.iter().map(|(id, address)| {
        let name = NodeName::new(Role::Keys, id.0);
        let report = reports().find(|(other, _)| *other == name).map(|(_, report)| report);
        let state = match report {
            None if status.locked_out.contains_key(&name) => "locked-out",
            None if status.unheard.contains(&name) => "unknown",
            None => "down",
            Some(report) if report.leads => "leader",
            Some(_) if reports().any(|(_, other)| other.unreached.contains(id)) => "outside",
            Some(_) => "follower",
        };
        KeyServerView {
            machine: machine_of(status, name),
            name: name.to_string(),
            address: address.to_string(),
            state,
            log_index: report.and_then(|report| report.log_index),
            wrapper: report.map(|report| report.wrapper),
        }
    });
    views.collect()
}

pub fn view(status: &ClusterStatus) -> StatusView {
    let findings = findings(status);
    StatusView {
        health: Health::of(&findings),
        cluster: status.cluster.to_string(),
        keys: key_server_views(status),
        meta: MetaView {
            leader: status.leader.map(meta_name),
            byzantine: status.byzantine,
            term: status.term,
            log_index: status.log_index,
            members: status
                .meta
                .iter()
                .map(|(&id, member)| MetaMemberView {
                    machine: machine_of(status, id.into()),
                    name: meta_name(id),
                    address: member.address.to_string(),
                    state: match (member.alive, status.leader == Some(id)) {
                        (_, true) => "leader",
                        (true, false) => "follower",
                        (false, false) => "down",
                    },
                    log_index: member.matched_log_index,
                    used_bytes: member.room.map(|room| room.total_bytes.saturating_sub(room.free_bytes)),
                    total_bytes: member.room.map(|room| room.total_bytes),
                })
                .collect(),
        },
        storage: status
            .storage
            .iter()
            .map(|(&id, node)| StorageView {
                machine: machine_of(status, id.into()),
                name: storage_name(id),
                class: status.routing.classes.nodes.get(&id).copied(),
                address: node.address.to_string(),
                state: match (&node.fault, &node.aside, node.alive) {
                    _ if !node.replaced.is_empty() => "replaced",
                    (Some(_), _, _) => "faulty",
                    (None, Some(_), _) => "aside",
                    (None, None, true) => "up",
                    (None, None, false) => "down",
                },
                used_bytes: node.used_bytes,
                total_bytes: node.total_bytes,
                duty: duty(status.routing.nodes.get(&id).map_or(Duty::Active, |info| info.duty)),
                fault: node
                    .fault
                    .clone()
                    .or_else(|| node.aside.as_ref().map(|aside| aside.reason.clone())),
            })
            .collect(),
        chains: status.routing.chains.values().map(chain_view).collect(),
        resyncs: status.resyncs.iter().map(resync_view).collect(),
        gateways: status
            .gateways
            .iter()
            .map(|gateway| GatewayView {
                name: gateway.name.clone(),
                state: if gateway.is_down() { "down" } else { "up" },
            })
            .collect(),
        sessions: status.sessions,
        inodes: status.inodes,
        orphans: status.orphans,
        unreached: None,
        findings,
    }
}

/// Whether a mount is of use, even if the cluster is not healthy.
pub fn usable(status: &ClusterStatus) -> bool {
    use dfs_common::HealthCode::{KeysLost, MetaNearlyFull, StorageFull};
    let is_cured_by_removals = |finding: &Finding| matches!(finding.code, KeysLost | StorageFull | MetaNearlyFull);
    findings(status)
        .iter()
        .all(|finding| finding.severity < Health::Failed || is_cured_by_removals(finding))
}

/// Key servers that run, but cannot help to elect a leader before they have caught up.
pub fn joining_key_servers(status: &ClusterStatus) -> impl Iterator<Item = NodeName> {
    let servers = status.key_servers.iter();
    servers.filter_map(|(name, report)| report.as_ref()?.log_index.is_none().then_some(*name))
}

/// The status. Without a leader, only what is known without one.
pub(crate) async fn fetch(admin: &Admin, _: &Empty) -> Outcome<StatusView> {
    let (client, mut loaded) = (admin.status_client().await?, admin.loaded()?.clone());
    let (status, mut upgrade) = (client.status().await, None);
    if status.is_ok() && loaded.config.node.is_none() {
        upgrade = client.upgrade_status().await.ok();
        if loaded.config.follow_moves {
            // On a machine without a mount, nothing else keeps this file up to date.
            let _ = dfs_command::moves::follow_once(&mut loaded).await;
        }
    }
    match status {
        Err(error) if error.code == ErrorCode::NotLeader || error.retry_class() != RetryClass::Fatal => {
            let roll = dfs_command::moves::greet_group(&loaded).await;
            let answered = roll.map_or_default(|it| it.answered);
            if answered.is_empty() && error.code != ErrorCode::NotLeader {
                return Err(error.into());
            }
            Ok(without_leader(&loaded, &answered, error))
        }
        other => {
            let mut view = view(&other?);
            view.findings
                .extend(upgrade.and_then(|it| Finding::open_upgrade(it.protocol)));
            Ok(view)
        }
    }
}

fn without_leader(loaded: &config::ClusterFile, answered: &BTreeSet<NodeName>, error: dfs_common::Error) -> StatusView {
    let (mut findings, mut members) = (vec![Finding::no_leader()], Vec::new());
    for (id, address) in loaded.config.meta_addresses() {
        let (name, is_down) = (meta_name(id), !answered.contains(&id.into()));
        if is_down {
            let detail = format!("{name} ({address}) does not answer");
            let remedy = "on its machine: dfs machine start".to_owned();
            findings.push(Finding::new(dfs_common::HealthCode::MetaDown, &name, detail, remedy));
        }
        members.push(MetaMemberView {
            name,
            address: address.to_string(),
            state: if is_down { "down" } else { "unknown" },
            ..MetaMemberView::default()
        });
    }
    StatusView {
        health: Health::Failed,
        cluster: loaded.config.cluster.clone(),
        keys: Vec::new(),
        meta: MetaView {
            members,
            byzantine: loaded.config.byzantine,
            ..MetaView::default()
        },
        storage: Vec::new(),
        chains: Vec::new(),
        resyncs: Vec::new(),
        gateways: Vec::new(),
        sessions: 0,
        inodes: 0,
        orphans: 0,
        unreached: Some(error).filter(|it| it.code != ErrorCode::NotLeader),
        findings,
    }
}

pub(crate) async fn status(admin: &Admin, request: &Empty) -> Outcome<StatusView> {
    let mut view = fetch(admin, request).await?;
    view.unreached.take().map_or(Ok(view), |error| Err(error.into()))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use dfs_common::wire::meta::{DamageCount, MetaStatus, StorageStatus};
    use dfs_common::{
        ChainId, ChainMember, ChainTableId, ClusterId, Epoch, MemberState, MetaId, RoutingTable, StorageId,
    };

    pub(crate) fn healthy() -> ClusterStatus {
        let address = "127.0.0.1:1".parse().unwrap();
        let members = (1..=3).map(|node| ChainMember::new(StorageId(node), MemberState::Serving));
        let chain = ChainInfo {
            id: ChainId(1),
            epoch: Epoch(4),
            settled: true,
            rest: dfs_common::Rest::default(),
            headed: Epoch(1),
            revived: Epoch(1),
            members: members.collect(),
        };
        let meta = MetaStatus {
            address,
            matched_log_index: Some(9),
            alive: true,
            room: None,
        };
        let node = StorageStatus {
            address,
            alive: true,
            total_bytes: 10,
            used_bytes: 1,
            fault: None,
            aside: None,
            short: None,
            damage: DamageCount::default(),
            replaced: Vec::new(),
        };
        ClusterStatus {
            cluster: ClusterId([1; 16]),
            leader: Some(MetaId(2)),
            term: 3,
            log_index: 9,
            meta: (1..=3).map(|id| (MetaId(id), meta.clone())).collect(),
            storage: (1..=3).map(|id| (StorageId(id), node.clone())).collect(),
            routing: RoutingTable {
                chains: [(ChainId(1), chain)].into(),
                default_table: Some(ChainTableId(1)),
                ..RoutingTable::default()
            },
            resyncs: Vec::new(),
            sessions: 1,
            inodes: 2,
            orphans: 0,
            clocks: Vec::new(),
            old_addresses: Vec::new(),
            keepers: Vec::new(),
            ports_taken: Vec::new(),
            panicked: Vec::new(),
            muted: Vec::new(),
            key_servers: Vec::new(),
            lacks_key_service: false,
            expiring: Vec::new(),
            key_addresses: [].into(),
            unheard: Vec::new(),
            locked_out: [].into(),
            unconfirmed: Vec::new(),
            short_trail: None,
            overdue: Vec::new(),
            late_feeds: std::collections::BTreeMap::new(),
            slow_links: Vec::new(),
            gateways: Vec::new(),
            byzantine: false,
            banned: Vec::new(),
            outvoted: Vec::new(),
        }
    }

    fn with_states(states: [MemberState; 3]) -> ClusterStatus {
        let mut status = healthy();
        for chain in status.routing.chains.values_mut() {
            for (member, state) in chain.members.iter_mut().zip(states) {
                member.state = state;
            }
        }
        status
    }

    #[test]
    fn health_is_the_worst_finding() {
        use MemberState::{Offline, Serving, Syncing, Waiting};
        let health = |status: &ClusterStatus| view(status).health;
        assert_eq!(health(&healthy()), Health::Ok);
        assert_eq!(health(&with_states([Serving, Serving, Syncing])), Health::Degraded);
        assert!(usable(&with_states([Serving, Serving, Offline])));
        assert_eq!(health(&with_states([Serving, Offline, Offline])), Health::Failed);
        assert_eq!(health(&with_states([Waiting, Waiting, Offline])), Health::Failed);
        let mut leaderless = healthy();
        leaderless.leader = None;
        assert_eq!(health(&leaderless), Health::Failed);
        let mut one_away = healthy();
        one_away
            .meta
            .values_mut()
            .for_each(|member| member.alive = member.address.port() == 0);
        assert_eq!(health(&one_away), Health::Degraded);
        let mut faulty = healthy();
        faulty
            .storage
            .values_mut()
            .for_each(|node| node.fault = Some("EIO".into()));
        assert_eq!(health(&faulty), Health::Degraded);
        let mut rotten = healthy();
        rotten.storage.values_mut().for_each(|node| node.damage.open = 1);
        assert_eq!(health(&rotten), Health::Degraded);
        rotten.storage.values_mut().for_each(|node| node.damage.lost = 1);
        assert_eq!(health(&rotten), Health::Failed);
        let mut new = healthy();
        new.routing.default_table = None;
        assert_eq!(health(&new), Health::Failed);
        assert!(!usable(&new));
    }

    #[test]
    fn the_json_has_the_promised_names() {
        let json = serde_json::to_value(view(&healthy())).unwrap();
        assert_eq!(json["health"], "ok");
        assert_eq!(json["meta"]["leader"], "meta-2");
        assert_eq!(json["meta"]["members"][0]["name"], "meta-1");
        assert_eq!(json["storage"][0]["name"], "storage-1");
        assert_eq!(json["storage"][0]["state"], "up");
        assert_eq!(json["storage"][0]["used_bytes"], 1);
        assert_eq!(json["storage"][0]["total_bytes"], 10);
        assert_eq!(json["chains"][0]["id"], 1);
        assert_eq!(json["chains"][0]["epoch"], 4);
        assert_eq!(json["chains"][0]["members"][2]["name"], "storage-3");
        assert_eq!(json["chains"][0]["members"][2]["state"], "serving");
    }

    #[test]
    fn progress_in_percent() {
        let resync = |chunks: (u64, u64), bytes: (u64, u64)| ResyncView {
            chain: 1,
            to: "storage-1".into(),
            chunks_done: chunks.0,
            chunks_total: chunks.1,
            bytes_done: bytes.0,
            bytes_total: bytes.1,
        };
        assert_eq!(resync((0, 0), (0, 0)).percent(), 100);
        assert_eq!(resync((1, 4), (0, 0)).percent(), 25);
        assert_eq!(resync((1, 4), (50, 100)).percent(), 50);
        assert_eq!(resync((1, 4), (200, 100)).percent(), 100);
    }
}
