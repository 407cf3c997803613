//! How much data files can really hold, in each tier.

use std::collections::BTreeMap;

use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::wire::namespace::StatFs;
use dfs_common::{ClassName, RoutingTable, Scheme, StorageId, Tier};

use super::domains::Domains;

/// The total and the used bytes of each storage node.
pub type Disks = BTreeMap<StorageId, (u64, u64)>;

/// The figures for `statfs` in each class that is in use. `None` stands for all disks.
pub type Usage = BTreeMap<Option<ClassName>, StatFs>;

pub fn usage(routing: &RoutingTable, disks: &Disks) -> Usage {
    let classes = routing.classes.tiers().into_iter().map(|tier| tier.class);
    let of = |class| (class, capacity(routing, Tier::replicas(class), disks));
    classes.chain([None]).map(of).collect()
}

/// What files could use if all went to this tier. No node has two copies or shards of a chunk, and
/// neither has a failure domain if there are enough. (The state fills in `inodes`.)
pub fn capacity(routing: &RoutingTable, tier: Tier, disks: &Disks) -> StatFs {
    let (width, data) = match tier.scheme {
        Scheme::Replicas => (REPLICATION_TARGET, 1),
        Scheme::Coded => (SHARDS, DATA_SHARDS as u64),
    };
    let domains = Domains::of_class(routing, tier.class);
    let kind = domains.widest(width);
    let mut sums: BTreeMap<usize, (u64, u64)> = BTreeMap::new();
    for (&node, &(total, used)) in disks
        .iter()
        .filter(|(node, _)| routing.classes.admits(**node, tier.class))
    {
        let sum = sums
            .entry(kind.map_or(node.0 as usize, |kind| domains.number(node, kind)))
            .or_default();
        *sum = (
            sum.0.saturating_add(total),
            sum.1.saturating_add(total.saturating_sub(used)),
        );
    }
    StatFs {
        free_inodes: None,
        total_bytes: spreadable(sums.values().map(|sum| sum.0).collect(), width).saturating_mul(data),
        free_bytes: spreadable(sums.values().map(|sum| sum.1).collect(), width).saturating_mul(data),
        inodes: 0,
    }
}

/// Each of the largest places holds one of `width` parts at most, and the others must hold the
/// rest.
fn spreadable(mut bytes: Vec<u64>, width: usize) -> u64 {
    bytes.sort_unstable_by(|a, b| b.cmp(a));
    let without = |largest: usize| {
        let rest = bytes
            .iter()
            .skip(largest)
            .fold(0_u64, |sum, &bytes| sum.saturating_add(bytes));
        rest / (width - largest) as u64
    };
    // A cluster that is just starting shows what it has.
    (0..width)
        .filter(|&largest| largest == 0 || bytes.len() >= width)
        .map(without)
        .min()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(disks: &[(u64, u64)]) -> (u64, u64) {
        let disks = (1..).map(StorageId).zip(disks.iter().copied()).collect();
        let found = capacity(&RoutingTable::default(), Tier::default(), &disks);
        (found.total_bytes, found.free_bytes)
    }

    #[test]
    fn every_byte_needs_three_places() {
        assert_eq!(figures(&[]), (0, 0));
        assert_eq!(figures(&[(300, 30); 3]), (300, 270));
        assert_eq!(figures(&[(300, 0), (300, 290), (900, 0)]), (300, 10));
        assert_eq!(figures(&[(300, 0); 6]), (600, 600));
        assert_eq!(figures(&[(300, 0), (300, 0), (300, 0), (9_000, 0)]), (450, 450));
    }
}
