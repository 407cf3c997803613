//! Pins the figures of the example in docs/guides/planner.md.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use dfs_planner::{Availability, Deployment, EXAMPLE, FailureClass, Topology, k_of_n, rank};

/// Rank, node, risk, level, failure class, CPU load in percent.
const RISKS: [(usize, &str, &str, &str, &str, &str); 5] = [
    (1, "Core1", "8.190", "critical", "byzantine", "65 %"),
    (2, "Cloud1", "3.744", "high", "omission", "72 %"),
    (3, "Core2", "3.192", "medium", "crash", "57 %"),
    (4, "Edge2", "2.400", "low", "omission", "50 %"),
    (5, "Edge1", "2.079", "low", "crash", "45 %"),
];

#[test]
fn example_nodes_are_ranked_by_risk() {
    let topology: Topology = toml::from_str(EXAMPLE).unwrap();
    let ranked = rank(topology.subjects());
    assert_eq!(ranked.len(), RISKS.len());
    for (node, expected) in ranked.iter().zip(RISKS) {
        let risk = format!("{:.3}", node.risk);
        let load = node.subject.cpu_load.to_string();
        let class = node.subject.failure.to_string();
        let found = (
            node.rank,
            node.subject.name.as_str(),
            risk.as_str(),
            node.level.as_str(),
        );
        assert_eq!((found.0, found.1, found.2, found.3, &*class, &*load), expected);
    }
}

#[test]
fn the_other_load_of_core2_gives_the_other_risk() {
    let text = EXAMPLE.replace("cpu_load = 0.57", "cpu_load = 0.57\nother_cpu_load = 0.58");
    let topology: Topology = toml::from_str(&text).unwrap();
    let at = topology.nodes().iter().position(|node| node.name == "Core2").unwrap();
    let mut core2 = topology.subjects().swap_remove(at);
    core2.cpu_load = topology.nodes()[at].other_cpu_load.unwrap();
    assert_eq!(format!("{:.3}", core2.risk()), "3.248");
}

#[test]
fn replicas_and_availability_for_one_failure_match_the_example() {
    let node: Availability = "99.0".parse().unwrap();
    for (failure, replicas, quorum, availability) in [
        (FailureClass::Crash, 3, 2, "99.9702 %"),
        (FailureClass::Omission, 2, 1, "99.99 %"),
        // Less than 2 of 3: both stop at the second failure, and four nodes fail more often.
        (FailureClass::Byzantine, 4, 3, "99.9408 %"),
    ] {
        let one = Deployment::new(failure, 1);
        assert_eq!((one.replicas, one.quorum), (replicas, quorum), "{failure}");
        assert_eq!(one.availability(node).to_string(), availability, "{failure}");
    }
    assert_eq!(format!("{:.2}", k_of_n(2, 3, node).percent()), "99.97");
    assert_eq!(format!("{:.2}", k_of_n(3, 4, node).percent()), "99.94");
    let five_nines: Availability = "99.999".parse().unwrap();
    assert_eq!(five_nines.down_a_year().unwrap().to_string(), "5 min 16 s");
}
