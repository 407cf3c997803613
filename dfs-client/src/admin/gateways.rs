//! Calls about S3 keys, bearer tokens, rate limits and running transactions.

use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest, GatewayToken, Limited, Proof, Rate, RateLimits};
use dfs_common::wire::keys::{KeyRequest, KeyResponse};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::transaction::{TransactionAnswer, TransactionRequest, TransactionStatus};
use dfs_common::{Permissions, PrincipalName, Result, TokenId};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// Returns the access key and its secret. [`Self::revoke_token`] revokes it.
    pub async fn add_s3_key(
        &self,
        user: PrincipalName,
        permissions: Permissions,
        seconds: Option<u32>,
    ) -> Result<(TokenId, String)> {
        self.key_service()?;
        let request = GatewayToken {
            proof: Proof::S3Key,
            user: Some(user),
            permissions,
            seconds,
        };
        let request = Update::IssueGatewayToken(request).once();
        let MetaResponse::TokenRecorded(id) = self.ask(&request, "a new S3 key").await? else {
            return Err(mismatch("metadata server"));
        };
        match self.ask_key_service(&KeyRequest::S3Secret(id)).await {
            Ok(KeyResponse::S3Secret(secret)) => Ok((id, secret.0)),
            other => {
                let _ = self.revoke_token(id).await;
                other.and_then(|_| Err(mismatch("key server")))
            }
        }
    }

    /// A JWT that gateways accept from whoever shows it. An administrator must name the user.
    pub async fn issue_bearer_token(
        &self,
        user: Option<PrincipalName>,
        permissions: Permissions,
        seconds: u32,
    ) -> Result<String> {
        let request = GatewayToken {
            proof: Proof::Bearer,
            user,
            permissions,
            seconds: Some(seconds),
        };
        self.issue(Update::IssueGatewayToken(request)).await
    }

    pub async fn rate_limits(&self) -> Result<RateLimits> {
        let request = MetaRequest::Gateway(GatewayRequest::Limits);
        match self.ask(&request, "the rate limits").await? {
            MetaResponse::Gateway(GatewayAnswer::Limits(limits)) => Ok(limits),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// `None` removes what was set.
    pub async fn set_rate(&self, whose: Limited, rate: Option<Rate>) -> Result<()> {
        self.have_done(Update::SetRate(whose, rate), "a change of a rate limit")
            .await
    }

    /// Those that have locks, or have run for a moment.
    pub async fn transactions(&self) -> Result<Vec<TransactionStatus>> {
        let request = MetaRequest::Transaction(TransactionRequest::List);
        match self.ask(&request, "the list of transactions").await? {
            MetaResponse::Transaction(TransactionAnswer::List(all)) => Ok(all),
            _ => Err(mismatch("metadata server")),
        }
    }
}
