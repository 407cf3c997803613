//! The HTTP server from which Prometheus fetches the metrics. It also answers probes.
//!
//! It has a thread of its own, so that scrapes do not delay the work of the process. Connections
//! are few, end soon, and carry one request each. If there are too many, the oldest one is closed:
//! it is the most likely to be idle.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ACCEPT, ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::catalogue::{Process, Reading};
use crate::encode::Format;
use crate::page::{Page, merge};
use crate::readings::Readings;

const CONNECTIONS_MAX: usize = 32;

/// Time limit of a whole connection. An answer takes milliseconds.
const CONNECTION_DEADLINE: Duration = Duration::from_secs(5);

/// Limit of a request line with all headers: the smallest buffer that hyper accepts.
const REQUEST_BYTES_MAX: usize = 8 << 10;

/// Pause before the next attempt to listen, or to accept a connection.
const RETRY: Duration = Duration::from_secs(5);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A page may be this old when it is sent.
const PAGE_AGE: Duration = Duration::from_millis(100);

/// Exports the metrics of this process until it ends. `read` is called whenever they are fetched.
///
/// If the port is in use, logs that once and tries again every few seconds.
///
/// # Errors
/// If no thread can be started.
pub fn export(
    process: impl Into<Process>,
    listen: SocketAddr,
    read: impl Fn(&mut Readings) + Send + Sync + 'static,
) -> std::io::Result<()> {
    let read = Arc::new(read);
    let probe = Arc::clone(&read);
    let is_ready = move || {
        let mut readings = Readings::new();
        probe(&mut readings);
        readings.get(Reading::Ready).is_none_or(|ready| ready > 0.0)
    };
    let page = Page::new(process, move |readings| read(readings));
    start(listen, Pages::new(Source::Own(page), Box::new(is_ready)))
}

/// Exports the metrics of other processes. `collect` returns their [`Page`]s, each with its value
/// for `label`.
///
/// # Errors
/// If no thread can be started.
pub fn export_others(
    listen: SocketAddr,
    label: &'static str,
    collect: impl Fn() -> Vec<(String, String)> + Send + Sync + 'static,
) -> std::io::Result<()> {
    let source = Source::Others(Box::new(move || merge(label, &collect())));
    start(listen, Pages::new(source, Box::new(|| true)))
}

fn start(listen: SocketAddr, pages: Pages) -> std::io::Result<()> {
    let pages = Arc::new(pages);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new()
        .name("dfs-metrics".into())
        .spawn(move || runtime.block_on(serve(listen, pages)))?;
    Ok(())
}

enum Source {
    Own(Page),
    /// Only in the classic format.
    Others(Box<dyn Fn() -> String + Send + Sync>),
}

/// The last page in each format. A new one is made at most once in [`PAGE_AGE`], because readings
/// take locks that the process needs for its work.
struct Pages {
    source: Source,
    made: Mutex<[Option<(Instant, Bytes)>; 2]>,
    probe: Box<dyn Fn() -> bool + Send + Sync>,
    probed: Mutex<Option<(Instant, bool)>>,
}

impl Pages {
    fn new(source: Source, probe: Box<dyn Fn() -> bool + Send + Sync>) -> Self {
        Self {
            source,
            made: Mutex::default(),
            probe,
            probed: Mutex::default(),
        }
    }

    fn is_ready(&self) -> bool {
        let mut last = self.probed.lock();
        last.take_if(|(at, _)| at.elapsed() >= PAGE_AGE);
        last.get_or_insert_with(|| (Instant::now(), (self.probe)())).1
    }

    fn get(&self, format: Format) -> Result<Bytes, std::fmt::Error> {
        let last = &mut self.made.lock()[format as usize];
        if let Some((at, page)) = last
            && at.elapsed() < PAGE_AGE
        {
            return Ok(page.clone());
        }
        let page = Bytes::from(match &self.source {
            Source::Own(page) => page.encode(format)?,
            Source::Others(collect) => collect(),
        });
        *last = Some((Instant::now(), page.clone()));
        Ok(page)
    }
}

async fn serve(listen: SocketAddr, pages: Arc<Pages>) {
    let listener = listener(listen).await;
    let mut connections: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Usually there are no descriptors left.
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        connections.retain(|connection| !connection.is_finished());
        if connections.len() >= CONNECTIONS_MAX
            && let Some(oldest) = connections.pop_front()
        {
            oldest.abort();
        }
        let connection = tokio::spawn(timeout(CONNECTION_DEADLINE, converse(stream, Arc::clone(&pages))));
        connections.push_back(connection.abort_handle());
    }
}

async fn listener(listen: SocketAddr) -> TcpListener {
    let mut is_logged = false;
    loop {
        match TcpListener::bind(listen).await {
            Ok(listener) => {
                let address = listener.local_addr().unwrap_or(listen);
                tracing::info!("metrics are at http://{address}/metrics");
                return listener;
            }
            Err(error) if !is_logged => {
                tracing::warn!(
                    "metrics are not exported: {listen}: {error}; free that address, or choose another one with --metrics"
                );
                is_logged = true;
            }
            Err(_) => {}
        }
        sleep(RETRY).await;
    }
}

/// Answers the request of one connection.
async fn converse(stream: TcpStream, pages: Arc<Pages>) {
    let service = service_fn(|request| future::ready(Ok::<_, Infallible>(answer(&request, &pages))));
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CONNECTION_DEADLINE)
        .max_buf_size(REQUEST_BYTES_MAX)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "a request for metrics was not answered");
    }
}

fn answer<B>(request: &Request<B>, pages: &Pages) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
        response
            .headers_mut()
            .insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let status = match request.uri().path() {
        "/" | "/metrics" => None,
        "/ready" if !pages.is_ready() => Some(StatusCode::SERVICE_UNAVAILABLE),
        "/ready" | "/alive" => Some(StatusCode::OK),
        _ => Some(StatusCode::NOT_FOUND),
    };
    if let Some(status) = status {
        *response.status_mut() = status;
        return response;
    }
    let accept = request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok());
    let is_accepted = accept.is_some_and(|accept| accept.contains("application/openmetrics-text"));
    let (format, content_type) = if is_accepted && matches!(pages.source, Source::Own(_)) {
        (
            Format::OpenMetrics,
            "application/openmetrics-text; version=1.0.0; charset=utf-8",
        )
    } else {
        (Format::Classic, "text/plain; version=0.0.4; charset=utf-8")
    };
    match pages.get(format) {
        Ok(page) => {
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            *response.body_mut() = Full::from(page);
        }
        Err(_) => *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR,
    }
    response
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read, Write};
    use std::net::{Ipv4Addr, TcpListener as Taken, TcpStream as Client};

    use dfs_common::Role;

    use super::*;

    /// An exporter on a free port.
    fn start() -> SocketAddr {
        let taken = Taken::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = taken.local_addr().unwrap();
        drop(taken);
        export(Role::Storage, address, |readings| readings.set(Reading::Ready, 0.0)).unwrap();
        let end = Instant::now() + Duration::from_secs(5);
        while Client::connect(address).is_err() {
            assert!(Instant::now() < end, "nobody listens");
            std::thread::sleep(Duration::from_millis(5));
        }
        address
    }

    /// What the exporter answers to these bytes.
    fn ask(address: SocketAddr, request: &[u8]) -> String {
        let mut client = Client::connect(address).unwrap();
        client.set_read_timeout(Some(2 * CONNECTION_DEADLINE)).unwrap();
        let _ = client.write_all(request);
        let mut answer = Vec::new();
        match client.read_to_end(&mut answer) {
            Err(error) if error.kind() != ErrorKind::ConnectionReset => panic!("{error}"),
            _ => String::from_utf8(answer).unwrap(),
        }
    }

    fn scrape(address: SocketAddr, accept: &str) -> String {
        let request = format!("GET /metrics HTTP/1.1\r\nHost: x\r\nAccept: {accept}\r\n\r\n");
        ask(address, request.as_bytes())
    }

    #[test]
    fn the_scraper_chooses_the_format() {
        let address = start();
        let classic = scrape(address, "text/plain");
        assert!(
            classic.starts_with("HTTP/1.1 200") && classic.contains("version=0.0.4"),
            "{classic}"
        );
        let newer = scrape(address, "application/openmetrics-text;version=1.0.0,text/plain;q=0.3");
        assert!(
            newer.contains("application/openmetrics-text") && newer.ends_with("# EOF\n"),
            "{newer}"
        );
    }

    #[test]
    fn a_server_that_catches_up_is_alive_and_not_ready() {
        let address = start();
        assert!(ask(address, b"GET /alive HTTP/1.1\r\nHost: x\r\n\r\n").starts_with("HTTP/1.1 200"));
        assert!(ask(address, b"GET /ready HTTP/1.1\r\nHost: x\r\n\r\n").starts_with("HTTP/1.1 503"));
    }

    #[test]
    fn garbage_is_refused_and_nobody_else_notices() {
        let address = start();
        let endless = vec![b'x'; 100_000];
        for (request, answer) in [
            (&b"GET /secrets HTTP/1.1\r\nHost: x\r\n\r\n"[..], "HTTP/1.1 404"),
            (
                b"POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 9999999999\r\n\r\n",
                "HTTP/1.1 405",
            ),
            (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", "HTTP/1.1 400"),
            (endless.as_slice(), ""),
            (b"", ""),
        ] {
            if request.is_empty() {
                drop(Client::connect(address).unwrap());
            } else {
                let said = ask(address, request);
                assert!(said.starts_with(answer), "{said}");
            }
            assert!(scrape(address, "*/*").starts_with("HTTP/1.1 200"));
        }
    }

    #[test]
    fn connections_that_do_nothing_are_closed_and_keep_nobody_out() {
        let address = start();
        let mut idle: Vec<_> = (0..3 * CONNECTIONS_MAX)
            .map(|_| Client::connect(address).unwrap())
            .collect();
        // These ask, but never read the answer.
        for client in idle.iter_mut().step_by(2) {
            let _ = client.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n");
        }
        let begun = Instant::now();
        assert!(scrape(address, "*/*").starts_with("HTTP/1.1 200"));
        assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
        let mut last = idle.pop().unwrap();
        last.set_read_timeout(Some(2 * CONNECTION_DEADLINE)).unwrap();
        assert!(last.read_to_end(&mut Vec::new()).is_ok(), "it is closed in the end");
    }

    #[test]
    fn a_port_that_becomes_free_is_used() {
        let taken = Taken::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = taken.local_addr().unwrap();
        export(Role::Meta, address, |_| {}).unwrap();
        std::thread::sleep(Duration::from_millis(100));
        drop(taken);
        std::thread::sleep(RETRY + Duration::from_millis(500));
        assert!(scrape(address, "*/*").starts_with("HTTP/1.1 200"));
    }
}
