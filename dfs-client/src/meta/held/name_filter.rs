//! A Bloom filter of the names in one directory.

use dfs_common::wire::namespace::{Attributes, NamespaceOp};
use dfs_common::{InodeId, ValidName};

/// One MiB. With a million names, the leader is asked about 2 % of the new ones.
const BITS: usize = 1 << 23;
const BITS_PER_NAME: usize = 4;

/// The names that a directory may have.
#[derive(Debug)]
pub(super) struct NameFilter {
    pub(super) directory: InodeId,
    pub(super) change: u64,
    bits: Vec<u8>,
}

impl NameFilter {
    pub(super) fn of<'a>(directory: &Attributes, names: impl Iterator<Item = &'a ValidName>) -> Self {
        let mut filter = Self {
            directory: directory.inode,
            change: directory.change,
            bits: vec![0; BITS / 8],
        };
        names.for_each(|name| filter.add(name));
        filter
    }

    fn add(&mut self, name: &ValidName) {
        for bit in bits_of(name) {
            self.bits[bit / 8] |= 1 << (bit % 8);
        }
    }

    pub(super) fn add_names_of(&mut self, op: &NamespaceOp) {
        let directory = self.directory;
        let names = op.names().filter(|(parent, _)| *parent == directory);
        names.for_each(|(_, name)| self.add(name));
    }

    pub(super) fn may_have(&self, name: &ValidName) -> bool {
        bits_of(name)
            .iter()
            .all(|bit| self.bits[bit / 8] & (1 << (bit % 8)) != 0)
    }
}

fn bits_of(name: &ValidName) -> [usize; BITS_PER_NAME] {
    let hash = blake3::hash(name.as_bytes());
    let (words, _) = hash.as_bytes().as_chunks();
    std::array::from_fn(|at| u32::from_le_bytes(words[at]) as usize % BITS)
}
