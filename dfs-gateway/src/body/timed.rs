//! Bounds the time that bodies take.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::error::BodyError;

/// How long a client may keep the gateway waiting. Each KiB earns a second back, so a body that
/// only trickles ends too.
const PATIENCE: Duration = Duration::from_secs(20);
/// A slow reader empties the buffers of both sockets before the gateway sees any progress.
const PATIENCE_WITH_READERS: Duration = Duration::from_mins(2);
const EARNED_PER_BYTE: Duration = Duration::from_millis(1);
/// The rest of a refused body is read for this long, or the client might not get to read the error.
const DISCARD_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Patience {
    left: Duration,
    most: Duration,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl Patience {
    const fn new(most: Duration) -> Self {
        Self {
            left: PATIENCE,
            most,
            waiting: None,
        }
    }

    fn poll_over(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.waiting
            .get_or_insert_with(|| Box::pin(sleep(self.left)))
            .as_mut()
            .poll(context)
    }

    fn note(&mut self, bytes: usize) {
        let left = self
            .waiting
            .take()
            .map_or(self.left, |waiting| waiting.deadline() - Instant::now());
        self.left = (left + EARNED_PER_BYTE * bytes as u32).min(self.most);
    }
}

/// A connection whose writes fail if its client does not read.
#[derive(Debug)]
pub(crate) struct TimedStream(TcpStream, Patience);

impl TimedStream {
    pub(crate) const fn new(stream: TcpStream) -> Self {
        Self(stream, Patience::new(PATIENCE_WITH_READERS))
    }
}

impl AsyncRead for TimedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for TimedStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match Pin::new(&mut self.0).poll_write_vectored(context, parts) {
            Poll::Ready(written) => Poll::Ready(written.inspect(|&bytes| self.1.note(bytes))),
            Poll::Pending => self.1.poll_over(context).map(|()| Err(io::ErrorKind::TimedOut.into())),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// The body of a request.
#[derive(Debug)]
pub(crate) struct RequestBody {
    incoming: Option<Incoming>,
    patience: Patience,
    /// The client sends nothing before it is asked to.
    is_withheld: Arc<AtomicBool>,
}

impl RequestBody {
    pub(crate) fn new(incoming: Incoming, headers: &HeaderMap) -> Self {
        Self {
            incoming: Some(incoming),
            patience: Patience::new(PATIENCE),
            is_withheld: Arc::new(headers.contains_key(hyper::header::EXPECT).into()),
        }
    }

    /// True as long as the client waits for a `100 Continue`.
    pub(crate) fn withheld(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_withheld)
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        // hyper sends no `100 Continue` for an empty body.
        if this.incoming.as_ref().is_some_and(|it| !it.is_end_stream()) {
            this.is_withheld.store(false, Ordering::Relaxed);
        }
        while let Some(incoming) = &mut this.incoming {
            let frame = match Pin::new(incoming).poll_frame(context) {
                Poll::Pending => return this.patience.poll_over(context).map(|()| Some(Err(BodyError::Timeout))),
                Poll::Ready(None) => break,
                Poll::Ready(Some(frame)) => frame?,
            };
            let Ok(bytes) = frame.into_data() else { continue };
            this.patience.note(bytes.len());
            if !bytes.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(bytes))));
            }
        }
        this.incoming = None;
        Poll::Ready(None)
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming.as_ref().map_or_default(Body::size_hint)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Some(mut incoming) = self
            .incoming
            .take()
            .filter(|it| !it.is_end_stream() && !self.is_withheld.load(Ordering::Relaxed))
        {
            dfs_tasks::spawn(timeout(DISCARD_TIME, async move {
                while let Some(Ok(_)) = incoming.frame().await {}
            }));
        }
    }
}
