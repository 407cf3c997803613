//! What surrounds every request: probes, CORS, traces, metrics, and the headers of all responses.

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
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName,
    HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use s3s::service::S3Service;
use s3s::{Body, S3Error, S3Result, s3_error};
use tokio::sync::Semaphore;

use super::cors::{self, CorsRequest};
use super::head::{Head, bucket_of_host};
use super::pipeline::Pipeline;
use super::{GatewayOptions, form, xml};
use crate::body::RequestBody;
use crate::edge::Edge;
use crate::s3::{self, Settings, Store};

/// Reads of CORS rules at a time. Anybody can cause them.
const CORS_READS_MAX: usize = 8;

#[derive(derive_more::Debug)]
pub(super) struct Front {
    pub(super) edge: Arc<Edge>,
    #[debug(skip)]
    pub(super) store: Arc<Store>,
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

fn refusal(mut error: S3Error) -> Response<Body> {
    if let Some(message) = error.message().map(s3::echo::text) {
        error.set_message(message);
    }
    error
        .to_http_response()
        .unwrap_or_else(|_| text(StatusCode::INTERNAL_SERVER_ERROR, ""))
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
            has_private_buckets: options.has_private_buckets,
        };
        let store = Store::new(settings);
        let service = s3::service(&store, options.domain.as_deref())?;
        Ok(Self {
            edge,
            store,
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
            if let Some(document) = response.body().bytes() {
                *response.body_mut() = xml::sanitize(document).into();
            }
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
    fn target<B>(&self, request: &Request<B>) -> (String, bool) {
        let path = request.uri().path().trim_start_matches('/');
        if let Some(bucket) = bucket_of_host(request.headers(), self.options.domain.as_deref()) {
            return (bucket, !path.is_empty());
        }
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        (bucket.to_owned(), !key.is_empty())
    }

    fn operation<B>(&self, request: &Request<B>) -> GatewayOperation {
        let (bucket, has_key) = self.target(request);
        let is_form = request.method() == Method::POST && form::is_form(request.headers());
        match (request.method().as_str(), has_key || is_form) {
            ("GET" | "HEAD", true) => GatewayOperation::Get,
            ("GET" | "HEAD", false) => GatewayOperation::List,
            ("PUT" | "POST", true) => GatewayOperation::Put,
            ("DELETE", _) | ("POST", false) if !bucket.is_empty() => GatewayOperation::Remove,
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
        let bucket = self.target(&request).0;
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
        let (parts, body) = request.into_parts();
        let head = Head::parse(parts, self.options.domain.as_deref())?;
        let pipeline = Pipeline {
            edge: &self.edge,
            service: &self.service,
            region: &self.options.region,
            is_private: self.options.tls.is_some() || self.options.is_behind_tls,
        };
        Box::pin(pipeline.answer(head, Body::http_body(body))).await
    }
}
