//! The edge: checks the token, applies the rate limit, and acts as the caller.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::fs::FileSystem;
use dfs_common::wire::observe::About;
use dfs_common::{ErrorCode, InodeId, RetryClass};
use dfs_gateway::Edge;
use dfs_tasks::Span;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::ledger::{self, Payment, Stages, Verdict};

const BODY_MAX_BYTES: usize = 1_024;
const BODY_TIME: Duration = Duration::from_secs(5);

/// Payments in progress. More would only wait for each other's locks, at the leader's expense.
static TURNS: Semaphore = Semaphore::const_new(32);

/// Payments in progress or waiting for a turn. The queue absorbs a short stall. A longer queue
/// would only add latency, so further payments are refused.
static PLACES: Semaphore = Semaphore::const_new(128);

type Answer = (StatusCode, String);

pub(crate) async fn serve(cluster: PathBuf, bank: &Path, listen: SocketAddr) -> anyhow::Result<()> {
    // Spans go to the collector that OTEL_EXPORTER_OTLP_ENDPOINT names, as those of the servers do.
    dfs_otlp::export(None, "payments", "payments").map_err(|error| anyhow::anyhow!("{error}"))?;
    let edge = Edge::connect(move || {
        dfs_client::fs::load_options(&cluster).map_err(|error| {
            eprintln!("{error}");
            ErrorCode::Unreachable.into()
        })
    })
    .await?;
    let bank = FileSystem::from(edge.host().clone()).metadata(bank).await?.inode;
    let listener = TcpListener::bind(listen).await?;
    println!("{}", listener.local_addr()?);
    loop {
        let ((stream, _), edge) = (listener.accept().await?, Arc::clone(&edge));
        stream.set_nodelay(true)?;
        let service = hyper::service::service_fn(move |request| answer(Arc::clone(&edge), bank, request));
        tokio::spawn(
            hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(stream), service),
        );
    }
}

async fn answer(
    edge: Arc<Edge>,
    bank: InodeId,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let outer = request
        .headers()
        .get("traceparent")
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let (span, mut stages) = (Span::request("payment", About::default(), outer), Stages::begin());
    let (Ok((status, text)) | Err((status, text))) = span.around(handle(&edge, bank, request, &mut stages)).await;
    span.end(None);
    let times: Vec<_> = stages
        .times
        .iter()
        .map(|(stage, time)| format!("{stage};dur={:.3}", time.as_secs_f64() * 1e3))
        .collect();
    let mut response = Response::builder()
        .status(status)
        .header("server-timing", times.join(","));
    if status == StatusCode::SERVICE_UNAVAILABLE {
        response = response.header(header::RETRY_AFTER, 1);
    }
    Ok(response
        .header(header::CONTENT_TYPE, "text/plain")
        .body(Full::from(text + "\n"))
        .unwrap_or_default())
}

async fn handle(edge: &Edge, bank: InodeId, request: Request<Incoming>, stages: &mut Stages) -> Result<Answer, Answer> {
    let refused = |error: dfs_common::Error| match error.retry_class() {
        RetryClass::Fatal => (StatusCode::UNAUTHORIZED, error.detail),
        _ => (StatusCode::SERVICE_UNAVAILABLE, error.detail),
    };
    let token = request
        .headers()
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    let token = token.ok_or((StatusCode::UNAUTHORIZED, "a bearer token is needed".to_owned()))?;
    let identity = edge.authenticate(token).await.map_err(refused)?;
    stages.end("token");
    edge.admit(&identity)
        .await
        .map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "slow down".to_owned()))?;
    stages.end("limit");
    let usage = r#"PUT /payments/ID with {"from":1,"to":2,"cents":300}"#;
    let (id, payment) = parse(request)
        .await
        .ok_or((StatusCode::BAD_REQUEST, usage.to_owned()))?;
    let _place = PLACES
        .try_acquire()
        .map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "too busy".to_owned()))?;
    let visitor = edge.visitor(&identity).await.map_err(refused)?;
    let _turn = TURNS.acquire().await;
    stages.end("route");
    let (status, text) = match ledger::pay(&FileSystem::from(visitor.client.clone()), bank, &id, payment, stages).await
    {
        Ok(Verdict::Paid) => (StatusCode::CREATED, "paid"),
        Ok(Verdict::PaidBefore) => (StatusCode::OK, "paid before"),
        Ok(Verdict::IdTaken) => (StatusCode::CONFLICT, "another payment has this id"),
        Ok(Verdict::NotCovered) => (StatusCode::PAYMENT_REQUIRED, "the balance is too low"),
        Err(error) => match error.kind() {
            ErrorKind::NotFound => (StatusCode::NOT_FOUND, "no such account"),
            ErrorKind::PermissionDenied => (StatusCode::FORBIDDEN, "not allowed"),
            // It may be paid. The receipt makes it harmless to send it again.
            _ => return Err((StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
        },
    };
    Ok((status, text.to_owned()))
}

async fn parse(request: Request<Incoming>) -> Option<(String, Payment)> {
    let is_id =
        |id: &&str| (1..=64).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let id = request
        .uri()
        .path()
        .strip_prefix("/payments/")
        .filter(is_id)
        .filter(|_| request.method() == Method::PUT)?
        .to_owned();
    let body = tokio::time::timeout(BODY_TIME, Limited::new(request.into_body(), BODY_MAX_BYTES).collect())
        .await
        .ok()?
        .ok()?;
    let payment: Payment = serde_json::from_slice(&body.to_bytes()).ok()?;
    (payment.from != payment.to && payment.cents > 0).then_some((id, payment))
}
