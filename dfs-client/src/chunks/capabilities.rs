//! Shows storage nodes that the user of this mount may use a file.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::storage::{PRESENTED_MAX, StorageRequest};
use dfs_common::{Capability, ChainId, ChainInfo, DataId, InodeId, Result};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::Chunks;
use super::delivery::{ATTEMPT, HEDGE};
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

    /// Shows the nodes that the user of this mount may use these files, with one request to each.
    /// After a failure, each read shows its own capability.
    pub(crate) async fn present_together(&self, files: Vec<(InodeId, ChainId)>, deadline: Instant) {
        if !self.session.is_of_user() {
            return;
        }
        let issued = join_all(
            files
                .iter()
                .map(|&(inode, _)| self.session.capabilities(inode, deadline)),
        )
        .await;
        let table = self.routing.current();
        let mut shown: BTreeMap<Member, Vec<Capability>> = BTreeMap::new();
        for ((_, chain), capabilities) in files.into_iter().zip(issued) {
            for node in table.chain(chain).into_iter().flat_map(ChainInfo::quorum_readers) {
                if let (Some(address), Ok(capabilities)) = (table.address(node), &capabilities) {
                    shown.entry((node, address)).or_default().extend(capabilities);
                }
            }
        }
        let present = async |(member, some): (&Member, &[Capability])| {
            let request = StorageRequest::Present(some.to_vec());
            drop(self.network.storage(*member, Lane::Control, &request, &[], HEDGE).await);
        };
        let mut presenting = Vec::new();
        for (member, all) in &shown {
            for some in all.chunks(PRESENTED_MAX) {
                presenting.push(present((member, some)));
            }
        }
        join_all(presenting).await;
    }
}
