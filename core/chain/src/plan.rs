//! Plans the chains of the first table. Each node is in many chains, so that when it dies, its load
//! is spread over all other nodes.

use std::collections::BTreeMap;

use dfs_common::StorageId;

/// Fewest rounds. Each round makes every node the head of one chain, so with two rounds a dead
/// node's load as head goes to two successors.
const MIN_ROUNDS: usize = 2;

/// Most rounds. Logs are replayed with this function, so its result must never change.
const MAX_ROUNDS: usize = 8;

/// The members of each chain of a new table, head first. Empty when there are fewer nodes than
/// replicas.
///
/// This is a cyclic design: one round takes offsets `0, a, b, ..` and makes the chain
/// `(i, i + a, i + b, ..)` for each node `i`, so that every node is head, middle and tail equally
/// often. Each round uses the offsets whose differences have occurred least so far, so that every
/// pair of nodes shares about equally many chains. With three nodes, the result is all six
/// permutations.
#[must_use]
pub fn plan_chains(nodes: &[StorageId], replication: usize) -> Vec<Vec<StorageId>> {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes.dedup();
    let count = nodes.len();
    if replication == 0 || count < replication {
        return Vec::new();
    }
    // In each round a node shares chains with replication * (replication - 1) others. Use enough
    // rounds for it to share one with every other node.
    let met_in_a_round = (replication * (replication - 1)).max(1);
    let rounds = (count - 1).div_ceil(met_in_a_round).clamp(MIN_ROUNDS, MAX_ROUNDS);
    let mut offsets = Offsets::new(count);
    let mut chains = Vec::with_capacity(rounds * count);
    for _ in 0..rounds {
        let round = offsets.next_round(replication);
        chains.extend((0..count).map(|first| {
            round
                .iter()
                .map(|offset| nodes[(first + offset) % count])
                .collect::<Vec<_>>()
        }));
    }
    chains
}

/// Chooses offsets, and counts how often each difference has been used.
struct Offsets {
    count: usize,
    /// By difference: how often two nodes this far apart share a chain.
    met: BTreeMap<usize, usize>,
    /// By difference: how often the second node directly follows the first.
    followed: BTreeMap<usize, usize>,
    ties: SplitMix,
}

impl Offsets {
    fn new(count: usize) -> Self {
        Self {
            count,
            met: BTreeMap::new(),
            followed: BTreeMap::new(),
            ties: SplitMix(count as u64),
        }
    }

    fn apart(&self, from: usize, to: usize) -> usize {
        (to + self.count - from) % self.count
    }

    fn next_round(&mut self, replication: usize) -> Vec<usize> {
        let mut round = vec![0];
        while round.len() < replication {
            let last = round[round.len() - 1];
            let best = (1..self.count)
                .filter(|offset| !round.contains(offset))
                .map(|offset| {
                    let met: usize = round
                        .iter()
                        .map(|&other| self.met.get(&self.apart(other, offset)).copied().unwrap_or(0))
                        .sum();
                    let followed = self.followed.get(&self.apart(last, offset)).copied().unwrap_or(0);
                    ((met, followed, self.ties.next()), offset)
                })
                .min();
            let Some((_, offset)) = best else { break };
            for &other in &round {
                *self.met.entry(self.apart(other, offset)).or_default() += 1;
                *self.met.entry(self.apart(offset, other)).or_default() += 1;
            }
            *self.followed.entry(self.apart(last, offset)).or_default() += 1;
            round.push(offset);
        }
        round
    }
}

/// SplitMix64 (Steele, Lea, Flood 2014). We have our own generator because a library's may change
/// between versions, and the planned chains with it.
pub(super) struct SplitMix(pub(super) u64);

impl SplitMix {
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}
