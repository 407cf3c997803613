//! Signs changes of chunks, so that no member of a chain has to take its predecessor's word.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::wire::warrant::{Deed, Warrant};
use dfs_common::{Epoch, ErrorCode, Result};

use super::members::Ask;
use super::{Chunks, MemberAnswer};

impl Chunks {
    /// Sends a change, with a warrant if this client signs. It also begins to sign when a node
    /// refuses it, since a truncation that fails here has already taken effect in the metadata.
    pub(super) async fn drive_signed(
        &self,
        ask: &Ask<'_>,
        deed: &(dyn Fn() -> Result<Deed> + Sync),
        build: &(dyn Fn(Epoch, Option<Arc<Warrant>>) -> StorageRequest + Sync),
        payload: &[Bytes],
    ) -> Result<MemberAnswer> {
        let mut signs = self.signs.load(Ordering::Relaxed);
        loop {
            let warrant = match self.signer.as_ref().filter(|_| signs) {
                Some(signer) => Some(signer.warrant(deed()?)),
                None => None,
            };
            match self.drive(ask, &|epoch| build(epoch, warrant.clone()), payload).await {
                Err(error) if error.code == ErrorCode::Unauthorized && !signs && self.signer.is_some() => signs = true,
                Ok(answer) if signs => {
                    self.signs.store(true, Ordering::Relaxed);
                    return Ok(answer);
                }
                answer => return answer,
            }
        }
    }
}
