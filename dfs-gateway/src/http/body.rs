//! Bounds the time and the memory that bodies take.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep, timeout};

/// How long a client may keep the gateway waiting. Each KiB earns a second back, so a body that
/// only trickles ends too.
const PATIENCE: Duration = Duration::from_secs(20);
const EARNED_PER_BYTE: Duration = Duration::from_millis(1);
/// `s3s` keeps a whole chunk in memory until it has checked the signature.
pub(super) const SIGNED_CHUNK_MAX_BYTES: u64 = 8 << 20;
const CHUNK_HEAD_MAX_BYTES: usize = 256;
/// The rest of a refused body is read for this long, or the client might not get to read the error.
const DISCARD_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Patience {
    left: Duration,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl Patience {
    const fn new() -> Self {
        Self {
            left: PATIENCE,
            waiting: None,
        }
    }

    fn poll_over(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        ready!(
            self.waiting
                .get_or_insert_with(|| Box::pin(sleep(self.left)))
                .as_mut()
                .poll(context)
        );
        Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, crate::s3::TOO_SLOW))
    }

    fn note(&mut self, bytes: usize) {
        let left = self
            .waiting
            .take()
            .map_or(self.left, |waiting| waiting.deadline() - Instant::now());
        self.left = (left + EARNED_PER_BYTE * bytes as u32).min(PATIENCE);
    }
}

/// A connection whose writes fail if its client does not read.
#[derive(Debug)]
pub(super) struct TimedStream(TcpStream, Patience);

impl TimedStream {
    pub(super) const fn new(stream: TcpStream) -> Self {
        Self(stream, Patience::new())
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
            Poll::Pending => self.1.poll_over(context).map(Err),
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

/// Follows the framing of `aws-chunked`. Some SDKs send a whole object as one unsigned chunk, so
/// those are split into the pieces in which they arrive.
#[derive(Debug, Default)]
struct Chunks {
    is_signed: bool,
    head: Vec<u8>,
    /// Of the present chunk, with the line break after it.
    left: u64,
    is_in_trailer: bool,
}

impl Chunks {
    fn pass(&mut self, input: &Bytes) -> io::Result<Bytes> {
        let (mut rest, mut out) = (
            input.clone(),
            Vec::with_capacity(if self.is_signed { 0 } else { input.len() + 64 }),
        );
        while !rest.is_empty() && !self.is_in_trailer {
            if self.left == 0 {
                self.read_head(rest.get_u8(), &mut out)?;
                continue;
            }
            let taken = rest.split_to(rest.len().min(self.left as usize));
            let data = &taken[..taken.len().min(self.left.saturating_sub(2) as usize)];
            self.left -= taken.len() as u64;
            if !self.is_signed && !data.is_empty() {
                for part in [format!("{:x}\r\n", data.len()).as_bytes(), data, b"\r\n"] {
                    out.extend_from_slice(part);
                }
            }
        }
        if self.is_signed {
            return Ok(input.clone());
        }
        out.extend_from_slice(&rest);
        Ok(out.into())
    }

    fn read_head(&mut self, byte: u8, out: &mut Vec<u8>) -> io::Result<()> {
        self.head.push(byte);
        if byte != b'\n' && self.head.len() < CHUNK_HEAD_MAX_BYTES {
            return Ok(());
        }
        let head = std::mem::take(&mut self.head);
        let size = str::from_utf8(&head)
            .ok()
            .and_then(|head| u64::from_str_radix(head.split([';', '\r']).next()?, 16).ok());
        let size = size.filter(|&size| {
            byte == b'\n'
                && size
                    <= if self.is_signed {
                        SIGNED_CHUNK_MAX_BYTES
                    } else {
                        1 << 40
                    }
        });
        match size.ok_or_else(|| io::Error::other("a chunk has no size, or is signed and longer than 8 MiB"))? {
            0 => {
                self.is_in_trailer = true;
                out.extend_from_slice(b"0\r\n");
            }
            size => self.left = size + 2,
        }
        Ok(())
    }
}

/// The body of a request.
#[derive(Debug)]
pub(super) struct RequestBody {
    incoming: Option<Incoming>,
    patience: Patience,
    chunks: Option<Chunks>,
    /// The client sends nothing before it is asked to.
    is_withheld: Arc<AtomicBool>,
}

impl RequestBody {
    pub(super) fn new(incoming: Incoming, headers: &HeaderMap) -> Self {
        let payload = headers
            .get("x-amz-content-sha256")
            .map(hyper::header::HeaderValue::as_bytes);
        let chunks = payload.and_then(|payload| payload.strip_prefix(b"STREAMING-"));
        Self {
            incoming: Some(incoming),
            patience: Patience::new(),
            chunks: chunks.map(|kind| Chunks {
                is_signed: !kind.starts_with(b"UNSIGNED"),
                ..Chunks::default()
            }),
            is_withheld: Arc::new(headers.contains_key(hyper::header::EXPECT).into()),
        }
    }

    /// True as long as the client waits for a `100 Continue`.
    pub(super) fn withheld(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_withheld)
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let this = self.get_mut();
        // hyper sends no `100 Continue` for an empty body.
        if this.incoming.as_ref().is_some_and(|it| !it.is_end_stream()) {
            this.is_withheld.store(false, Ordering::Relaxed);
        }
        while let Some(incoming) = &mut this.incoming {
            let frame = match Pin::new(incoming).poll_frame(context) {
                Poll::Pending => return this.patience.poll_over(context).map(|error| Some(Err(error))),
                Poll::Ready(None) => break,
                Poll::Ready(Some(frame)) => frame.map_err(io::Error::other)?,
            };
            let Ok(mut bytes) = frame.into_data() else { continue };
            this.patience.note(bytes.len());
            if let Some(chunks) = &mut this.chunks {
                bytes = chunks.pass(&bytes)?;
            }
            if !bytes.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(bytes))));
            }
        }
        this.incoming = None;
        Poll::Ready(None)
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming
            .as_ref()
            .filter(|_| self.chunks.is_none())
            .map(Body::size_hint)
            .unwrap_or_default()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsigned_chunk_is_split_as_it_arrives() {
        let mut chunks = Chunks::default();
        let parts = [
            "a\r",
            "\n0123",
            "456789\r",
            "\n0\r\nx-amz-checksum-crc32:AAAA\r\n",
            "\r\n",
        ];
        let out: Vec<u8> = parts
            .iter()
            .flat_map(|part| chunks.pass(&Bytes::from(*part)).unwrap())
            .collect();
        assert_eq!(
            out,
            b"4\r\n0123\r\n6\r\n456789\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n"
        );
    }

    #[test]
    fn a_signed_chunk_is_passed_on_unless_it_is_too_long() {
        let pass = |text: &'static str| {
            Chunks {
                is_signed: true,
                ..Chunks::default()
            }
            .pass(&text.into())
            .ok()
        };
        assert_eq!(
            pass("2;chunk-signature=0\r\nab\r\n"),
            Some("2;chunk-signature=0\r\nab\r\n".into())
        );
        assert_eq!(pass("2;chunk-signature=0\r\nab\r\n800001;chunk-signature=0\r\n"), None);
    }
}
