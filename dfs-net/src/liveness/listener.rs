//! The side of the watched process: it accepts the TCP connections that watchers keep open.
//!
//! Watchers speak first. So the kernel can keep connections on which nothing has arrived, for about
//! half a minute, and strangers who only hold connections cost this process next to nothing.

use std::cmp::Reverse;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_common::NodeName;
use nix::sys::socket::SetSockOpt;
use nix::{setsockopt_impl, sockopt_impl};
use rustix::process::{Resource, getrlimit};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::greeting::{self, WatchSecret};
use super::watchers::Watchers;
use super::{GREETING_TIMEOUT, RETRY, keep_alive};
use crate::boxed::BoxFuture;

/// Most connections of authenticated watchers. Further watchers notice this process's death only by
/// its silence.
const WATCHERS_MAX: usize = 1_024;

/// Watchers get at most one part in this many of the descriptor limit. The rest is for disks and
/// consensus.
const DESCRIPTORS_SHARE: usize = 4;

/// Most connections that are not authenticated yet. When another one arrives, the address that has
/// most of them loses its oldest. Authentication takes only one round trip, so a stranger who keeps
/// opening connections locks no one out.
const STRANGERS_MAX: usize = 64;

/// How long the kernel keeps a connection on which nothing has arrived. It rounds this to its own
/// timeouts, and then passes the connection on.
const SILENT_FOR_SECONDS: u32 = 30;

/// Most connections that the kernel keeps. When there are more, it passes silent ones on too.
const SILENT_MAX: u32 = 4_096;

sockopt_impl!(
    /// Accept only connections on which data has arrived (`tcp(7)`).
    DeferAccept,
    SetOnly,
    libc::IPPROTO_TCP,
    libc::TCP_DEFER_ACCEPT,
    u32
);

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    // Without this option strangers only cost more.
    let _ = DeferAccept.set(&socket, &SILENT_FOR_SECONDS);
    socket.listen(SILENT_MAX)
}

/// State of the watched process.
pub(crate) struct WatchState {
    secret: Arc<WatchSecret>,
    /// Another program uses the port for TCP.
    port_taken: AtomicBool,
}

impl WatchState {
    pub(crate) const fn new(secret: Arc<WatchSecret>) -> Self {
        Self {
            secret,
            port_taken: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_port_taken(&self) -> bool {
        self.port_taken.load(Ordering::Relaxed)
    }

    /// Listens on TCP at the port that the process uses for QUIC. While another program has that
    /// port, it keeps trying.
    async fn listen(&self, address: SocketAddr) -> TcpListener {
        loop {
            match bind(address) {
                Ok(listener) => {
                    if self.port_taken.swap(false, Ordering::Relaxed) {
                        tracing::info!(%address, "the port is free for TCP again: the death of this process is noticed at once");
                    }
                    return listener;
                }
                Err(error) => {
                    if !self.port_taken.swap(true, Ordering::Relaxed) {
                        tracing::warn!(
                            %address,
                            "another program has this port for TCP ({error}): the death of this process is noticed late; stop that program"
                        );
                    }
                    sleep(RETRY).await;
                }
            }
        }
    }
}

fn watchers_max() -> usize {
    let descriptors = getrlimit(Resource::Nofile).current;
    let descriptors = descriptors.and_then(|limit| usize::try_from(limit).ok());
    descriptors.map_or(WATCHERS_MAX, |limit| (limit / DESCRIPTORS_SHARE).min(WATCHERS_MAX))
}

/// Lets other processes watch this one until `shutdown` is cancelled.
pub(crate) fn attend(
    watched: Arc<WatchState>,
    address: SocketAddr,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let attending = async {
            let listener = watched.listen(address).await;
            accept(&listener, &watched).await;
        };
        shutdown.run_until_cancelled(attending).await;
    })
}

/// Accepts watchers. Dropping the future closes all connections.
async fn accept(listener: &TcpListener, watched: &Arc<WatchState>) {
    let mut places = Watchers::new(watchers_max());
    let mut strangers: JoinSet<Option<(TcpStream, NodeName, IpAddr)>> = JoinSet::new();
    let mut in_order: Vec<(IpAddr, AbortHandle)> = Vec::new();
    let mut watchers = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    in_order.retain(|(_, stranger)| !stranger.is_finished());
                    if in_order.len() >= STRANGERS_MAX && let Some(at) = oldest_of_most(&in_order) {
                        in_order.remove(at).1.abort();
                    }
                    let meeting = meet(stream, from.ip(), Arc::clone(watched));
                    in_order.push((from.ip(), strangers.spawn(meeting)));
                }
                Err(error) => {
                    // Most likely the process is out of descriptors. The listener stays open.
                    tracing::debug!(%error, "nobody new can watch whether this process lives");
                    sleep(RETRY).await;
                }
            },
            Some(met) = strangers.join_next() => {
                if let Ok(Some((stream, name, from))) = met && places.enter(name, from) {
                    watchers.spawn(async move {
                        hold(stream).await;
                        (name, from)
                    });
                }
            }
            Some(gone) = watchers.join_next() => match gone {
                Ok((name, from)) => places.leave(name, from),
                Err(error) => tracing::warn!(%error, "the place of a watcher is lost"),
            }
        }
    }
}

/// The index of the first entry of the address that has the most entries.
fn oldest_of_most<T>(entries: &[(IpAddr, T)]) -> Option<usize> {
    let count = |address: IpAddr| entries.iter().filter(|(other, _)| *other == address).count();
    (0..entries.len()).min_by_key(|&at| Reverse(count(entries[at].0)))
}

async fn meet(mut stream: TcpStream, from: IpAddr, watched: Arc<WatchState>) -> Option<(TcpStream, NodeName, IpAddr)> {
    let name = timeout(GREETING_TIMEOUT, greeting::receive(&mut stream, &watched.secret)).await;
    let name = name.ok().flatten()?;
    keep_alive(&stream);
    Some((stream, name, from))
}

/// A watcher sends nothing more. If a byte arrives or the stream ends, the watcher has gone.
async fn hold(mut stream: TcpStream) {
    let _ = stream.read(&mut [0; 1]).await;
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncWriteExt;

    use super::*;

    #[test]
    fn a_stranger_with_many_connections_displaces_only_those() {
        let entries = [1, 2, 3, 2, 2, 3].map(|number| (IpAddr::from([10, 0, 0, number]), ()));
        assert_eq!(oldest_of_most(&entries), Some(1));
        assert_eq!(oldest_of_most(&entries[..3]), Some(0));
    }

    #[tokio::test]
    async fn silent_connections_do_not_reach_this_process() {
        let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let mut silent = Vec::new();
        for _ in 0..500 {
            silent.push(TcpStream::connect(address).await.unwrap());
        }
        let mut watcher = TcpStream::connect(address).await.unwrap();
        watcher.write_all(b"hello").await.unwrap();
        let (_stream, from) = listener.accept().await.unwrap();
        assert_eq!(from, watcher.local_addr().unwrap());
        assert!(timeout(Duration::from_millis(100), listener.accept()).await.is_err());
    }
}
