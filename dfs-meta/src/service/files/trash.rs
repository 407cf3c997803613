//! Lists and empties the trash.

use std::time::Duration;

use dfs_common::wire::meta::MetaResponse;
use dfs_common::{InodeId, Result, SessionId, TrashId};
use dfs_namespace::command::CommandKind;
use dfs_net::BoxFuture;
use tracing::info;

use crate::service::request_error::check_items;
use crate::service::requester::Requester;
use crate::service::shared::Shared;

/// Entries of the trash in one request or answer.
const TRASH_PAGE_MAX: u32 = 512;

pub(crate) fn list(
    shared: &Shared,
    below: (SessionId, InodeId),
    after: Option<TrashId>,
    limit: u32,
) -> BoxFuture<'_, Result<MetaResponse>> {
    Box::pin(async move {
        shared.consensus.read_barrier().await?;
        let limit = limit.clamp(1, TRASH_PAGE_MAX) as usize;
        let (entries, next) = shared.blocking(move |state| state.trash(below, after, limit)).await?;
        Ok(MetaResponse::Trash { entries, next })
    })
}

pub(crate) async fn empty(
    shared: &Shared,
    by: Requester,
    entries: Vec<TrashId>,
    time: Duration,
) -> Result<MetaResponse> {
    check_items("entries of the trash", entries.len(), TRASH_PAGE_MAX as usize)?;
    info!(peer = %by.name, entries = entries.len(), "the trash is emptied");
    shared.administer(by.once(CommandKind::EmptyTrash(entries)), time).await
}
