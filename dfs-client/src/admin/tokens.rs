//! Calls about tokens.

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::{Result, TokenId, TokenRequest};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// Returns the token, a JWT. `within` is an existing token; the new one grants no more than
    /// that.
    pub async fn issue_token(&self, request: TokenRequest, within: Option<String>) -> Result<String> {
        self.issue(Update::IssueToken { request, within }).await
    }

    pub(super) async fn issue(&self, update: Update) -> Result<String> {
        match self.ask(&update.once(), "a new token").await? {
            MetaResponse::TokenIssued(token) => Ok(token),
            MetaResponse::TokenRecorded(id) => {
                let signed = self.sign_token(id).await;
                if signed.is_err() {
                    // Nobody could use it, but it would count against the giver's limit.
                    let _ = self.revoke_token(id).await;
                }
                signed.map_err(|error| error.context("the key service has not signed the token"))
            }
            _ => Err(mismatch("metadata server")),
        }
    }

    /// When this returns, the mounts that used the token have lost their access.
    pub async fn revoke_token(&self, id: TokenId) -> Result<()> {
        let what = format!("the revocation of token {id}");
        self.have_done(Update::RevokeToken(id), &what).await
    }

    /// The public keys that verify tokens, as a JSON Web Key Set.
    pub async fn token_keys(&self) -> Result<String> {
        match self.ask(&MetaRequest::TokenKeys, "the keys that verify tokens").await? {
            MetaResponse::TokenKeys(keys) => Ok(keys),
            _ => Err(mismatch("metadata server")),
        }
    }
}
