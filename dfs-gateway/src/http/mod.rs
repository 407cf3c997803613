//! Takes connections, reports to the leader, and drains.

mod cors;
mod form;
mod front;
mod head;
mod operations;
mod payload;
mod pipeline;
mod signature;
mod xml;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::InodeId;
use dfs_common::wire::gateway::{GatewayRequest, REPORT_EVERY_MS};
use futures_util::future::BoxFuture;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::front::Front;
use crate::body;
use crate::edge::Edge;

const CONNECTIONS_MAX: usize = 16_384;
/// For a handshake, for the head of a request, and between two requests.
const HEAD_TIME: Duration = Duration::from_secs(20);
const HEAD_MAX_BYTES: usize = 64 << 10;
/// For requests that are in progress when the gateway stops listening.
const DRAIN_TIME: Duration = Duration::from_secs(30);
/// Otherwise the kernel takes in several MiB for each slow download. Bytes in flight do not count.
const UNSENT_MAX_BYTES: u32 = 128 << 10;
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
const REPORT_EVERY: Duration = Duration::from_millis(REPORT_EVERY_MS);

/// The gateway's certificate. Clones share it.
#[derive(Clone, Debug)]
pub struct Tls(Arc<parking_lot::RwLock<Arc<rustls::ServerConfig>>>);

impl Tls {
    pub fn from_pem(chain: &str, key: &str) -> io::Result<Self> {
        let chain = CertificateDer::pem_slice_iter(chain.as_bytes())
            .collect::<Result<Vec<_>, _>>()
            .map_err(io::Error::other)?;
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|error| io::Error::other(format!("no private key in PEM: {error}")))?;
        let builder =
            rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let config = builder
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .map_err(io::Error::other)?;
        Ok(Self(Arc::new(Arc::new(config).into())))
    }

    #[must_use]
    pub fn config(&self) -> Arc<rustls::ServerConfig> {
        Arc::clone(&self.0.read())
    }

    /// New connections get that certificate.
    pub fn replace(&self, new: &Self) {
        let config = new.config();
        *self.0.write() = config;
    }
}

#[derive(Clone, Debug)]
pub struct GatewayOptions {
    /// For `dfs status`.
    pub name: String,
    /// The directory whose subdirectories are the buckets.
    pub root: InodeId,
    pub region: String,
    /// Under which buckets also have host names of their own.
    pub domain: Option<String>,
    pub umask: u32,
    pub has_private_buckets: bool,
    pub tls: Option<Tls>,
    /// A proxy has ended TLS, so bearer tokens are accepted without it.
    pub is_behind_tls: bool,
    /// How long it still listens after it has said that it is not ready.
    pub grace: Duration,
}

#[derive(Debug)]
pub struct Gateway(Arc<Front>);

impl Gateway {
    pub fn new(edge: Arc<Edge>, options: GatewayOptions) -> io::Result<Self> {
        Ok(Self(Arc::new(Front::new(edge, options)?)))
    }

    /// Tells the leader that this gateway runs, and is ready only while that works.
    pub async fn report(&self) -> dfs_common::Result<()> {
        let request = GatewayRequest::Report(self.0.options.name.clone());
        let answer = self.0.edge.host().ask_as_gateway(request, 3 * REPORT_EVERY).await;
        self.0.has_leader.store(answer.is_ok(), Ordering::Relaxed);
        answer.map(drop)
    }

    /// Serves until `stop`, and then until the requests in progress are answered.
    pub fn serve(&self, listener: TcpListener, stop: CancellationToken) -> BoxFuture<'_, ()> {
        // Boxed, so that it is compiled here, with this crate's optimisation.
        Box::pin(self.live(listener, stop))
    }

    async fn live(&self, listener: TcpListener, stop: CancellationToken) {
        let (front, connections, closing) = (&self.0, TaskTracker::new(), CancellationToken::new());
        let life = async {
            let grace = async {
                stop.cancelled().await;
                front.is_draining.store(true, Ordering::Relaxed);
                sleep(front.options.grace).await;
            };
            tokio::select! {
                () = grace => {}
                () = accept(front, listener, &connections, &closing) => {}
            }
            closing.cancel();
            connections.close();
            if timeout(DRAIN_TIME, connections.wait()).await.is_err() {
                tracing::warn!(connections = connections.len(), "requests in progress are cut off");
            }
        };
        let reports = async {
            loop {
                sleep(REPORT_EVERY).await;
                let _ = self.report().await;
            }
        };
        tokio::select! {
            () = life => {}
            () = reports => {}
            () = crate::s3::lifecycle::run(Arc::clone(&front.edge), Arc::clone(&front.store)) => {}
        }
        let _ = front
            .edge
            .host()
            .ask_as_gateway(GatewayRequest::Leave(front.options.name.clone()), REPORT_EVERY)
            .await;
    }
}

async fn accept(front: &Arc<Front>, listener: TcpListener, connections: &TaskTracker, closing: &CancellationToken) {
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = Arc::clone(&room).acquire_owned().await {
        match listener.accept().await {
            Ok((stream, _)) => {
                let (front, closing) = (Arc::clone(front), closing.clone());
                connections.spawn(async move {
                    if let Err(error) = greet(front, stream, closing).await {
                        tracing::debug!(%error, "a connection has ended");
                    }
                    drop(permit);
                });
            }
            // Usually there are no descriptors left.
            Err(_) => sleep(ACCEPT_RETRY).await,
        }
    }
}

async fn greet(front: Arc<Front>, stream: TcpStream, closing: CancellationToken) -> io::Result<()> {
    stream.set_nodelay(true)?;
    socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_MAX_BYTES)?;
    // A connection gets its buffers only when it says something.
    let Some(spoken) = closing.run_until_cancelled(timeout(HEAD_TIME, stream.readable())).await else {
        return Ok(());
    };
    spoken??;
    let stream = body::TimedStream::new(stream);
    let Some(config) = front.options.tls.as_ref().map(Tls::config) else {
        return Box::pin(converse(front, stream, closing)).await;
    };
    let stream = timeout(HEAD_TIME, Box::pin(TlsAcceptor::from(config).accept(stream))).await??;
    Box::pin(converse(front, stream, closing)).await
}

async fn converse(
    front: Arc<Front>,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    closing: CancellationToken,
) -> io::Result<()> {
    let service = service_fn(|request| {
        let front = Arc::clone(&front);
        Box::pin(async move { Ok::<_, Infallible>(front.answer(request).await) })
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME)
        .max_buf_size(HEAD_MAX_BYTES);
    let mut connection = std::pin::pin!(builder.serve_connection(TokioIo::new(stream), service));
    if let Some(ended) = closing.run_until_cancelled(connection.as_mut()).await {
        return ended.map_err(io::Error::other);
    }
    connection.as_mut().graceful_shutdown();
    connection.await.map_err(io::Error::other)
}
