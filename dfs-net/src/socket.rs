//! The UDP socket of an endpoint. It makes fewer system calls than quinn's own.
//!
//! Linux reports a datagram socket as writable after each datagram that it sends, which wakes the
//! thread that waits for events. So this socket asks for those events only while its buffer is
//! full. And a read that returns less than a whole batch has emptied the socket, so no further read
//! has to find that out.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dfs_metrics::Count;
use parking_lot::Mutex;
use quinn::udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::boxed::BoxFuture;
use crate::burst::{Burst, TRANSMIT_DATAGRAMS};

/// Pause before the next attempt to send, if the process has no descriptor to wait with.
const FULL_PAUSE: Duration = Duration::from_millis(1);

/// quinn yields after this many datagrams, although it has more.
const POLL_DATAGRAMS: usize = 20;

/// Enough to fill two calls.
const POLLS_IN_A_ROW: usize = 4;

thread_local! {
    /// That of the task that this thread runs. quinn does not tell a socket who is sending.
    static BURST: RefCell<Option<Burst>> = const { RefCell::new(None) };
}

#[derive(Debug)]
pub(crate) struct Socket {
    readable: AsyncFd<UdpSocket>,
    /// The interests of a descriptor are fixed, so connections that wait for room share a copy.
    writable: Mutex<Weak<AsyncFd<UdpSocket>>>,
    state: UdpSocketState,
    /// A send has found the buffer full.
    is_full: AtomicBool,
}

#[expect(deprecated, reason = "it is sound for a type that owns its descriptor")]
fn register(socket: UdpSocket, interest: Interest) -> io::Result<AsyncFd<UdpSocket>> {
    AsyncFd::with_interest(socket, interest)
}

impl Socket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Self> {
        Ok(Self {
            state: UdpSocketState::new((&socket).into())?,
            readable: register(socket, Interest::READABLE)?,
            writable: Mutex::default(),
            is_full: AtomicBool::new(false),
        })
    }

    fn share_writable(&self) -> io::Result<Arc<AsyncFd<UdpSocket>>> {
        let mut shared = self.writable.lock();
        if let Some(copy) = shared.upgrade() {
            return Ok(copy);
        }
        let copy = Arc::new(register(self.readable.get_ref().try_clone()?, Interest::WRITABLE)?);
        *shared = Arc::downgrade(&copy);
        Ok(copy)
    }

    fn send_now(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // Every other error counts as a lost packet, and is not returned.
        let sent = self.state.send(self.readable.get_ref().into(), transmit);
        sent.inspect_err(|_| self.is_full.store(true, Ordering::Relaxed))
    }

    /// Runs one of quinn's tasks, and joins what that sends through this socket.
    pub(crate) fn drive(self: Arc<Self>, mut task: BoxFuture<'static, ()>) -> impl Future<Output = ()> {
        let (mut burst, mut room) = (Burst::default(), None);
        poll_fn(move |context| {
            let mut polled = Poll::Pending;
            for _ in 0..POLLS_IN_A_ROW {
                let before = burst.run_datagrams();
                BURST.set(Some(std::mem::take(&mut burst)));
                polled = task.as_mut().poll(context);
                burst = BURST.take().unwrap_or_default();
                let has_more = burst.run_datagrams() - before >= POLL_DATAGRAMS;
                if !has_more {
                    burst.end_run();
                }
                if polled.is_ready() || !has_more || !burst.is_waiting() {
                    break;
                }
            }
            while burst.flush(&|transmit| self.send_now(transmit)).is_err() {
                let room = room.get_or_insert_with(|| Arc::clone(&self).create_io_poller());
                if !matches!(room.as_mut().poll_writable(context), Poll::Ready(Ok(()))) {
                    return polled;
                }
            }
            // Its wait would keep asking for events.
            room = None;
            polled
        })
    }

    /// Fails only if the runtime has ended.
    async fn wait_for_room(self: Arc<Self>) -> io::Result<()> {
        match self.share_writable() {
            Ok(copy) => drop(copy.writable().await?),
            Err(error) if error.raw_os_error().is_some() => tokio::time::sleep(FULL_PAUSE).await,
            Err(error) => return Err(error),
        }
        // That copy stays ready, so the next wait needs a new one.
        *self.writable.lock() = Weak::new();
        self.is_full.store(false, Ordering::Relaxed);
        Ok(())
    }
}

/// Lets one connection wait until the socket has room.
#[derive(derive_more::Debug)]
#[debug("Poller")]
struct Poller {
    socket: Arc<Socket>,
    /// The lock only makes it `Sync`.
    waiting: Mutex<Option<BoxFuture<'static, io::Result<()>>>>,
}

impl UdpPoller for Poller {
    fn poll_writable(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, waiting } = self.get_mut();
        let waiting = waiting.get_mut();
        let outcome = if socket.is_full.load(Ordering::Relaxed) {
            let room = waiting.get_or_insert_with(|| Box::pin(Arc::clone(socket).wait_for_room()));
            ready!(room.as_mut().poll(context))
        } else {
            Ok(())
        };
        *waiting = None;
        Poll::Ready(outcome)
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Poller {
            socket: self,
            waiting: Mutex::default(),
        })
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        BURST.with_borrow_mut(|burst| match burst {
            Some(burst) => burst.add(transmit, &|transmit| self.send_now(transmit)),
            None => self.send_now(transmit),
        })?;
        Count::SentBytes.add(transmit.contents.len() as u64);
        Ok(())
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        received: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            let mut event = ready!(self.readable.poll_read_ready(context))?;
            match self.state.recv(self.readable.get_ref().into(), buffers, received) {
                Ok(count) => {
                    if count < buffers.len().min(BATCH_SIZE) {
                        event.clear_ready();
                    }
                    Count::ReceivedBytes.add(received[..count].iter().map(|meta| meta.len as u64).sum());
                    return Poll::Ready(Ok(count));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => event.clear_ready(),
                // An error would end the endpoint, but it concerns one datagram.
                Err(_) => {}
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.readable.get_ref().local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments().min(TRANSMIT_DATAGRAMS)
    }

    /// quinn sizes each receive buffer as this many of the largest datagrams, 128 MiB in all with
    /// the socket's own figure. The kernel merges at most 64 KiB, a little more than one of those.
    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments().min(2)
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind() -> Arc<Socket> {
        Arc::new(Socket::new(UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap())
    }

    fn send(from: &Socket, to: &Socket, contents: &[u8]) {
        let transmit = Transmit {
            destination: to.local_addr().unwrap(),
            ecn: None,
            contents,
            segment_size: None,
            src_ip: None,
        };
        from.try_send(&transmit).unwrap();
    }

    /// The first byte of each datagram in one batch.
    async fn receive(socket: &Socket) -> Vec<u8> {
        let (mut bytes, mut received) = ([[0; 8]; BATCH_SIZE], [RecvMeta::default(); BATCH_SIZE]);
        let mut buffers = bytes.each_mut().map(|it| IoSliceMut::new(it));
        let batch = poll_fn(|context| socket.poll_recv(context, &mut buffers, &mut received));
        let count = tokio::time::timeout(Duration::from_secs(10), batch).await.unwrap();
        buffers[..count.unwrap()].iter().map(|buffer| buffer[0]).collect()
    }

    #[tokio::test]
    async fn bursts_of_any_length_are_read_whole() {
        let (sender, receiver) = (bind(), bind());
        for length in [1, BATCH_SIZE - 1, BATCH_SIZE, 1, BATCH_SIZE + 1, 2 * BATCH_SIZE, 1] {
            let (sent, mut read) = ((0..length as u8).collect::<Vec<_>>(), Vec::new());
            for &number in &sent {
                send(&sender, &receiver, &[number]);
            }
            while read.len() < length {
                read.extend(receive(&receiver).await);
            }
            assert_eq!(read, sent);
        }
    }

    #[tokio::test]
    async fn every_connection_goes_on_when_a_full_socket_has_room() {
        let socket = bind();
        socket.is_full.store(true, Ordering::Relaxed);
        let mut pollers = [(); 3].map(|()| Arc::clone(&socket).create_io_poller());
        for poller in &mut pollers {
            let first = poll_fn(|context| Poll::Ready(poller.as_mut().poll_writable(context))).await;
            assert!(first.is_pending());
        }
        assert_eq!(socket.writable.lock().strong_count(), pollers.len());
        for poller in &mut pollers {
            let room = poll_fn(|context| poller.as_mut().poll_writable(context));
            tokio::time::timeout(Duration::from_secs(10), room)
                .await
                .unwrap()
                .unwrap();
        }
    }
}
