//! Which release's rules a command follows. All servers must compute the same rows, so a new rule
//! waits until the upgrade is finalized.

use crate::store::{self, Rows, StoreError, keys};

/// Whether the cluster has left protocol 36 behind.
pub(crate) fn has_protocol_37<R: Rows + ?Sized>(rows: &R) -> Result<bool, StoreError> {
    Ok(store::get::<u32, _>(rows, &keys::PROTOCOL)? >= Some(37))
}
