//! What every request passes before and after `s3s`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use dfs_common::wire::observe::{About, Tally};
use dfs_common::{Error, ErrorCode};
use dfs_metrics::{GATEWAY, GatewayOperation, Operation};
use dfs_tasks::Span;
use dfs_tasks::activity::{self, FinishedRequest};
use hyper::body::Incoming;
use hyper::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CONTENT_SECURITY_POLICY,
    CONTENT_TYPE, HOST, HeaderName, HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use percent_encoding::percent_decode_str;
use s3s::service::S3Service;
use s3s::{Body, S3Error, S3Result, s3_error};
use tokio::sync::Semaphore;

use super::body::RequestBody;
use super::cors::{self, CorsRequest};
use super::{GatewayOptions, signature};
use crate::edge::Edge;
use crate::s3::{self, Bearer, Settings};

/// Reads of CORS rules at a time. Anybody can cause them.
const CORS_READS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Front {
    pub(super) edge: Arc<Edge>,
    pub(super) options: GatewayOptions,
    pub(super) has_leader: AtomicBool,
    pub(super) is_draining: AtomicBool,
    service: S3Service,
    cors_reads: Semaphore,
}

fn text(status: StatusCode, text: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(text.to_owned()));
    *response.status_mut() = status;
    response
}

fn header(headers: &HeaderMap, name: impl hyper::header::AsHeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// The announced length of a body, without the framing of signed chunks.
fn length(headers: &HeaderMap) -> u64 {
    let announced = header(headers, "x-amz-decoded-content-length").or_else(|| header(headers, "content-length"));
    announced.and_then(|it| it.parse().ok()).unwrap_or(0)
}

fn refusal(error: S3Error) -> Response<Body> {
    error
        .to_http_response()
        .unwrap_or_else(|_| text(StatusCode::INTERNAL_SERVER_ERROR, ""))
}

/// Whether clients reach the gateway over HTTPS.
const fn is_private(options: &GatewayOptions) -> bool {
    options.tls.is_some() || options.is_behind_tls
}

fn guard_customer_keys(head: &mut Parts, options: &GatewayOptions) -> S3Result<()> {
    let is_key = |name: &str| [s3::OWN, s3::OF_SOURCE].iter().any(|start| name.starts_with(start));
    // It would be ignored there, and the object stored without it.
    let mut parameters = head.uri.query().unwrap_or_default().split('&');
    if parameters.any(|it| is_key(&percent_decode_str(it).decode_utf8_lossy().to_ascii_lowercase())) {
        return Err(s3_error!(InvalidRequest, "A customer's key belongs into headers"));
    }
    for (_, value) in head.headers.iter_mut().filter(|(name, _)| is_key(name.as_str())) {
        if !is_private(options) {
            return Err(s3_error!(
                InvalidRequest,
                "A customer's key is accepted only over HTTPS"
            ));
        }
        // `s3s` can log headers.
        value.set_sensitive(true);
    }
    Ok(())
}

/// Changes what `s3s` has written into a short body.
fn amend(response: &mut Response<Body>, from: &str, to: &str) {
    if let Some(bytes) = response.body().bytes().filter(|it| !it.is_empty()) {
        *response.body_mut() = String::from_utf8_lossy(&bytes).replace(from, to).into();
    }
}

/// What metrics and traces count as a failure.
fn failure(status: StatusCode) -> Option<ErrorCode> {
    match status {
        StatusCode::FORBIDDEN => Some(ErrorCode::AccessDenied),
        StatusCode::NOT_IMPLEMENTED | StatusCode::INSUFFICIENT_STORAGE => None,
        _ => status.is_server_error().then_some(ErrorCode::Internal),
    }
}

impl Front {
    pub(super) fn new(edge: Arc<Edge>, options: GatewayOptions) -> io::Result<Self> {
        let settings = Settings {
            root: options.root,
            region: options.region.clone(),
            umask: options.umask,
        };
        let service = s3::service(&edge, settings, options.domain.as_deref())?;
        Ok(Self {
            edge,
            options,
            has_leader: AtomicBool::new(false),
            is_draining: AtomicBool::new(false),
            service,
            cors_reads: Semaphore::new(CORS_READS_MAX),
        })
    }

    pub(super) async fn answer(&self, request: Request<Incoming>) -> Response<Body> {
        // No bucket can have this name.
        match request.uri().path() {
            "/_dfs/health" => return text(StatusCode::OK, "alive\n"),
            "/_dfs/ready" if self.is_draining.load(Ordering::Relaxed) => {
                return text(StatusCode::SERVICE_UNAVAILABLE, "draining\n");
            }
            "/_dfs/ready" if !self.has_leader.load(Ordering::Relaxed) => {
                return text(StatusCode::SERVICE_UNAVAILABLE, "no leader\n");
            }
            "/_dfs/ready" => return text(StatusCode::OK, "ready\n"),
            _ => {}
        }
        let operation = self.operation(&request);
        let (began, sent) = (
            Instant::now(),
            (request.method() != Method::HEAD).then(|| length(request.headers())),
        );
        let (head, body) = request.into_parts();
        let body = RequestBody::new(body, &head.headers);
        let withheld = body.withheld();
        let request = Request::from_parts(head, body);
        let span = Span::request(
            operation.name(),
            About::default(),
            header(request.headers(), "traceparent").and_then(|it| it.parse().ok()),
        );
        let timed = GATEWAY.begin(operation).of(span.trace());
        let mut response = span.around(self.with_cors(request)).await;
        // A refusal by the rate limit is counted apart.
        let failure =
            failure(response.status()).filter(|_| !response.headers().contains_key(hyper::header::RETRY_AFTER));
        if response.status().is_client_error() || response.status().is_server_error() {
            response
                .headers_mut()
                .entry(CONTENT_TYPE)
                .or_insert(HeaderValue::from_static("application/xml"));
            if let Some(trace) = span.trace() {
                amend(
                    &mut response,
                    "</Error>",
                    &format!("<RequestId>{}</RequestId></Error>", trace.id),
                );
            }
        }
        if response.extensions().get::<s3::BareETag>().is_some() {
            amend(&mut response, "<ETag>\"", "<ETag>");
            amend(&mut response, "\"</ETag>", "</ETag>");
        }
        let headers = response.headers_mut();
        // Without a `100 Continue`, nobody knows whether the body still comes, and hyper closes the
        // connection. A client that is not told so sends its next request into it.
        let is_last = withheld.load(Ordering::Relaxed);
        headers.extend(is_last.then(|| (hyper::header::CONNECTION, HeaderValue::from_static("close"))));
        // A page in a bucket must not run as a page of the gateway.
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        let id = span
            .trace()
            .and_then(|trace| HeaderValue::try_from(trace.id.to_string()).ok());
        headers.extend(id.map(|id| (HeaderName::from_static("x-amz-request-id"), id)));
        self.count(operation, (began, sent), &response, failure);
        timed.end(failure);
        span.end(failure.map(Error::from).as_ref());
        response
    }

    /// For the history and `dfs top`. `sent` is `None` for a HEAD, which moves no data.
    fn count(
        &self,
        operation: GatewayOperation,
        (began, sent): (Instant, Option<u64>),
        response: &Response<Body>,
        failure: Option<ErrorCode>,
    ) {
        let moved = |kind, bytes| {
            if operation == kind && response.status().is_success() && sent.is_some() {
                bytes
            } else {
                0
            }
        };
        activity::note(&FinishedRequest {
            uid: u32::MAX,
            inode: self.options.root,
            operation: (operation as u8, operation.name()),
            tally: Tally {
                count: 1,
                errors: failure.is_some().into(),
                read_bytes: moved(GatewayOperation::Get, length(response.headers())),
                written_bytes: moved(GatewayOperation::Put, sent.unwrap_or(0)),
                waited_ns: began.elapsed().as_nanos() as u64,
            },
            has_failed: failure == Some(ErrorCode::Internal),
        });
    }

    /// The bucket that a request names, and whether it names a key too.
    fn target<'r, B>(&self, request: &'r Request<B>) -> (&'r str, bool) {
        let (path, host) = (
            request.uri().path().trim_start_matches('/'),
            header(request.headers(), HOST).unwrap_or_default(),
        );
        let by_host = self
            .options
            .domain
            .as_deref()
            .and_then(|domain| host.strip_suffix(domain)?.strip_suffix('.'));
        let (bucket, key) = by_host.map_or_else(|| path.split_once('/').unwrap_or((path, "")), |bucket| (bucket, path));
        (bucket, !key.is_empty())
    }

    fn operation<B>(&self, request: &Request<B>) -> GatewayOperation {
        match (request.method().as_str(), self.target(request).1) {
            ("GET" | "HEAD", true) => GatewayOperation::Get,
            ("GET" | "HEAD", false) => GatewayOperation::List,
            ("PUT" | "POST", true) => GatewayOperation::Put,
            ("DELETE", _) | ("POST", false) => GatewayOperation::Remove,
            _ => GatewayOperation::Other,
        }
    }

    async fn with_cors(&self, request: Request<RequestBody>) -> Response<Body> {
        let (headers, is_preflight) = (request.headers(), request.method() == Method::OPTIONS);
        let method =
            header(headers, ACCESS_CONTROL_REQUEST_METHOD).or((!is_preflight).then(|| request.method().as_str()));
        let asked = header(headers, ORIGIN).zip(method).map(|(origin, method)| CorsRequest {
            origin: origin.to_owned(),
            method: method.to_owned(),
            headers: header(headers, ACCESS_CONTROL_REQUEST_HEADERS)
                .unwrap_or_default()
                .to_owned(),
        });
        let bucket = self.target(&request).0.to_owned();
        let allowed = match &asked {
            Some(asked) => {
                let _turn = self.cors_reads.acquire().await;
                cors::allow(
                    &s3::cors_rules(self.edge.host(), self.options.root, &bucket).await,
                    asked,
                )
            }
            None => None,
        };
        let mut response = match (is_preflight, &asked, &allowed) {
            (false, ..) => self.call(request).await.unwrap_or_else(refusal),
            (true, None, _) => refusal(s3_error!(
                InvalidRequest,
                "A preflight request needs Origin and Access-Control-Request-Method"
            )),
            (true, _, None) => refusal(s3_error!(
                AccessDenied,
                "No CORS rule of the bucket allows this request"
            )),
            (true, ..) => text(StatusCode::OK, ""),
        };
        response.headers_mut().extend(allowed.unwrap_or_default());
        response
    }

    async fn call(&self, request: Request<RequestBody>) -> S3Result<Response<Body>> {
        let (mut head, body) = request.into_parts();
        let body = Body::http_body(body);

        guard_customer_keys(&mut head, &self.options)?;
        let scheme = header(&head.headers, AUTHORIZATION).and_then(|it| it.split_once(' '));
        if let Some((_, token)) = scheme.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            if !is_private(&self.options) {
                return Err(s3_error!(
                    AccessDenied,
                    "A bearer token is accepted only over HTTPS; revoke this one"
                ));
            }
            head.extensions.insert(Bearer(token.trim().to_owned()));
            head.headers.remove(AUTHORIZATION);
        }
        let request = Request::from_parts(head, body);
        signature::check(&request, &self.options.region)?;
        self.service.call(request).await.map_err(|_| s3_error!(InternalError))
    }
}
