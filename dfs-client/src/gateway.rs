//! What a gateway asks with the certificate of its host.

use std::time::Duration;

use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Result, TokenId, UserId};
use tokio::time::Instant;

use crate::client::Client;
use crate::leader::mismatch;
use crate::options::ClientOptions;

#[doc(hidden)]
impl Client {
    /// A session of the user whose token this is. The caller must have checked that user's proof.
    pub async fn connect_as(options: ClientOptions, token: TokenId) -> Result<Self> {
        Self::connect_for(options, Some(token)).await
    }

    pub async fn ask_as_gateway(&self, request: GatewayRequest, time: Duration) -> Result<GatewayAnswer> {
        let (request, what) = (MetaRequest::Gateway(request), || "a request of a gateway".to_owned());
        match self
            .leader()
            .ask(&request, Instant::now() + time, Duration::ZERO, &what)
            .await?
        {
            MetaResponse::Gateway(answer) => Ok(answer),
            _ => Err(mismatch()),
        }
    }

    /// The user whose subject an ID token of the cluster's provider names.
    ///
    /// # Errors
    /// `InvalidArgument`: it is no such token. `SessionExpired`: it has expired. `NotSupported`:
    /// the cluster has no provider, or not yet protocol 37.
    pub async fn web_identity(&self, token: &str, time: Duration) -> Result<UserId> {
        self.mount()
            .session
            .keys
            .web_identity(self.leader(), token, Instant::now() + time)
            .await
    }

    pub async fn s3_secret(&self, key: TokenId, time: Duration) -> Result<String> {
        self.mount().session.keys.s3_secret(key, Instant::now() + time).await
    }
}
