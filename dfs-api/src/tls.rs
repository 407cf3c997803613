//! Accepts connections, with or without TLS. A silent caller delays nobody.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use dfs_command::{Failure, Outcome, files};
use dfs_crypto::PeerIdentity;
use futures_util::FutureExt;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_util::either::Either;

/// Gives the present certificate, which may have been renewed.
pub type Certificate = Box<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

/// With more, the oldest one that waits for no answer is closed.
const CONNECTIONS_MAX: usize = 512;

/// For a handshake, for the head of a request, and between two requests.
const HEAD_TIME: Duration = Duration::from_secs(20);

const HEAD_MAX_BYTES: usize = 64 << 10;

/// The certificate of the cluster that a connection has shown, if any.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer(pub(crate) Option<PeerIdentity>);

/// Serves for ever. Callers may show a certificate of the `authority`, which is in DER.
pub fn serve(
    mut listener: TcpListener,
    router: Router,
    certificate: Option<Certificate>,
    authority: Vec<u8>,
) -> futures_util::future::BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut roots = RootCertStore::empty();
        roots.add(authority.into()).map_err(io::Error::other)?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), default_provider().into());
        let verifier = verifier.allow_unauthenticated().build().map_err(io::Error::other)?;
        let mut open: Vec<(AbortHandle, Arc<AtomicBool>)> = Vec::new();
        loop {
            let (stream, _) = axum::serve::Listener::accept(&mut listener).await;
            open.retain(|(task, _)| !task.is_finished());
            if open.len() >= CONNECTIONS_MAX {
                let Some(idle) = open.iter().position(|(_, is_busy)| !is_busy.load(Ordering::Relaxed)) else {
                    continue;
                };
                open.remove(idle).0.abort();
            }
            let (tls, is_busy) = (
                certificate.as_ref().map(|present| acceptor(present(), &verifier)),
                Arc::default(),
            );
            let work = converse(stream, tls, router.clone(), Arc::clone(&is_busy));
            open.push((
                dfs_tasks::spawn(async {
                    work.await;
                })
                .abort_handle(),
                is_busy,
            ));
        }
    })
}

fn acceptor(plain: Arc<ServerConfig>, verifier: &Arc<dyn ClientCertVerifier>) -> TlsAcceptor {
    let builder = ServerConfig::builder_with_provider(Arc::clone(plain.crypto_provider()));
    let Ok(builder) = builder.with_safe_default_protocol_versions() else {
        return plain.into();
    };
    let builder = builder.with_client_cert_verifier(Arc::clone(verifier));
    Arc::new(builder.with_cert_resolver(Arc::clone(&plain.cert_resolver))).into()
}

/// `None`: the caller has left, or was too slow.
async fn converse(stream: TcpStream, tls: Option<TlsAcceptor>, router: Router, is_busy: Arc<AtomicBool>) -> Option<()> {
    let (peer, stream) = if let Some(tls) = tls {
        let stream = tokio::time::timeout(HEAD_TIME, tls.accept(stream)).await.ok()?.ok()?;
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        (
            shown.and_then(|it| dfs_crypto::certificate::identity_of(it).ok()),
            Either::Left(stream),
        )
    } else {
        (None, Either::Right(stream))
    };
    let (router, is_busy) = (hyper_util::service::TowerToHyperService::new(router), &*is_busy);
    let service = hyper::service::service_fn(|mut request: hyper::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(Peer(peer));
        is_busy.store(true, Ordering::Relaxed);
        hyper::service::Service::call(&router, request).inspect(move |_| is_busy.store(false, Ordering::Relaxed))
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME)
        .max_buf_size(HEAD_MAX_BYTES);
    http.serve_connection(TokioIo::new(stream), service).await.ok()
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
