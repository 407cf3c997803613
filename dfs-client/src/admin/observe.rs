//! Asks servers about their recent work.

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::keys::{KeyRequest, KeyResponse};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::observe::{Answer, Question};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ErrorCode, MetaId, NodeName, Result, Role, StorageId};

use super::{AdminClient, mismatch};

/// Servers answer from memory, and the caller wants what the others know if one is down.
const DEADLINE: Duration = Duration::from_secs(2);

impl AdminClient {
    /// All servers. Storage nodes are missing if the metadata group does not answer soon.
    pub async fn servers(&self) -> Vec<(NodeName, SocketAddr)> {
        let table = tokio::time::timeout(DEADLINE, self.table()).await;
        let table = table.ok().and_then(Result::ok).unwrap_or_default();
        // The table has the address that a name had when its sender started.
        let moved = |&(id, configured): &(MetaId, SocketAddr)| {
            let is_outdated = table.moved.contains_key(&id) || configured.ip().is_unspecified();
            let listed = table.meta.get(&id).copied().filter(|_| is_outdated);
            (NodeName::from(id), listed.unwrap_or(configured))
        };
        let keys = self
            .key_servers
            .iter()
            .map(|&(id, address)| (NodeName::new(Role::Keys, id.0), address));
        let nodes = table.nodes.iter().map(|(&id, node)| (NodeName::from(id), node.address));
        self.servers.iter().map(moved).chain(nodes).chain(keys).collect()
    }

    /// One page of the answer of one server.
    pub async fn observe(&self, (name, address): (NodeName, SocketAddr), question: Question) -> Result<Answer> {
        match name.role {
            Role::Meta => match self
                .network
                .meta(
                    (MetaId(name.number), address),
                    &MetaRequest::Observe(question),
                    DEADLINE,
                )
                .await?
            {
                MetaResponse::Observed(answer) => Ok(answer),
                MetaResponse::Failed(error) => Err(error),
                // A follower leaves a refusal to the leader.
                _ => Err(ErrorCode::Unauthorized.into()),
            },
            Role::Storage => {
                let node = (StorageId(name.number as u32), address);
                let request = StorageRequest::Observe(question);
                match self
                    .network
                    .storage(node, Lane::Control, &request, &[], DEADLINE)
                    .await?
                {
                    (StorageResponse::Observed(answer), _) => Ok(answer),
                    _ => Err(mismatch("storage node")),
                }
            }
            _ => match self
                .key_service()?
                .ask_one(MetaId(name.number), &KeyRequest::Observe(question), DEADLINE)
                .await?
            {
                KeyResponse::Observed(answer) => Ok(answer),
                _ => Err(mismatch("key server")),
            },
        }
    }
}
