//! Lists conflicts, and records how they are resolved.

use std::sync::Arc;

use dfs_common::conflict::{ConflictId, Resolution};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{InodeId, Result};
use dfs_namespace::command::CommandKind;
use dfs_namespace::state::Paths;
use dfs_net::BoxFuture;

use super::sessions::LABEL_MAX_BYTES;
use crate::service::request_error::check_length;
use crate::service::shared::Shared;

/// Conflicts in one page.
const CONFLICT_PAGE_MAX: u32 = 256;

pub(crate) fn list(
    shared: &Arc<Shared>,
    after: Option<(InodeId, ConflictId)>,
    limit: u32,
    paths: Paths,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        shared.consensus.read_barrier().await?;
        let limit = limit.clamp(1, CONFLICT_PAGE_MAX) as usize;
        let (conflicts, end) = shared
            .blocking(move |state| state.conflicts(after, limit, paths))
            .await?;
        Ok(MetaResponse::Conflicts { conflicts, end })
    })
}

pub(crate) fn resolution((inode, conflict): (InodeId, ConflictId), how: Resolution, by: String) -> Result<CommandKind> {
    check_length("a name", by.len(), LABEL_MAX_BYTES)?;
    Ok(CommandKind::ResolveConflict {
        inode,
        conflict,
        how,
        by,
    })
}
