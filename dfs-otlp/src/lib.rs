//! Sends the spans that this process keeps to an OpenTelemetry collector, by OTLP over HTTP.
//!
//! It has a thread of its own, and reads the recorder's shelves like any other reader. So nothing
//! waits for a collector that is down or slow: spans that it misses are only counted.

mod environment;

use std::time::{Duration, UNIX_EPOCH};

use dfs_common::Cause;
use dfs_common::wire::observe::{Span, SpanKind};
use dfs_metrics::Count;
use dfs_tasks::recorder::{self, Reason};
use opentelemetry::trace::{self, SpanContext, SpanId, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{RetryPolicy, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanExporter, SpanLinks};

pub use environment::sampled_share;
use environment::{Settings, variable};

const ANSWER_MAX_BYTES: u64 = 64 << 10;

const EXPORTED: [Reason; 3] = [Reason::Failed, Reason::Slow, Reason::Sampled];

#[derive(Debug)]
struct Blocking(ureq::Agent);

#[async_trait::async_trait]
impl HttpClient for Blocking {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let (head, mut body) = self.0.run(request.map(|body| body.to_vec()))?.into_parts();
        let body = body.with_config().limit(ANSWER_MAX_BYTES).read_to_vec()?;
        Ok(Response::from_parts(head, body.into()))
    }
}

/// Exports until the process ends, if `url` or the `OTEL_*` variables name a collector. `url` is
/// like `OTEL_EXPORTER_OTLP_ENDPOINT`, such as `http://127.0.0.1:4318`.
///
/// # Errors
/// If a setting is not valid, or no thread can be started.
pub fn export(url: Option<&str>, role: &str, node: &str) -> Result<(), Cause> {
    let Some(settings) = Settings::read(url, &variable)? else {
        return Ok(());
    };
    let pem = |file: &Option<String>| file.as_ref().map(|file| dfs_http::read_pem(file.as_ref())).transpose();
    let options = dfs_http::Options {
        authorities: pem(&settings.authorities)?,
        identity: pem(&settings.client_certificate)?.zip(pem(&settings.client_key)?),
        proxy: None,
    };
    // The library reads the variables for headers and compression.
    let mut exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_http_client(Blocking(dfs_http::agent(options, settings.deadline)?))
        .with_retry_policy(RetryPolicy::disabled())
        .with_endpoint(&settings.url)
        .build()?;
    let resource = Resource::builder_empty()
        .with_service_name(format!("dfs-{role}"))
        .with_attribute(KeyValue::new("service.instance.id", node.to_owned()))
        .with_detector(Box::new(EnvResourceDetector::new()));
    let name = variable("OTEL_SERVICE_NAME").map(|name| KeyValue::new("service.name", name));
    exporter.set_resource(&resource.with_attributes(name).build());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    let thread = std::thread::Builder::new().name("dfs-otlp".into());
    thread.spawn(move || runtime.block_on(run(exporter, &settings)))?;
    Ok(())
}

async fn run(exporter: impl SpanExporter, settings: &Settings) {
    let (mut after, mut handled, mut is_failing) = (0, 0, false);
    loop {
        tokio::time::sleep(settings.every).await;
        let kept = recorder::count(&EXPORTED);
        while let Some(page @ [.., last]) = recorder::spans(&EXPORTED, after, |_| true)
            .chunks(settings.batch)
            .next()
        {
            (after, handled) = (last.number, handled + page.len() as u64);
            let sent = exporter.export(page.iter().map(convert).collect()).await;
            if let Err(error) = &sent {
                Count::DroppedSpans.add(page.len() as u64);
                if !is_failing {
                    tracing::warn!(%error, "the OTLP collector does not take spans; they are dropped until it does");
                }
            }
            is_failing = sent.is_err();
            if handled >= kept {
                break;
            }
        }
        // Those that left their shelves before they were read.
        Count::DroppedSpans.add(kept.saturating_sub(handled));
        handled = handled.max(kept);
    }
}

fn convert(span: &Span) -> SpanData {
    let start = UNIX_EPOCH + Duration::from_nanos(u64::try_from(span.start.nanos).unwrap_or(0));
    let about = span.about;
    let attributes = [
        about.peer.map(|peer| KeyValue::new("dfs.peer", peer.to_string())),
        about.chain.map(|chain| KeyValue::new("dfs.chain", chain.to_string())),
        about.inode.map(|inode| KeyValue::new("dfs.inode", inode.to_string())),
        about.uid.map(|uid| KeyValue::new("user.id", uid.to_string())),
        span.error
            .as_ref()
            .map(|(code, _)| KeyValue::new("error.type", format!("{code:?}"))),
    ];
    let (trace, id) = (TraceId::from_bytes(span.trace.0), SpanId::from(span.id.0));
    SpanData {
        span_context: SpanContext::new(trace, id, TraceFlags::SAMPLED, false, TraceState::NONE),
        parent_span_id: SpanId::from(span.parent.0),
        parent_span_is_remote: matches!(span.kind, SpanKind::Request | SpanKind::Serve),
        span_kind: match span.kind {
            SpanKind::Request | SpanKind::Serve => trace::SpanKind::Server,
            SpanKind::Call => trace::SpanKind::Client,
            SpanKind::Step => trace::SpanKind::Internal,
        },
        name: span.name.clone().into(),
        start_time: start,
        end_time: start + Duration::from_nanos(span.took_ns),
        attributes: attributes.into_iter().flatten().collect(),
        dropped_attributes_count: 0,
        events: SpanEvents::default(),
        links: SpanLinks::default(),
        // The text of an error may name a file, and a collector is not trusted with that.
        status: span
            .error
            .as_ref()
            .map_or(Status::Unset, |(code, _)| Status::error(format!("{code:?}"))),
        instrumentation_scope: InstrumentationScope::builder("dfs").build(),
    }
}
