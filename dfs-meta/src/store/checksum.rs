//! The checksum of all rows of a database, which a start checks.
//!
//! A damaged value would not open anyway, but nobody would notice a missing row. The checksum
//! covers sealed bytes, so a start and a compaction decrypt nothing. It guards against accidents
//! only; servers compare the [`digest`](super::digest).

use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use dfs_tasks::tolerated;

/// Threads that check the rows. Each also waits for the disk, so they help even on two cores.
const CHECKING_THREADS: usize = 8;

/// How often the keys of a table are halved. Most rows are in a few tables.
const HALVINGS: u32 = 5;

/// Key of the checksum. It sorts after the keys of all rows.
pub(super) const CHECKSUM_KEY: [u8; 2] = [0xff, 0x01];

pub(super) type OpenError = Box<dyn std::error::Error + Send + Sync>;

/// What one row adds to the checksum. A batch can update a sum from its own rows alone, and the
/// order of rows does not matter.
fn weight(key: &[u8], sealed: &[u8]) -> u128 {
    // In one piece, so that blake3 works on several chunks at once.
    let hash = blake3::hash(&[&(key.len() as u64).to_le_bytes(), key, sealed].concat());
    let mut first = [0; 16];
    first.copy_from_slice(&hash.as_bytes()[..16]);
    u128::from_le_bytes(first)
}

/// The checksum and the size of all rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sum {
    checksum: u128,
    /// Size of all keys and sealed values.
    pub(super) bytes: u64,
}

impl Sum {
    /// The value of [`CHECKSUM_KEY`].
    pub(super) const fn recorded(self) -> [u8; 16] {
        self.checksum.to_le_bytes()
    }

    pub(super) fn add(&mut self, key: &[u8], sealed: &[u8]) {
        self.checksum = self.checksum.wrapping_add(weight(key, sealed));
        self.bytes += (key.len() + sealed.len()) as u64;
    }

    pub(super) fn replace(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(sealed) = old {
            self.checksum = self.checksum.wrapping_sub(weight(key, sealed));
            self.bytes = self.bytes.saturating_sub((key.len() + sealed.len()) as u64);
        }
        if let Some(sealed) = new {
            self.add(key, sealed);
        }
    }
}

/// A key about halfway between two, if they differ.
fn middle(first: &[u8], last: &[u8]) -> Vec<u8> {
    let shared = first.iter().zip(last).take_while(|(low, high)| low == high).count();
    let number = |key: &[u8]| u64::from_be_bytes(std::array::from_fn(|at| key.get(shared + at).map_or(0, |it| *it)));
    [&first[..shared], &number(first).midpoint(number(last)).to_be_bytes()].concat()
}

/// Adds keys that divide the rows in `from..to`.
fn halve(tree: &sled::Tree, (from, to): (&[u8], &[u8]), times: u32, keys: &mut Vec<Vec<u8>>) -> sled::Result<()> {
    if times > 0
        && let Some((first, _)) = tree.range(from..to).next().transpose()?
        && let Some((last, _)) = tree.get_lt(to)?.filter(|(last, _)| *last > first)
    {
        let key = middle(&first, &last);
        halve(tree, (from, &key), times - 1, keys)?;
        halve(tree, (&key, to), times - 1, keys)?;
        keys.push(key);
    }
    Ok(())
}

type Range = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Ranges that have each possible key once. A table is the keys with the same first byte.
fn ranges(tree: &sled::Tree) -> sled::Result<Vec<Range>> {
    let mut keys = Vec::new();
    for table in 0..u8::MAX {
        halve(tree, (&[table], &[table + 1]), HALVINGS, &mut keys)?;
    }
    keys.sort_unstable();
    keys.dedup();
    let starts = std::iter::once(Bound::Unbounded).chain(keys.iter().cloned().map(Bound::Included));
    let ends = keys.iter().cloned().map(Bound::Excluded).chain([Bound::Unbounded]);
    Ok(starts.zip(ends).collect())
}

/// Takes ranges until none is left, and adds up their rows.
fn sum_of_ranges(tree: &sled::Tree, ranges: &[Range], next: &AtomicUsize) -> sled::Result<Sum> {
    let mut sum = Sum::default();
    while let Some(range) = ranges.get(next.fetch_add(1, Ordering::Relaxed)) {
        for row in tree.range(range.clone()) {
            let (key, value) = row?;
            if key != CHECKSUM_KEY {
                sum.add(&key, &value);
            }
        }
    }
    Ok(sum)
}

/// Computes the sum of all rows, and checks it against the checksum of the last batch.
pub(super) fn checked_sum(tree: &sled::Tree) -> Result<Sum, OpenError> {
    // sled's search backwards panics on a few keys, also in a sound database.
    let ranges = tolerated(|| ranges(tree)).unwrap_or_else(|_| Ok(vec![(Bound::Unbounded, Bound::Unbounded)]))?;
    let next = AtomicUsize::new(0);
    let read = || tolerated(|| sum_of_ranges(tree, &ranges, &next));
    let parts = thread::scope(|scope| {
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, read).ok();
        let others: Vec<_> = (1..CHECKING_THREADS).filter_map(spawn).collect();
        let mut parts = vec![read()];
        parts.extend(others.into_iter().map(|other| other.join().flatten()));
        parts
    });
    let mut sum = Sum::default();
    for part in parts {
        let part = part.map_err(|_| "reading it panicked on damaged files")??;
        sum.checksum = sum.checksum.wrapping_add(part.checksum);
        sum.bytes += part.bytes;
    }
    let recorded = match tree.get(CHECKSUM_KEY)? {
        Some(bytes) => u128::from_le_bytes((*bytes).try_into().map_err(|_| "its checksum has a wrong length")?),
        None => 0,
    };
    if recorded == sum.checksum {
        Ok(sum)
    } else {
        Err("its rows do not add up to its checksum: some are lost or damaged".into())
    }
}

/// Updates the checksum after a test has changed rows behind the store's back.
#[cfg(test)]
pub(crate) fn mend_checksum(tree: &sled::Tree) {
    let mut sum = Sum::default();
    for (key, value) in tree.iter().flatten().filter(|(key, _)| key != &CHECKSUM_KEY) {
        sum.add(&key, &value);
    }
    tree.insert(CHECKSUM_KEY, &sum.checksum.to_le_bytes()).unwrap();
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn tree_with(keys: impl IntoIterator<Item = Vec<u8>>) -> sled::Db {
        let tree = sled::Config::new().temporary(true).open().unwrap();
        for key in keys {
            tree.insert(key, &[1]).unwrap();
        }
        mend_checksum(&tree);
        tree
    }

    #[test]
    fn one_large_table_is_shared_by_all_threads() {
        let tree = tree_with((1_000..5_000_u64).map(|number| [b"i", &number.to_be_bytes()[..]].concat()));
        let rows = ranges(&tree).unwrap().into_iter().map(|it| tree.range(it).count());
        assert!(rows.max().unwrap() <= 4_000 / CHECKING_THREADS / 2);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn every_row_is_checked_once(
            keys in btree_set(vec(prop::sample::select(&[0_u8, 2, 0xff][..]), 0..14), 1..400),
            lost in any::<prop::sample::Index>(),
        ) {
            let tree = tree_with(keys.clone());
            let bytes: u64 = keys.iter().map(|key| key.len() as u64 + 1).sum();
            prop_assert_eq!(checked_sum(&tree).unwrap().bytes, bytes);
            tree.remove(keys.iter().nth(lost.index(keys.len())).unwrap()).unwrap();
            prop_assert!(checked_sum(&tree).is_err());
        }
    }
}
