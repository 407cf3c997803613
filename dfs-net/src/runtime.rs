//! The runtime that quinn gets: tokio's timers, with tasks that run on the thread that wakes them.
//! So the thread that writes a request or an answer also sends it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};

use crate::socket::Socket;

/// For the endpoint with this socket.
#[derive(Debug)]
pub(crate) struct InlineRuntime(pub(crate) Arc<Socket>);

impl Runtime for InlineRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        dfs_tasks::inline::spawn(Arc::clone(&self.0).drive(future));
    }

    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(Socket::new(socket)?))
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}
