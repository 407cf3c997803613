//! A session's use of the key service.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, FileAttributes};
use dfs_common::{ErrorCode, InodeId, Result};
use dfs_crypto::BlockCipher;
use dfs_net::BoxFuture;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Session;

/// Time for one attempt to fetch keys in the background. Programs that need others wait for it.
const REFRESH_DEADLINE: Duration = Duration::from_secs(10);

impl Session {
    pub(crate) async fn cipher(
        &self,
        attributes: &Attributes,
        file: &FileAttributes,
        deadline: Instant,
    ) -> Result<Arc<BlockCipher>> {
        if let Some(cipher) = self.keys.known_cipher(attributes, file)? {
            return Ok(cipher);
        }
        Box::pin(self.keys.cipher((&self.leader, self.id()), attributes, file, deadline)).await
    }

    /// Makes sure that this session has a KEK for new files in a directory.
    pub(crate) fn prepare_keys(&self, directory: InodeId, deadline: Instant) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            loop {
                let session = self.id();
                let claim = self.keys.claim(session, directory);
                if !self.keys.is_prepared(claim) {
                    // The key service asks the group about the directory.
                    self.wait_reported(deadline).await?;
                }
                match self.keys.prepare(claim, deadline).await {
                    Err(error) if error.code == ErrorCode::SessionExpired => self.renewed(session, deadline).await?,
                    outcome => return outcome,
                }
            }
        })
    }

    /// Fetches keys again when a keep-alive says so, until `stop`. After a failure, the next
    /// keep-alive says so again.
    pub(crate) async fn keep_keys(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            let mut has_failed = false;
            loop {
                self.keys.outdated().await;
                let deadline = Instant::now() + REFRESH_DEADLINE;
                let outcome = self
                    .keys
                    .refresh(self.id(), deadline, self.wait_reported(deadline))
                    .await;
                if let (Err(error), false) = (&outcome, has_failed) {
                    tracing::warn!("this mount goes on with the keys that it has: {error}");
                }
                has_failed = outcome.is_err();
            }
        };
        stop.run_until_cancelled(work).await;
    }
}
