//! The figures for `statfs`: how much data files can really hold. Pure.

use std::collections::BTreeMap;

use dfs_chain::{DomainKind, Domains};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::wire::namespace::StatFs;
use dfs_common::{RoutingTable, StorageId};

/// Computes what files can use from the total and used bytes of each storage node. No node has two
/// copies of a byte, and neither has a failure domain if there are enough. (The state fills in
/// `inodes`.)
pub(in crate::service) fn stat_fs(
    routing: &RoutingTable,
    disks: impl Iterator<Item = (StorageId, (u64, u64))>,
) -> StatFs {
    let domains = Domains::of(routing);
    let kind = DomainKind::ALL
        .into_iter()
        .rfind(|&kind| domains.count(kind) >= REPLICATION_TARGET);
    let mut sums: BTreeMap<usize, (u64, u64)> = BTreeMap::new();
    for (node, (total, used)) in disks {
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
        total_bytes: replicable(sums.values().map(|sum| sum.0).collect()),
        free_bytes: replicable(sums.values().map(|sum| sum.1).collect()),
        inodes: 0,
    }
}

/// Each of the largest places holds one copy at most, and the others must hold the rest.
fn replicable(mut bytes: Vec<u64>) -> u64 {
    bytes.sort_unstable_by(|a, b| b.cmp(a));
    let without = |largest: usize| {
        let rest = bytes
            .iter()
            .skip(largest)
            .fold(0_u64, |sum, &bytes| sum.saturating_add(bytes));
        rest / (REPLICATION_TARGET - largest) as u64
    };
    // A cluster that is just starting shows what it has.
    (0..REPLICATION_TARGET)
        .filter(|&largest| largest == 0 || bytes.len() >= REPLICATION_TARGET)
        .map(without)
        .min()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(disks: &[(u64, u64)]) -> (u64, u64) {
        let found = stat_fs(
            &RoutingTable::default(),
            (1..).map(StorageId).zip(disks.iter().copied()),
        );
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
