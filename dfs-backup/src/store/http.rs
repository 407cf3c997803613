//! Sends the requests of `object_store` with the HTTP client that the program has anyway.

use std::io::Read as _;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use http_body_util::BodyExt as _;
use md5::{Digest as _, Md5};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ureq::http::{HeaderName, HeaderValue, Method, Request, StatusCode};
use ureq::{Agent, AsSendBody, Proxy};

use crate::error::{Error, Result};
use crate::format::BLOB_MAX_BYTES;

/// Enough for a pack at 50 kB a second.
const DEADLINE: Duration = Duration::from_mins(6);
const CONNECT_DEADLINE: Duration = Duration::from_secs(10);
/// A pack is full at 16 MiB, and its last blob can have the largest size.
pub(super) const OBJECT_MAX_BYTES: u64 = BLOB_MAX_BYTES as u64 + (32 << 20);
/// A service for credentials is near, or is not there at all.
const CREDENTIALS_DEADLINE: Duration = Duration::from_secs(2);

const CONTENT_MD5: HeaderName = HeaderName::from_static("content-md5");

#[derive(Clone, Debug)]
pub(super) struct Connector {
    agent: Agent,
    connect_deadline: Duration,
}

impl Connector {
    pub(super) fn for_objects() -> Result<Self> {
        Self::new(Proxy::try_from_env(), CONNECT_DEADLINE, DEADLINE)
    }

    /// A machine's own service must not be asked through a proxy.
    pub(super) fn for_local_credentials() -> Result<Self> {
        Self::new(None, CREDENTIALS_DEADLINE, CONNECT_DEADLINE)
    }

    fn new(proxy: Option<Proxy>, connect_deadline: Duration, deadline: Duration) -> Result<Self> {
        let unusable = |cause| Error::Usage(format!("no client for S3 can be made: {cause}"));
        let authorities = std::env::var_os("AWS_CA_BUNDLE").map(|path| dfs_http::read_pem(path.as_ref()));
        let options = dfs_http::Options {
            authorities: authorities.transpose().map_err(unusable)?,
            identity: None,
            proxy,
        };
        let agent = dfs_http::agent(options, deadline).map_err(unusable)?;
        Ok(Self {
            agent,
            connect_deadline,
        })
    }

    fn send(&self, request: Request<impl AsSendBody>) -> Result<HttpResponse, ureq::Error> {
        let request = self.agent.configure_request(request);
        let request = request.timeout_connect(Some(self.connect_deadline)).build();
        let (mut head, mut body) = self.agent.run(request)?.into_parts();
        let length = body.content_length().unwrap_or(0);
        if length > OBJECT_MAX_BYTES {
            return Err(ureq::Error::BodyExceedsLimit(OBJECT_MAX_BYTES));
        }
        let mut bytes = Vec::with_capacity(length as usize);
        body.with_config()
            .limit(OBJECT_MAX_BYTES)
            .reader()
            .read_to_end(&mut bytes)?;
        // S3 gives this status to an upload that has stalled. `object_store` repeats only the usual
        // one.
        if head.status == StatusCode::BAD_REQUEST
            && String::from_utf8_lossy(&bytes).contains("<Code>RequestTimeout</Code>")
        {
            head.status = StatusCode::REQUEST_TIMEOUT;
        }
        Ok(HttpResponse::from_parts(head, bytes.into()))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (this, (head, body)) = (self.clone(), request.into_parts());
        let body = body.collect().await?.to_bytes();
        let sent = tokio::task::spawn_blocking(move || match head.method {
            Method::PUT | Method::POST => {
                // A bucket with Object Lock takes no object without a checksum.
                let digest = base64::engine::general_purpose::STANDARD.encode(Md5::digest(&body));
                let mut request = Request::from_parts(head, &body[..]);
                request
                    .headers_mut()
                    .extend(HeaderValue::try_from(digest).ok().map(|it| (CONTENT_MD5, it)));
                this.send(request)
            }
            _ => this.send(Request::from_parts(head, ())),
        });
        sent.await
            .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?
            .map_err(|error| {
                // Every request of ours can be repeated.
                let kind = match &error {
                    ureq::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => HttpErrorKind::Unknown,
                    ureq::Error::Io(_)
                    | ureq::Error::Timeout(_)
                    | ureq::Error::Protocol(_)
                    | ureq::Error::ConnectionFailed => HttpErrorKind::Request,
                    _ => HttpErrorKind::Unknown,
                };
                HttpError::new(kind, error)
            })
    }
}
