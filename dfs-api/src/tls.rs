//! Accepts TLS connections for axum. Handshakes run side by side, so a silent caller delays nobody.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use dfs_command::{Failure, Outcome, files};
use dfs_crypto::PeerIdentity;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_rustls::server::TlsStream;

/// With more, the oldest one is given up.
const HANDSHAKES_MAX: usize = 128;
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);

/// Gives the present certificate, which may have been renewed.
pub type Certificate = Box<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

type Connection = (TlsStream<TcpStream>, SocketAddr);

pub(crate) struct TlsListener {
    listener: TcpListener,
    certificate: Certificate,
    verifier: Arc<dyn ClientCertVerifier>,
    handshakes: JoinSet<Option<Connection>>,
    order: VecDeque<AbortHandle>,
}

impl TlsListener {
    fn new(listener: TcpListener, certificate: Certificate, verifier: Arc<dyn ClientCertVerifier>) -> Self {
        Self {
            verifier,
            listener,
            certificate,
            handshakes: JoinSet::new(),
            order: VecDeque::new(),
        }
    }

    fn config(&self) -> Arc<ServerConfig> {
        let plain = (self.certificate)();
        let builder = ServerConfig::builder_with_provider(Arc::clone(plain.crypto_provider()))
            .with_safe_default_protocol_versions();
        builder
            .map(|it| {
                it.with_client_cert_verifier(Arc::clone(&self.verifier))
                    .with_cert_resolver(Arc::clone(&plain.cert_resolver))
            })
            .map_or(plain, Arc::new)
    }
}

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Connection {
        loop {
            tokio::select! {
                Some(ended) = self.handshakes.join_next() => if let Ok(Some(accepted)) = ended {
                    return accepted;
                },
                (stream, from) = axum::serve::Listener::accept(&mut self.listener) => {
                    let handshake = TlsAcceptor::from(self.config()).accept(stream);
                    let handshake = tokio::time::timeout(HANDSHAKE_TIME, handshake);
                    self.order.retain(|it| !it.is_finished());
                    self.order.push_back(self.handshakes.spawn(async move { Some((handshake.await.ok()?.ok()?, from)) }));
                    if self.order.len() > HANDSHAKES_MAX && let Some(oldest) = self.order.pop_front() {
                        oldest.abort();
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The certificate of the cluster that a connection has shown, if any.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer(pub(crate) Option<PeerIdentity>);

impl Connected<IncomingStream<'_, TlsListener>> for Peer {
    fn connect_info(stream: IncomingStream<'_, TlsListener>) -> Self {
        let shown = stream.io().get_ref().1.peer_certificates().and_then(<[_]>::first);
        Self(shown.and_then(|it| dfs_crypto::certificate::identity_of(it).ok()))
    }
}

/// Serves for ever. Callers may show a certificate of the `authority`, which is in DER.
pub fn serve(
    listener: TcpListener,
    router: Router,
    certificate: Option<Certificate>,
    authority: Vec<u8>,
) -> futures_util::future::BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let Some(certificate) = certificate else {
            return axum::serve(listener, router).await;
        };
        let mut roots = RootCertStore::empty();
        roots.add(authority.into()).map_err(io::Error::other)?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), default_provider().into());
        let verifier = verifier.allow_unauthenticated().build().map_err(io::Error::other)?;
        axum::serve(
            TlsListener::new(listener, certificate, verifier),
            router.into_make_service_with_connect_info::<Peer>(),
        )
        .await
    })
}

/// The certificate and the key in a directory of credentials, as one PEM text. `key.pem` is in
/// version 2 of PKCS #8, which OpenSSL 3.0 does not read.
pub fn client_pem(directory: &Path) -> Outcome<String> {
    /// What precedes the 32 bytes of an Ed25519 key in version 1 (RFC 8410).
    const HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let (certificate, key) = (
        files::read_text(&directory.join("cert.pem"))?,
        files::read_text(&directory.join("key.pem"))?,
    );
    let key = BASE64_STANDARD.decode(key.lines().filter(|line| !line.starts_with('-')).collect::<String>())?;
    let secret = key
        .get(5..48)
        .and_then(|rest| rest.strip_prefix(&HEAD[5..]))
        .ok_or_else(|| Failure::new("key.pem is no Ed25519 key"))?;
    let (key, label) = (BASE64_STANDARD.encode([HEAD, secret].concat()), "PRIVATE KEY");
    Ok(format!(
        "{certificate}\n-----BEGIN {label}-----\n{key}\n-----END {label}-----"
    ))
}
