//! Connects the real metadata service to the mounts and the storage nodes of a cluster in memory.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Attributes, NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ErrorCode, Incarnation, NodeName, Result, Role, StorageId};
use dfs_meta::service::StorageCaller;
use dfs_namespace::command::CommandKind;

use super::cluster::Cluster;

/// The deadline that a request has at the leader.
const REQUEST_TIME: Duration = Duration::from_secs(4);

pub const ADMIN: NodeName = NodeName::new(Role::Admin, 1);
pub const HOST: NodeName = NodeName::new(Role::Client, 1);

/// The leader's connection to the storage nodes.
pub struct ToNodes(pub Weak<Cluster>);

#[async_trait]
impl StorageCaller for ToNodes {
    async fn call(
        &self,
        node: StorageId,
        _: SocketAddr,
        request: &StorageRequest,
        _: Duration,
    ) -> Result<StorageResponse> {
        let cluster = self.0.upgrade().ok_or(ErrorCode::Unreachable)?;
        Ok(cluster.storage(node, request.clone(), Vec::new()).await?.0)
    }

    async fn death(&self, _: StorageId, _: SocketAddr, _: Incarnation) {
        std::future::pending::<()>().await;
    }
}

impl Cluster {
    pub async fn meta(&self, peer: NodeName, request: MetaRequest) -> Result<MetaResponse> {
        let changes = match &request {
            _ if self.inner().log.is_none() => Vec::new(),
            MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => vec![change.clone()],
            MetaRequest::Changes(changes) => changes.iter().map(|change| change.request.clone()).collect(),
            _ => Vec::new(),
        };
        let time = match request {
            MetaRequest::Routing { wait_ms, .. } => REQUEST_TIME + Duration::from_millis(wait_ms.into()),
            _ => REQUEST_TIME,
        };
        let response = self.service.answer(peer, request, time).await;
        for (at, change) in changes.iter().enumerate() {
            let outcome = match &response {
                MetaResponse::Change(answer) | MetaResponse::Leased(LeasedAnswer::Change { answer, .. }) => {
                    reported(&answer.outcome)
                }
                MetaResponse::Changes(answers) => reported(&answers[at]),
                other => format!("{other:?}"),
            };
            self.log(|| format!("   {} {}: {outcome}", change.session, asked(&change.op)));
        }
        Ok(response)
    }

    /// Ends the sessions of the mount with this label at once, and then tells the leader.
    pub fn evict(self: &Arc<Self>, label: &str) {
        for info in self.state.sessions().unwrap().iter().filter(|info| info.label == label) {
            let (cluster, session) = (Arc::clone(self), info.session);
            self.log(|| format!("session {session} is evicted"));
            self.submit(CommandKind::EndSessions {
                sessions: vec![session],
            });
            tokio::spawn(async move { cluster.meta(ADMIN, Update::EvictSession(session).once()).await });
        }
    }
}

/// Describes a change without its times and keys, which differ from run to run.
fn asked(op: &NamespaceOp) -> String {
    match op {
        NamespaceOp::BeginCut { inode, kind, .. } => format!("BeginCut of {inode}: {kind:?}"),
        NamespaceOp::SetLength {
            inode,
            length_bytes,
            cut,
            ..
        } => format!("SetLength of {inode} to {length_bytes}, cut {cut:?}"),
        NamespaceOp::CommitWrite { inode, commit } => format!(
            "CommitWrite to {inode}: to {:?}, growing {}, cut {}",
            commit.extend_to_bytes, commit.growing, commit.cut
        ),
        other => {
            let all = format!("{other:?}");
            all.split(' ').next().unwrap_or_default().to_owned()
        }
    }
}

/// Describes the parts of an outcome that help to explain a failure.
fn reported(outcome: &Result<NamespaceChange>) -> String {
    let of = |attributes: &Attributes| {
        let cut = attributes.file.as_ref().map(|file| file.cut.0);
        format!(
            "length {}, change {}, cut {cut:?}",
            attributes.length_bytes, attributes.change
        )
    };
    match outcome {
        Ok(NamespaceChange::Entry { attributes, .. } | NamespaceChange::CutBegun { attributes, .. }) => of(attributes),
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}
