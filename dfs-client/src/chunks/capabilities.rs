//! Shows storage nodes that the user of this mount may use a file.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{Capability, DataId, Result};
use tokio::time::Instant;

use super::Chunks;
use super::delivery::ATTEMPT;
use super::members::{Ask, Member};
use super::wallet::{Bundle, Need};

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

    /// What a request must show, unless its node knows it. `None`: nothing.
    pub(super) async fn bundle_for(&self, request: &StorageRequest, ask: &Ask<'_>) -> Result<Option<Arc<Bundle>>> {
        let Some(need) =
            Need::of(request).filter(|_| self.network.carries_capabilities() && self.session.shows_capabilities())
        else {
            return Ok(None);
        };
        if let Some(bundle) = self.cached_bundle(need) {
            return Ok(Some(bundle));
        }
        Box::pin(self.new_bundle(request, ask)).await.map(Some)
    }

    fn cached_bundle(&self, need: Need) -> Option<Arc<Bundle>> {
        let mut wallet = self.wallet.lock();
        wallet.drop_before(self.session.take_capability_recall());
        wallet.find(self.session.id(), need)
    }

    async fn new_bundle(&self, request: &StorageRequest, ask: &Ask<'_>) -> Result<Arc<Bundle>> {
        let all = self.capabilities(request, ask, ask.deadline).await;
        let all = all.map_err(|error| error.context((ask.what)()))?;
        Ok(self.wallet.lock().add(all))
    }

    /// After a refusal, shows these members a new capability in a request of its own, which a node
    /// of protocol 36 needs.
    pub(super) async fn show_capability(
        &self,
        order: &[Member],
        (request, ask): (&StorageRequest, &Ask<'_>),
        time: Duration,
    ) -> Result<()> {
        let request = StorageRequest::Present(self.new_bundle(request, ask).await?.all().to_vec());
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
