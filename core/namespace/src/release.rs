//! Which release's rules a command follows. All servers must compute the same rows, so a new rule
//! waits until the upgrade is finalized.

use dfs_common::VolumeId;

use crate::store::{self, Rows, StoreError, keys};

/// Whether the cluster has left protocol 36 behind.
pub(crate) fn has_protocol_37<R: Rows + ?Sized>(rows: &R) -> Result<bool, StoreError> {
    Ok(store::get::<u32, _>(rows, &keys::PROTOCOL)? >= Some(37))
}

/// The first volume whose files are indexed. `None`: nothing is indexed yet, neither users nor
/// tokens. Finalizing the upgrade to protocol 37 builds those indexes.
pub(crate) fn first_indexed<R: Rows + ?Sized>(rows: &R) -> Result<Option<VolumeId>, StoreError> {
    store::get_often(rows, &keys::INDEXED)
}

pub(crate) fn has_indexes<R: Rows + ?Sized>(rows: &R) -> Result<bool, StoreError> {
    Ok(first_indexed(rows)?.is_some())
}
