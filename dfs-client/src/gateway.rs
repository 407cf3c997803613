//! What a gateway asks with the certificate of its host.

use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer};
use dfs_common::wire::visit::{Purpose, VisitRequest};
use dfs_common::{InodeId, Result, RetryClass, TokenId, UserId};
use tokio::time::Instant;

use crate::client::Client;
use crate::connect::Origin;
use crate::leader::mismatch;
use crate::options::ClientOptions;

#[doc(hidden)]
impl Client {
    /// A session of the user whose token this is. The caller must have checked that user's proof.
    pub async fn connect_as(options: ClientOptions, token: TokenId) -> Result<Self> {
        Self::connect_from(options, Origin::Visitor(token)).await
    }

    /// One session for any number of callers; see [`Self::for_visitor`]. It is the anonymous
    /// user's, so a request that names no caller has no rights.
    pub async fn connect_for_visitors(options: ClientOptions) -> Result<Self> {
        Self::connect_from(options, Origin::Visitors).await
    }

    /// This client of [`Self::connect_for_visitors`], as the user whose token this is. The caller
    /// must have checked that user's proof.
    ///
    /// It reads the namespace, stages and commits. It caches nothing, so the group checks every
    /// call. To read a file, call [`Self::check_open`], and open it with the host's own client.
    #[must_use]
    pub fn for_visitor(&self, token: TokenId) -> Self {
        let mut client = self.clone();
        client.visitor = Some(token);
        client
    }

    /// Succeeds if the visitor may use the file in this way, and has the audit trail record that.
    pub async fn check_open(&self, inode: InodeId, purpose: Purpose) -> Result<Attributes> {
        let (token, request) = (self.visitor.ok_or_else(mismatch)?, VisitRequest::Open(inode, purpose));
        let mount = self.mount();
        match mount.session.visit(token, request, mount.deadline()).await?.pop() {
            Some(Ok(NamespaceAnswer::Attributes(attributes))) => Ok(attributes),
            _ => Err(mismatch()),
        }
    }

    /// The content of a small file on a chain, which [`Self::lookup_path_inline`] has just found
    /// and allowed. `host` fetches the blocks. Keys that `host` lacks are fetched by this session,
    /// which needs them for writes in any case. `None`: an open has to read the file, or to say why
    /// it cannot.
    pub async fn read_unopened(&self, found: &Attributes, host: &Self) -> Result<Option<Bytes>> {
        let (own, host) = (self.mount(), host.mount());
        // Only open files are read through the disk cache.
        let is_direct = found.rights.is_some_and(|may| may.read) && host.cache.get().is_none();
        let (Some(small), Some(file)) = (host.small_file(found).filter(|_| is_direct), &found.file) else {
            return Ok(None);
        };
        let read = async {
            let cipher = match host.session.keys.known_cipher(found, file)? {
                Some(cipher) => cipher,
                None => own.session.cipher(found, file, own.deadline()).await?,
            };
            host.read_small(small, &cipher).await
        };
        match read.await {
            Err(error) if error.retry_class() == RetryClass::Fatal => Ok(None),
            content => content,
        }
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
