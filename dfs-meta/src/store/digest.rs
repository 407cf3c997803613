//! The digest of the plain rows, which is equal on all servers that have the same state.
//!
//! Its [`LtHash`] is a sealed row of every batch. So it reveals nothing on the disk, a start only
//! reads it, and a compaction copies it like any other row (docs/internals/metadata.md).

use dfs_crypto::LtHash;
use dfs_namespace::store::{StoreError, keys};

/// Key of the row. It sorts after [`keys::END`], so no scan of the state finds it.
pub(super) const DIGEST_KEY: [u8; 2] = [0xff, 0x00];

/// Identifies a state. Servers at the same position must have the same digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// The position of the consensus engine; `None` before the first command.
    pub position: Option<Vec<u8>>,
    pub digest: blake3::Hash,
}

/// Records that the plain value of a row has changed. The position belongs to the engine and is
/// left out, so the digest covers exactly the rows of a snapshot.
pub(super) fn update(hash: &mut LtHash, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) -> Result<(), StoreError> {
    if key == keys::POSITION {
        return Ok(());
    }
    old.map_or(Ok(()), |old| hash.remove(key, old))
        .and_then(|()| new.map_or(Ok(()), |new| hash.add(key, new)))
        .map_err(|source| StoreError::Backend {
            doing: "hashing a row",
            source: Box::new(source),
        })
}

/// Computes the digest from all rows.
#[cfg(test)]
pub(super) fn from_scratch(rows: &[dfs_namespace::store::Row]) -> blake3::Hash {
    let mut hash = LtHash::EMPTY;
    for (key, value) in rows {
        hash.add(key, value).unwrap();
    }
    hash.digest()
}
