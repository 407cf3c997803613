//! Accepts TLS connections for axum. Handshakes run side by side, so a silent caller delays nobody.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;

/// With more, the oldest one is given up.
const HANDSHAKES_MAX: usize = 128;
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);

/// Gives the present certificate, which may have been renewed.
pub type Certificate = Box<dyn Fn() -> Arc<ServerConfig> + Send + Sync>;

type Accepted = (TlsStream<TcpStream>, SocketAddr);

pub(crate) struct TlsListener {
    listener: TcpListener,
    certificate: Certificate,
    handshakes: JoinSet<Option<Accepted>>,
    order: VecDeque<AbortHandle>,
}

impl TlsListener {
    pub(crate) fn new(listener: TcpListener, certificate: Certificate) -> Self {
        Self {
            listener,
            certificate,
            handshakes: JoinSet::new(),
            order: VecDeque::new(),
        }
    }
}

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Accepted {
        loop {
            tokio::select! {
                Some(ended) = self.handshakes.join_next() => if let Ok(Some(accepted)) = ended {
                    return accepted;
                },
                (stream, from) = axum::serve::Listener::accept(&mut self.listener) => {
                    let handshake = TlsAcceptor::from((self.certificate)()).accept(stream);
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
