//! Reserved inode numbers that no file has got. A mount writes to a held file before it reports the
//! creation, so chains may have chunks under these numbers. The leader removes them.
//!
//! Invariant: a number is recorded only when it leaves its reservation, so no file can get it.

use std::ops::Range;

use dfs_common::wire::meta::UNREPORTED_MAX;
use dfs_common::{InodeId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::release::has_protocol_37;
use crate::store::{self, Overlay, Rows, StoreError, keys};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abandoned {
    pub since: Timestamp,
    pub numbers: Range<u64>,
}

impl Abandoned {
    pub(crate) fn key(&self) -> Vec<u8> {
        keys::abandoned(self.since, self.numbers.start)
    }
}

/// A mount uses its numbers in order, so only the first of them matter.
pub(crate) fn note<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    Range { start, end }: Range<InodeId>,
    since: Timestamp,
) -> Result<(), StoreError> {
    if start < end && has_protocol_37(rows)? {
        let numbers = start.0..end.0.min(start.0.saturating_add(UNREPORTED_MAX));
        let row = Abandoned { since, numbers };
        rows.put(row.key(), store::encode(&row)?);
    }
    Ok(())
}
