//! Answers requests for pages of principals, tokens, S3 keys and volumes.

use dfs_common::wire::listing::{ListAnswer, ListRequest};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{NodeName, Result, UserId};
use dfs_namespace::store::StoreError;

use crate::service::shared::{AppliedState, Shared};

pub(crate) async fn answer(shared: &Shared, peer: NodeName, request: ListRequest) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    shared.check_indexes()?;
    let read = move |state: &AppliedState| -> Result<ListAnswer, StoreError> {
        Ok(match &request {
            ListRequest::Principals(query) => ListAnswer::Principals(state.principal_page(query)?, state.roster()?),
            ListRequest::Tokens(query) => ListAnswer::Tokens(state.token_page(UserId::of(peer), query)?),
            ListRequest::S3Keys(query) => ListAnswer::S3Keys(state.s3_key_page(query)?),
            ListRequest::Volumes(query) => ListAnswer::Volumes(state.volume_page(query)?),
            ListRequest::FreeId(wanted) => ListAnswer::FreeId(state.free_id(wanted)?),
        })
    };
    shared.blocking(read).await.map(MetaResponse::List)
}
