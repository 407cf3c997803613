//! What must hold for all figures: better nodes, more nodes and more redundancy never make it
//! worse, and the order of nodes does not matter.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;

use dfs_planner::{
    Availability, Crews, Domain, FailureClass, Hours, Repair, Share, Subject, Topology, k_of_n, rank, unavailability,
};
use proptest::prelude::*;

fn share() -> impl Strategy<Value = Share> {
    (0.0..=1.0_f64).prop_map(|share| Share::try_from(share).unwrap())
}

fn subject() -> impl Strategy<Value = Subject> {
    let class = prop::sample::select(FailureClass::ALL.to_vec());
    (class, share(), 0.1..3.0_f64, 1..9_usize, "[a-z]{1,4}").prop_map(
        |(failure, cpu_load, criticality, redundancy, name)| Subject {
            name,
            failure,
            cpu_load,
            criticality,
            redundancy,
        },
    )
}

/// Sums of many terms may differ in the last digits.
fn at_most(a: Availability, b: Availability) -> bool {
    a.down() >= b.down() - 1e-12
}

/// Nodes with random services and racks, as lines of a topology file.
fn topology() -> impl Strategy<Value = Vec<String>> {
    let node = (
        0..3_usize,
        share(),
        prop::sample::subsequence(vec!["A", "B", "C", "dfs-meta", "dfs-storage"], 0..=5),
        prop::option::of(0..3_u8),
    );
    prop::collection::vec(node, 3..8).prop_map(|nodes| {
        let lines = nodes
            .into_iter()
            .enumerate()
            .map(|(index, (class, load, services, rack))| {
                // Three nodes offer everything, so that no service lacks nodes.
                let services = if index < 3 {
                    vec!["A", "B", "C", "dfs-meta", "dfs-storage"]
                } else {
                    services
                };
                let rack = rack.map_or(String::new(), |rack| format!("rack = \"r{rack}\"\n"));
                format!(
                    "[[node]]\nname = \"n{index}\"\nfailure = \"{}\"\ncpu_load = {}\nservices = {services:?}\n{rack}",
                    FailureClass::ALL[class],
                    load.get()
                )
            });
        lines.collect()
    })
}

fn read(nodes: &[String]) -> Topology {
    toml::from_str(&format!(
        "{}[service.B]\nneeds = [\"A\"]\n[service.A]\nneeds = [\"dfs-storage\"]\nnodes_needed = 2\n",
        nodes.concat()
    ))
    .unwrap()
}

proptest! {
    #[test]
    fn better_nodes_make_a_better_group(n in 1..12_usize, k in 1..12_usize, p in share(), q in share(), beta in share()) {
        prop_assume!(k <= n);
        let (worse, better) = if p > q { (p, q) } else { (q, p) };
        let group = |down: Share| {
            let node = Availability::from_down(down.get());
            (k_of_n(k, n, node), unavailability(&[Domain::new(n, node, beta)], k))
        };
        prop_assert!(at_most(group(worse).0, group(better).0));
        prop_assert!(at_most(group(worse).1, group(better).1));
    }

    #[test]
    fn more_nodes_or_a_smaller_quorum_make_a_better_group(n in 1..12_usize, k in 1..12_usize, p in share()) {
        let node = Availability::from_down(p.get());
        prop_assert!(at_most(k_of_n(k, n, node), k_of_n(k, n + 1, node)));
        prop_assert!(at_most(k_of_n(k + 1, n, node), k_of_n(k, n, node)));
    }

    #[test]
    fn the_order_of_domains_does_not_matter(sizes in prop::collection::vec(1..4_usize, 1..5), k in 1..8_usize, p in share(), beta in share()) {
        let node = Availability::from_down(p.get());
        let mut domains: Vec<_> = sizes.iter().map(|&size| Domain::new(size, node, beta)).collect();
        let before = unavailability(&domains, k);
        domains.reverse();
        prop_assert!((unavailability(&domains, k).down() - before.down()).abs() < 1e-12);
    }

    #[test]
    fn with_a_crew_for_each_node_repair_is_the_binomial_distribution(n in 1..9_usize, k in 1..9_usize, mttf in 1.0..1e5, mttr in 0.1..1e3) {
        prop_assume!(k <= n);
        let repair = |crews| Repair { mttf: Hours::new(mttf).unwrap(), mttr: Hours::new(mttr).unwrap(), crews };
        let each = repair(Crews::ForEach);
        let expected = k_of_n(k, n, each.node()).down();
        let found = each.k_of_n(k, n).down();
        prop_assert!((found - expected).abs() <= 1e-9 * expected, "{found} {expected}");
        prop_assert!(at_most(repair(Crews::One).k_of_n(k, n), each.k_of_n(k, n)));
        prop_assert!(repair(Crews::One).until_all_are_down(n) <= each.until_all_are_down(n));
        prop_assert!(each.until_all_are_down(n) < each.until_all_are_down(n + 1));
    }

    #[test]
    fn risk_falls_with_redundancy_and_rises_with_load(node in subject(), load in share()) {
        let safer = Subject { redundancy: node.redundancy + 1, ..node.clone() };
        prop_assert!(safer.risk() <= node.risk());
        let other = Subject { cpu_load: load, ..node.clone() };
        let (low, high) = if load > node.cpu_load { (&node, &other) } else { (&other, &node) };
        prop_assert!(low.risk() <= high.risk());
    }

    #[test]
    fn the_ranking_does_not_depend_on_the_order(nodes in prop::collection::vec(subject(), 0..9).prop_shuffle()) {
        let mut known = BTreeSet::new();
        let nodes: Vec<_> = nodes.into_iter().filter(|node| known.insert(node.name.clone())).collect();
        let reversed: Vec<_> = nodes.iter().rev().cloned().collect();
        prop_assert_eq!(rank(nodes), rank(reversed));
    }

    #[test]
    fn services_stop_the_same_way_in_every_order(nodes in topology()) {
        // Chains follow the order of the nodes, so they are left out.
        let losses = |nodes: &[String]| {
            let topology = read(nodes);
            let losses = topology.system().losses().into_iter().map(|mut loss| {
                loss.nodes.sort();
                loss.stops.retain(|stop| matches!(stop.part, dfs_planner::Part::Service(_) | dfs_planner::Part::Metadata));
                loss.stops.retain(|stop| stop.because_of.is_none());
                (loss.rack, loss.nodes, loss.stops)
            });
            losses.filter(|(_, _, stops)| !stops.is_empty()).collect::<BTreeSet<_>>()
        };
        let reversed: Vec<_> = nodes.iter().rev().cloned().collect();
        prop_assert_eq!(losses(&nodes), losses(&reversed));
    }
}
