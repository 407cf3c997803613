//! How likely it is that data is lost, given the chains as they are.
//!
//! Data is lost when every disk with a copy of it is lost. The disks of one chain are a *copyset*.
//! Few different copysets mean that few combinations of failures lose anything (Cidon et al.,
//! "Copysets", USENIX ATC 2013).

use std::collections::BTreeSet;

use dfs_chain::{ChainEvent, next_chain};
use dfs_common::erasure::{DATA_SHARDS, ErasureSet};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, Rest, RoutingTable, StorageId};
use itertools::Itertools;

use crate::figures::{Hours, Share};
use crate::repair::{Crews, Repair};

/// The copysets of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copies {
    sets: BTreeSet<Vec<StorageId>>,
    nodes: usize,
}

/// How disks fail.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Disks {
    pub mttf: Hours,
    /// Mean time until another disk has the whole copy again.
    pub mttr: Hours,
    /// The share of losses that hit all disks of a machine.
    pub beta: Share,
}

impl Copies {
    /// Chains that no node serves are left out: they wait for a disk already.
    #[must_use]
    pub fn of(routing: &RoutingTable) -> Self {
        let coded = routing.erasure_sets().flat_map(|set| shard_sets(routing, set));
        Self {
            sets: routing.replicated().filter_map(copyset).chain(coded).collect(),
            nodes: routing.nodes.len(),
        }
    }

    /// Number of different copysets.
    #[must_use]
    pub fn count(&self) -> usize {
        self.sets.len()
    }

    /// The probability that something is lost when three nodes, chosen at random, lose their disks
    /// at the same moment. Exact while every chain has three copies, otherwise an upper bound.
    #[must_use]
    pub fn lost_with_three(&self) -> f64 {
        let all = choose(self.nodes, REPLICATION_TARGET);
        if all == 0.0 {
            return 0.0;
        }
        let with = |set: &Vec<StorageId>| {
            let others = REPLICATION_TARGET.checked_sub(set.len());
            others.map_or(0.0, |others| choose(self.nodes - set.len(), others))
        };
        (self.sets.iter().map(with).sum::<f64>() / all).min(1.0)
    }

    /// The probability that something is lost within a year: an upper bound that is close as long
    /// as repairs are much faster than failures. `machine` tells which disks can fail together.
    #[must_use]
    pub fn lost_in_a_year<M: Ord>(&self, disks: Disks, machine: impl Fn(StorageId) -> M) -> f64 {
        let repair = Repair {
            mttf: disks.mttf,
            mttr: disks.mttr,
            crews: Crews::One,
        };
        let losses_an_hour = self.sets.iter().map(|set| {
            let alone = repair
                .until_all_are_down(set.len())
                .map_or(0.0, |time| 1.0 / time.get());
            let machines: BTreeSet<M> = set.iter().map(|&node| machine(node)).collect();
            let together = if machines.len() == 1 {
                disks.beta.get() / disks.mttf.get()
            } else {
                0.0
            };
            alone + together
        });
        -(-losses_an_hour.sum::<f64>() * Hours::YEAR.get()).exp_m1()
    }
}

/// The smallest set of members whose disks hold every copy, according to `next_chain`. `None` if no
/// node serves the chain.
fn copyset(chain: &ChainInfo) -> Option<Vec<StorageId>> {
    let chain = ChainInfo {
        // Within a second after a write, every serving member has it.
        settled: true,
        rest: Rest::default().next(),
        ..chain.clone()
    };
    chain.head()?;
    let mut set: Vec<StorageId> = chain.members.iter().map(|member| member.node).collect();
    let is_lost = |set: &[StorageId]| {
        let events: Vec<_> = set.iter().map(|&node| ChainEvent::Lost(node)).collect();
        next_chain(&chain, &events).is_some_and(|next| next.head().is_none())
    };
    for member in &chain.members {
        let others: Vec<_> = set.iter().copied().filter(|&node| node != member.node).collect();
        if is_lost(&others) {
            set = others;
        }
    }
    set.sort_unstable();
    Some(set)
}

/// The sets of nodes whose loss leaves an erasure set with three shards.
fn shard_sets(routing: &RoutingTable, set: ErasureSet) -> Vec<Vec<StorageId>> {
    let heads: Vec<_> = set.infos(routing).filter_map(ChainInfo::head).sorted().collect();
    let too_many = (heads.len() + 1).checked_sub(DATA_SHARDS).filter(|&count| count > 0);
    too_many.map_or_default(|count| heads.into_iter().combinations(count).collect())
}

/// Number of ways to choose `some` of `all`.
fn choose(all: usize, some: usize) -> f64 {
    if some > all {
        return 0.0;
    }
    (0..some).map(|i| (all - i) as f64 / (i + 1) as f64).product()
}
