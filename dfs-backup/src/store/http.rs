//! Sends the requests of `object_store` with the HTTP client that the program has anyway.

use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ureq::http::{Method, Request};
use ureq::{Agent, AsSendBody, Proxy};

use crate::error::{Error, Result};
use crate::format::BLOB_MAX_BYTES;

/// Enough for a pack at 50 kB a second.
const DEADLINE: Duration = Duration::from_mins(6);
const CONNECT_DEADLINE: Duration = Duration::from_secs(10);
const ANSWER_MAX_BYTES: u64 = 4 * BLOB_MAX_BYTES as u64;

#[derive(Clone, Debug)]
pub(super) struct Connector(Agent);

impl Connector {
    pub(super) fn new() -> Result<Self> {
        let unusable = |cause| Error::Usage(format!("no client for S3 can be made: {cause}"));
        let authorities = std::env::var_os("AWS_CA_BUNDLE").map(|path| dfs_http::read_pem(path.as_ref()));
        let options = dfs_http::Options {
            authorities: authorities.transpose().map_err(unusable)?,
            identity: None,
            proxy: Proxy::try_from_env(),
        };
        dfs_http::agent(options, DEADLINE).map(Self).map_err(unusable)
    }

    fn send(&self, request: Request<impl AsSendBody>) -> Result<HttpResponse, ureq::Error> {
        let request = self
            .0
            .configure_request(request)
            .timeout_connect(Some(CONNECT_DEADLINE))
            .build();
        let (head, mut body) = self.0.run(request)?.into_parts();
        let bytes = body.with_config().limit(ANSWER_MAX_BYTES).read_to_vec()?;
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
            Method::PUT | Method::POST => this.send(Request::from_parts(head, &body[..])),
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
