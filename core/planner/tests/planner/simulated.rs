//! Simulations that roll dice for every node, against the formulas. Seeds are fixed. The results
//! must be within four standard errors.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;

use dfs_chain::{ChainEvent, ClusterEvent, apply, next_chain};
use dfs_common::{ChainInfo, Incarnation, Rest, RoutingTable, StorageId, StoreId};
use dfs_planner::{Availability, Copies, Crews, Disks, Domain, Hours, Repair, Share, k_of_n, unavailability};

/// SplitMix64 (Steele, Lea, Flood 2014).
struct Dice(u64);

impl Dice {
    fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// From 0 to 1, both excluded.
    fn share(&mut self) -> f64 {
        ((self.number() >> 11) as f64 + 0.5) / (1_u64 << 53) as f64
    }

    /// The time until something happens that happens `rate` times an hour.
    fn hours(&mut self, rate: f64) -> f64 {
        -self.share().ln() / rate
    }
}

#[track_caller]
fn assert_within_interval(samples: &[f64], expected: f64) {
    let count = samples.len() as f64;
    let mean = samples.iter().sum::<f64>() / count;
    let variance = samples.iter().map(|sample| (sample - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let error = (variance / count).sqrt();
    assert!(
        (mean - expected).abs() < 4.0 * error,
        "{mean} +- {error} instead of {expected}"
    );
}

#[test]
fn at_least_k_of_n_are_up_as_often_as_computed() {
    let (down, beta) = (0.1, 0.3);
    let node = Availability::from_down(down);
    let mut dice = Dice(1);
    for (domains, needed) in [(&[1, 1, 1][..], 2), (&[1, 1, 1, 1], 3), (&[3], 2), (&[2, 1, 2], 3)] {
        let together = beta * down;
        let alone = (down - together) / (1.0 - together);
        let samples: Vec<f64> = (0..200_000)
            .map(|_| {
                let mut up = 0;
                for &nodes in domains {
                    let domain_is_up = nodes == 1 || dice.share() > together;
                    let node_is_down = if nodes == 1 { down } else { alone };
                    up += (0..nodes)
                        .filter(|_| dice.share() > node_is_down && domain_is_up)
                        .count();
                }
                f64::from(u8::from(up < needed))
            })
            .collect();
        let parts = domains
            .iter()
            .map(|&nodes| Domain::new(nodes, node, Share::try_from(beta).unwrap()));
        let computed = unavailability(&parts.collect::<Vec<_>>(), needed);
        assert_within_interval(&samples, computed.down());
        if domains.iter().all(|&nodes| nodes == 1) {
            assert_within_interval(&samples, k_of_n(needed, domains.len(), node).down());
        }
    }
}

/// Fails and repairs disks until `is_lost`. Returns the hours that took. One disk is repaired after
/// the other.
fn until_lost(dice: &mut Dice, disks: u32, repair: Repair, is_lost: impl Fn(&[StorageId]) -> bool) -> f64 {
    let mut hours = 0.0;
    let mut lost: Vec<StorageId> = Vec::new();
    while !is_lost(&lost) {
        let failures = f64::from(disks - lost.len() as u32) / repair.mttf.get();
        let repairs = if lost.is_empty() { 0.0 } else { 1.0 / repair.mttr.get() };
        hours += dice.hours(failures + repairs);
        if dice.share() * (failures + repairs) < repairs {
            lost.remove(0);
            continue;
        }
        let sound: Vec<_> = (1..=disks).map(StorageId).filter(|disk| !lost.contains(disk)).collect();
        lost.push(sound[(dice.number() % sound.len() as u64) as usize]);
    }
    hours
}

#[test]
fn all_copies_are_lost_after_the_time_that_the_markov_model_says() {
    let repair = Repair {
        mttf: Hours::new(100.0).unwrap(),
        mttr: Hours::new(10.0).unwrap(),
        crews: Crews::One,
    };
    let mut dice = Dice(2);
    let samples: Vec<f64> = (0..5_000)
        .map(|_| until_lost(&mut dice, 3, repair, |lost| lost.len() == 3))
        .collect();
    assert_within_interval(&samples, repair.until_all_are_down(3).unwrap().get());
}

fn cluster(nodes: u32) -> RoutingTable {
    let mut routing = RoutingTable::default();
    let joined = (1..=nodes).map(|node| ClusterEvent::NodeUp {
        node: StorageId(node),
        incarnation: Incarnation(1),
        store: StoreId([1; 16]),
        address: ([10, 0, 0, node as u8], 1).into(),
    });
    apply(&mut routing, &joined.collect::<Vec<_>>());
    routing
}

/// Whether these disks had all copies of a chain.
fn loses_data(routing: &RoutingTable, lost: &[StorageId]) -> bool {
    let events: Vec<_> = lost.iter().map(|&node| ChainEvent::Lost(node)).collect();
    routing.chains.values().any(|chain| {
        let at_rest = ChainInfo {
            rest: Rest(1),
            ..chain.clone()
        };
        next_chain(&at_rest, &events).is_some_and(|next| next.head().is_none())
    })
}

#[test]
fn three_disks_at_once_lose_data_as_often_as_computed() {
    let mut dice = Dice(3);
    for nodes in [3, 4, 9, 12] {
        let routing = cluster(nodes);
        let samples: Vec<f64> = (0..4_000)
            .map(|_| {
                let mut lost = BTreeSet::new();
                while lost.len() < 3 {
                    lost.insert(StorageId(1 + (dice.number() % u64::from(nodes)) as u32));
                }
                f64::from(u8::from(loses_data(&routing, &lost.into_iter().collect::<Vec<_>>())))
            })
            .collect();
        let computed = Copies::of(&routing).lost_with_three();
        if nodes < 5 {
            assert!(
                samples.iter().all(|&lost| lost > 0.5) && computed > 1.0 - 1e-12,
                "{nodes} nodes"
            );
        } else {
            assert_within_interval(&samples, computed);
        }
    }
}

#[test]
fn a_cluster_loses_data_as_often_in_a_year_as_computed() {
    let routing = cluster(6);
    let repair = Repair {
        mttf: Hours::new(10_000.0).unwrap(),
        mttr: Hours::new(100.0).unwrap(),
        crews: Crews::One,
    };
    let disks = Disks {
        mttf: repair.mttf,
        mttr: repair.mttr,
        beta: Share::default(),
    };
    let a_year = Copies::of(&routing).lost_in_a_year(disks, |node| node);
    let computed = -Hours::YEAR.get() / (-a_year).ln_1p();
    let mut dice = Dice(4);
    let samples: Vec<f64> = (0..400)
        .map(|_| {
            until_lost(&mut dice, 6, repair, |lost| {
                lost.len() > 2 && loses_data(&routing, lost)
            })
        })
        .collect();
    assert_within_interval(&samples, computed);
}
