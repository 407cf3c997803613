//! The runtime that quinn gets: tokio's timers, with tasks that run on the thread that wakes them.
//! So the thread that writes a request or an answer also sends it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

use crate::socket::Socket;

/// For the endpoint with this socket.
#[derive(Debug)]
pub(crate) struct InlineRuntime(Arc<Socket>);

impl InlineRuntime {
    pub(crate) fn with_socket(socket: std::net::UdpSocket) -> io::Result<(Arc<Self>, Arc<Socket>)> {
        let socket = Arc::new(Socket::new(socket)?);
        Ok((Arc::new(Self(Arc::clone(&socket))), socket))
    }
}

impl Runtime for InlineRuntime {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        Box::pin(Timer {
            sleep: Box::pin(sleep_until(at.into())),
            postponed_to: at,
        })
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

/// Longer than QUIC waits for an acknowledgement nearby, and shorter than a heartbeat's period.
const QUIET: Duration = Duration::from_millis(50);

/// A postponed timer of tokio still wakes the process at its old time, which on an idle connection
/// happens after every heartbeat. So there it is replaced. On a busy connection that would cost
/// more: each request would have to wake the runtime, to tell it of an earlier time.
#[derive(Debug)]
struct Timer {
    sleep: Pin<Box<Sleep>>,
    /// The last time to which it was postponed by more than [`QUIET`].
    postponed_to: Instant,
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: Instant) {
        let is_postponed = at > self.sleep.deadline().into_std() + QUIET;
        if is_postponed && at > std::mem::replace(&mut self.postponed_to, at) + QUIET {
            self.sleep.set(sleep_until(at.into()));
        } else {
            Sleep::reset(self.sleep.as_mut(), at.into());
        }
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.sleep.as_mut(), context)
    }
}
