//! What the planner says about a running cluster, from the status that its leader sends.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_chain::{ClusterEvent, apply};
use dfs_common::wire::health::{AsideCause, StandsAside};
use dfs_common::wire::meta::{ClusterStatus, DamageCount, MetaStatus, Panicked, Panics, StorageStatus};
use dfs_common::{ClusterId, Incarnation, Level, MetaId, NodeName, RoutingTable, StorageId, StoreId};
use dfs_planner::{Crews, Goal, Hours, Repair, Share, changes, live, rank};

/// Three metadata servers, and storage nodes, on these machines.
fn cluster(storage: u32, machine: impl Fn(u32) -> u8) -> ClusterStatus {
    let address = |machine| SocketAddr::from(([10, 0, 0, machine], 7100));
    let mut routing = RoutingTable::default();
    let joined = (1..=storage).map(|node| ClusterEvent::NodeUp {
        node: StorageId(node),
        incarnation: Incarnation(1),
        store: StoreId([1; 16]),
        address: address(machine(node)),
    });
    apply(&mut routing, &joined.collect::<Vec<_>>());
    let server = |id: u32| MetaStatus {
        address: address(machine(id)),
        matched_log_index: Some(9),
        alive: true,
        room: None,
    };
    let node = |id: u32| StorageStatus {
        address: address(machine(id)),
        alive: true,
        total_bytes: 1 << 40,
        used_bytes: 1 << 30,
        fault: None,
        aside: None,
        short: None,
        damage: DamageCount::default(),
        replaced: Vec::new(),
    };
    ClusterStatus {
        muted: Vec::new(),
        cluster: ClusterId([1; 16]),
        leader: Some(MetaId(2)),
        term: 3,
        log_index: 9,
        meta: (1..=3).map(|id| (MetaId(u64::from(id)), server(id))).collect(),
        storage: (1..=storage).map(|id| (StorageId(id), node(id))).collect(),
        routing,
        resyncs: Vec::new(),
        sessions: 1,
        inodes: 2,
        orphans: 0,
        clocks: Vec::new(),
        old_addresses: Vec::new(),
        keepers: Vec::new(),
        ports_taken: Vec::new(),
        panicked: Vec::new(),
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

/// Name, risk and signs of the riskiest node.
fn first(status: &ClusterStatus, cpu: &[(&str, &str)]) -> (String, String, String) {
    let system = live::system(status);
    let cpu: BTreeMap<NodeName, Share> = cpu
        .iter()
        .map(|(name, load)| (name.parse().unwrap(), load.parse().unwrap()))
        .collect();
    let nodes = live::nodes(status, &system, &cpu);
    let first = rank(nodes.iter().map(|node| node.subject.clone()).collect()).swap_remove(0);
    let signs = nodes.into_iter().find(|node| node.subject.name == first.subject.name);
    let risk = format!("{:.3} {}", first.risk, first.level.as_str());
    (first.subject.name, risk, signs.unwrap().signs.join(", "))
}

#[test]
fn the_node_that_is_loaded_or_degraded_comes_first() {
    let healthy = cluster(3, |id| id as u8);
    assert_eq!(first(&healthy, &[]).1, "2.625 low");
    assert_eq!(first(&healthy, &[("storage-2", "85")]).0, "storage-2");
    let of = |change: &dyn Fn(&mut ClusterStatus)| {
        let mut status = healthy.clone();
        change(&mut status);
        let (name, risk, signs) = first(&status, &[]);
        format!("{name}: {risk}: {signs}")
    };
    let down = |status: &mut ClusterStatus| {
        let event = ClusterEvent::NodeDown {
            node: StorageId(3),
            incarnation: Incarnation(1),
        };
        apply(&mut status.routing, &[event]);
        status.storage.get_mut(&StorageId(3)).unwrap().alive = false;
    };
    assert_eq!(of(&down), "storage-3: 10.500 critical: does not answer");
    let aside = |status: &mut ClusterStatus| {
        down(status);
        status.storage.get_mut(&StorageId(3)).unwrap().aside = Some(StandsAside {
            cause: AsideCause::Slow,
            reason: "its disk is slow".to_owned(),
        });
    };
    assert_eq!(of(&aside), "storage-3: 6.000 critical: stands aside: its disk is slow");
    let full = |status: &mut ClusterStatus| status.storage.get_mut(&StorageId(1)).unwrap().used_bytes = 1 << 40;
    assert_eq!(of(&full), "storage-1: 3.000 medium: its disk is full");
    let damaged = |status: &mut ClusterStatus| status.storage.get_mut(&StorageId(2)).unwrap().damage.open = 4;
    assert_eq!(of(&damaged), "storage-2: 7.500 critical: 4 chunks are damaged");
    let server = |status: &mut ClusterStatus| status.meta.get_mut(&MetaId(3)).unwrap().alive = false;
    assert_eq!(of(&server), "meta-3: 7.000 critical: does not answer");
    let bug = |status: &mut ClusterStatus| {
        let panics = Panics {
            count: 1,
            last: "at a.rs:1".to_owned(),
        };
        let whose = "meta-1".to_owned();
        status.panicked.push(Panicked { whose, panics });
    };
    assert_eq!(of(&bug), "meta-1: 3.500 high: met a bug within the last hour");
}

fn goal(target: &str) -> Goal {
    Goal {
        target: target.parse().unwrap(),
        nodes: Repair {
            mttf: "990h".parse().unwrap(),
            mttr: "10h".parse().unwrap(),
            crews: Crews::ForEach,
        },
        beta: "10".parse().unwrap(),
        disk_mttf: "50y".parse().unwrap(),
        refill: Hours::new(1.0).unwrap(),
    }
}

#[test]
fn a_cluster_is_compared_with_the_goal() {
    let reasons = |status: &ClusterStatus, target| {
        let changes = changes(status, &goal(target)).into_iter();
        changes.map(|change| change.why).collect::<Vec<_>>().join("\n")
    };
    let mut separate = cluster(4, |id| id as u8);
    assert!(reasons(&separate, "99.9").starts_with("files with the write level ONE"));
    separate.routing.write_floor = Some(Level::Quorum);
    assert_eq!(reasons(&separate, "99.9"), "");
    let more = reasons(&separate, "99.999");
    assert_eq!(
        more,
        "even on machines of their own, the metadata group would be up 99.9702 % of the time"
    );

    // Two of five servers on one machine stop nothing alone, but can fail together.
    let mut five = separate.clone();
    for (id, machine) in [(4, 4), (5, 4)] {
        let mut server = five.meta[&MetaId(1)].clone();
        server.address = ([10, 0, 0, machine], 7100).into();
        five.meta.insert(MetaId(id), server);
    }
    assert_eq!(
        reasons(&five, "99.999"),
        "2 of 5 metadata servers are on 10.0.0.4: they can fail together"
    );

    let together = reasons(&cluster(3, |_| 1), "99.9");
    for reason in [
        "3 of 3 metadata servers are on 10.0.0.1",
        "6 chains have two or more replicas on one machine",
        "no storage node can take the place",
    ] {
        assert!(together.contains(reason), "{together}");
    }
}

#[test]
fn a_spare_node_makes_chains_more_available() {
    let goal = goal("99.999");
    let three = goal.forecast(&cluster(3, |id| id as u8));
    let four = goal.forecast(&cluster(4, |id| id as u8));
    assert_eq!((three.has_spare, four.has_spare), (false, true));
    assert_eq!(three.chain.to_string(), "99.9702 %");
    assert!(four.chain.meets(goal.target), "{}", four.chain);
    assert_eq!((three.copysets, four.copysets), (1, 4));
    assert!(four.lost_in_a_year < three.lost_in_a_year);
    let one_machine = goal.forecast(&cluster(3, |_| 1));
    assert!(one_machine.lost_in_a_year > 1_000.0 * three.lost_in_a_year);
}
