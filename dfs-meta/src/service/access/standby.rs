//! A standby cluster follows a backup. Only administrators' programs change its files.

use std::time::Duration;

use dfs_common::wire::lease::{LeasedRequest, RecallQuestion, Recalls};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::wire::visit::VisitRequest;
use dfs_common::{NodeName, Result, Role};

use crate::service::shared::Shared;

#[derive(Debug, thiserror::Error)]
#[error("this cluster is a standby, and read-only until: dfs backup promote")]
struct ReadOnly;

dfs_common::error_code!(ReadOnly => ReadOnly);

fn is_read_only(shared: &Shared, peer: NodeName) -> bool {
    peer.role != Role::Admin && shared.state.is_standby()
}

fn changes_files(op: &NamespaceOp) -> bool {
    match op {
        NamespaceOp::Lock { .. }
        | NamespaceOp::Unlock { .. }
        | NamespaceOp::ReturnLocks { .. }
        | NamespaceOp::ReturnHolds { .. } => false,
        NamespaceOp::Atomic(atomic) => !atomic.steps.is_empty(),
        _ => true,
    }
}

pub(crate) fn check(shared: &Shared, peer: NodeName, request: &MetaRequest) -> Result<()> {
    let changes = match request {
        MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => changes_files(&change.op),
        MetaRequest::Visit(visit) => {
            matches!(&visit.request, VisitRequest::Change(change) if changes_files(&change.op))
        }
        MetaRequest::WriteLease(request) => !request.wanted.is_empty(),
        MetaRequest::Changes(_) | MetaRequest::Hold(_) => true,
        MetaRequest::Update(once) => matches!(
            once.what,
            Update::KeepBase(_) | Update::EmptyTrash(_) | Update::Removal(..) | Update::ResolveConflict { .. }
        ),
        _ => false,
    };
    if changes && is_read_only(shared, peer) {
        return Err(ReadOnly.into());
    }
    Ok(())
}

/// The answer tells the mount whether it is read-only.
pub(crate) async fn recalls(
    shared: &Shared,
    peer: NodeName,
    question: RecallQuestion,
    time: Duration,
) -> Result<MetaResponse> {
    let recalls = shared.recalls(question, time).await?;
    Ok(MetaResponse::Recalls(Recalls {
        is_read_only: is_read_only(shared, peer),
        ..recalls
    }))
}
