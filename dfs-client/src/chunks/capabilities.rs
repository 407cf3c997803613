//! Shows storage nodes that the user of this mount may use a file.

use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{Capability, DataId, Result};
use tokio::time::Instant;

use super::Chunks;
use super::delivery::ATTEMPT;
use super::members::{Ask, Member};

impl Chunks {
    /// The capabilities for a request. Once a node has the one for reserved numbers, writes to
    /// further new files need none of their own.
    async fn capabilities(
        &self,
        request: &StorageRequest,
        ask: &Ask<'_>,
        deadline: Instant,
    ) -> Result<Vec<Capability>> {
        let mut all = Vec::new();
        if let StorageRequest::Mutate(mutate) = request
            && mutate.chunk.data == DataId::numbered(ask.inode.0)
            && let Some(reserved) = self.session.reserved_capability(ask.inode, deadline).await
        {
            all = reserved;
            if all
                .iter()
                .all(|it| it.covers(mutate.chunk.data) && mutate.cut <= it.cut)
            {
                return Ok(all);
            }
        }
        all.extend(self.session.capabilities(ask.inode, deadline).await?);
        Ok(all)
    }

    /// Shows these members that the user of this mount may make the request.
    pub(super) async fn show_capability(
        &self,
        order: &[Member],
        (request, ask): (&StorageRequest, &Ask<'_>),
        time: Duration,
    ) -> Result<()> {
        let capabilities = self.capabilities(request, ask, Instant::now() + time).await;
        let request = StorageRequest::Present(capabilities.map_err(|error| error.context((ask.what)()))?);
        let time = time.min(ATTEMPT);
        let present = async |member: Option<&Member>| {
            if let Some(&member) = member {
                drop(self.network.storage(member, Lane::Control, &request, &[], time).await);
            }
        };
        // `send` asks these two. If one does not answer, neither will it answer the request.
        tokio::join!(present(order.first()), present(order.get(1)));
        Ok(())
    }
}
