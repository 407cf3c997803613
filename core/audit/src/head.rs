//! Where the trail stands after a number of records: the chain of hashes, and the Merkle tree.

use sha2::{Digest, Sha256};

use crate::malformed::ParseError;

pub type Hash = [u8; 32];

/// No trail has as many records. A head that claims more is refused, so that counting on never
/// overflows.
const RECORDS_MAX: u64 = 1 << 56;

/// What depends on all records so far. Two trails with the same head have the same records.
#[derive(Clone, PartialEq, Eq, Default, derive_more::Debug)]
#[debug("Head({records} records, chain {:016x})", self.link())]
pub struct Head {
    records: u64,
    /// blake3 of this hash before the last record, and that record.
    chain: Hash,
    /// Roots of the complete subtrees, the largest first: one for each bit of `records` that is
    /// set.
    peaks: Vec<Hash>,
}

impl Head {
    /// The number of records, which is also the number of the next one.
    #[must_use]
    pub const fn records(&self) -> u64 {
        self.records
    }

    /// The first bytes of the chain's hash. They identify the place of a change.
    #[must_use]
    pub fn link(&self) -> u64 {
        let mut first = [0; 8];
        first.copy_from_slice(&self.chain[..8]);
        u64::from_be_bytes(first)
    }

    /// Adds a record, without a line break.
    pub fn push(&mut self, record: &str) {
        self.chain = blake3::hash(&[&self.chain, record.as_bytes()].concat()).into();
        let mut subtree: Hash = Sha256::new().chain_update([0]).chain_update(record).finalize().into();
        for _ in 0..self.records.trailing_ones() {
            if let Some(left) = self.peaks.pop() {
                subtree = parent(&left, &subtree);
            }
        }
        self.peaks.push(subtree);
        self.records += 1;
    }

    /// The root of the tree, as RFC 6962 defines it.
    #[must_use]
    pub fn root(&self) -> Hash {
        let mut peaks = self.peaks.iter().rev();
        let Some(&smallest) = peaks.next() else {
            return Sha256::digest([]).into();
        };
        peaks.fold(smallest, |right, left| parent(left, &right))
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.records.to_le_bytes()[..], &self.chain, self.peaks.as_flattened()].concat()
    }

    /// Reads a head, and returns the bytes after it.
    ///
    /// # Errors
    /// The bytes are too few, or the number of records is impossible.
    pub fn split_from(bytes: &[u8]) -> Result<(Self, &[u8]), ParseError> {
        let short = || ParseError::new("it is too short");
        let (records, rest) = bytes.split_first_chunk().ok_or_else(short)?;
        let (&chain, rest) = rest.split_first_chunk().ok_or_else(short)?;
        let records = u64::from_le_bytes(*records);
        if records > RECORDS_MAX {
            return Err(ParseError::new("it claims an impossible number of records"));
        }
        let length = records.count_ones() as usize * size_of::<Hash>();
        let (peaks, rest) = rest.split_at_checked(length).ok_or_else(short)?;
        let peaks: Vec<Hash> = peaks.as_chunks().0.to_vec();
        Ok((Self { records, chain, peaks }, rest))
    }
}

fn parent(left: &Hash, right: &Hash) -> Hash {
    let hasher = Sha256::new().chain_update([1]).chain_update(left).chain_update(right);
    hasher.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definition in RFC 6962, section 2.1.
    fn slow_root(records: &[String]) -> Hash {
        match records {
            [] => Sha256::digest([]).into(),
            [one] => Sha256::new().chain_update([0]).chain_update(one).finalize().into(),
            many => {
                let half = many.len().next_power_of_two() / 2;
                parent(&slow_root(&many[..half]), &slow_root(&many[half..]))
            }
        }
    }

    #[test]
    fn the_root_is_that_of_rfc_6962() {
        let records: Vec<String> = (0..70).map(|n| format!("record {n}")).collect();
        let mut head = Head::default();
        for (n, record) in records.iter().enumerate() {
            assert_eq!(head.root(), slow_root(&records[..n]), "{n} records");
            head.push(record);
            let bytes = [head.to_bytes(), b"rest".to_vec()].concat();
            assert_eq!(Head::split_from(&bytes), Ok((head.clone(), &b"rest"[..])));
            assert!(Head::split_from(&head.to_bytes()[..39]).is_err());
        }
    }

    #[test]
    fn a_head_with_an_impossible_number_of_records_is_refused() {
        let mut bytes = vec![0; 40 + 32 * 64];
        bytes[..8].copy_from_slice(&u64::MAX.to_le_bytes());
        assert!(Head::split_from(&bytes).is_err());
    }
}
