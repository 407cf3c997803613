//! Asks for one of the many callers of a gateway. The answers depend on the caller, so they are
//! neither taken from the caches nor put there.

use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::wire::visit::{Visit, VisitRequest};
use dfs_common::{ErrorCode, Result, TokenId};
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::Session;
use crate::leader::unexpected;

impl Session {
    /// For any request but a change.
    pub(crate) fn visit(
        &self,
        token: TokenId,
        request: VisitRequest,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Vec<Result<NamespaceAnswer>>>> {
        Box::pin(async move {
            let what = || "a question for the caller of a gateway".to_owned();
            loop {
                let (session, request) = (self.id(), request.clone());
                let visit = MetaRequest::Visit(Box::new(Visit {
                    session,
                    token,
                    request,
                }));
                let answers = match self.leader.ask(&visit, deadline, Duration::ZERO, &what).await {
                    Ok(MetaResponse::Read(answers)) => answers,
                    Ok(_) => return Err(unexpected("a read")),
                    Err(error) if error.code == ErrorCode::SessionExpired => vec![Err(error)],
                    Err(error) => return Err(error),
                };
                if !matches!(answers.first(), Some(Err(error)) if error.code == ErrorCode::SessionExpired) {
                    return Ok(answers);
                }
                self.renewed(session, deadline).await?;
            }
        })
    }

    /// Makes one read.
    pub(crate) async fn ask_for(
        &self,
        token: TokenId,
        read: NamespaceRead,
        deadline: Instant,
    ) -> Result<NamespaceAnswer> {
        let mut answers = self.visit(token, VisitRequest::Read(vec![read]), deadline).await?;
        answers.pop().unwrap_or_else(|| Err(unexpected("a read")))
    }
}
