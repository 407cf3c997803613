//! Wire format of a request and its response on their stream.
//!
//! ```text
//! request   deadline_ms u32, header_len u32, payload_len u32,
//!           trace id 16, span id u64, flags u16 (1: sampled),
//!           capability_len u16, capability, header, payload
//! response  status u32 (0 answer, 1 error), header_len u32, payload_len u32, header, payload
//! posted    deadline_ms u32, header_len u32, 0 u32, header; the next one follows
//! ```
//! Little-endian. Lengths are checked before anything is allocated.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use dfs_common::units::{MAX_ANSWER_SIZE_BYTES, MAX_HEADER_SIZE_BYTES, MAX_PAYLOAD_SIZE_BYTES};
use dfs_common::{SpanId, Trace, TraceId};
use quinn::{ReadExactError, RecvStream, SendStream, VarInt, WriteError};
use tokio::io::AsyncReadExt;

pub(crate) const PREFIX_BYTES: usize = 12;

/// Size of the fields between a request's prefix and its capability.
pub(crate) const ORIGIN_BYTES: usize = 28;
const SAMPLED: u16 = 1;
/// Largest capability that is accepted. A server of protocol 36 skips it.
pub(crate) const CAPABILITY_MAX_BYTES: usize = 4 << 10;

pub(crate) struct Frame {
    /// Deadline of a request, or status of a response.
    pub(crate) word: u32,
    pub(crate) header: Bytes,
    pub(crate) payload: Bytes,
}

/// Lengths of a frame that has not been read yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Prefix {
    pub(crate) word: u32,
    header: usize,
    pub(crate) payload: usize,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("a header of {header} B and a payload of {payload} B are over the limits")]
    TooBig { header: usize, payload: usize },
    #[error("a capability of {0} B is over the limit")]
    Capability(usize),
    #[error("the stream ended early: {0}")]
    Read(#[from] ReadExactError),
    #[error(transparent)]
    Chunk(#[from] quinn::ReadError),
    #[error(transparent)]
    Rest(#[from] std::io::Error),
    #[error("the stream ended within a payload")]
    Short,
    #[error("the stream continues after its payload")]
    Long,
}

pub(crate) const fn is_within_limits(header_bytes: usize, payload_bytes: usize) -> bool {
    header_bytes <= MAX_ANSWER_SIZE_BYTES && payload_bytes <= MAX_PAYLOAD_SIZE_BYTES
}

impl Prefix {
    pub(crate) fn parse(bytes: [u8; PREFIX_BYTES]) -> Result<Self, FrameError> {
        Self::parse_within(bytes, MAX_HEADER_SIZE_BYTES)
    }

    fn parse_within(bytes: [u8; PREFIX_BYTES], header_max: usize) -> Result<Self, FrameError> {
        let word = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        let (header, payload) = (word(4) as usize, word(8) as usize);
        if header > header_max || payload > MAX_PAYLOAD_SIZE_BYTES {
            return Err(FrameError::TooBig { header, payload });
        }
        Ok(Self {
            word: word(0),
            header,
            payload,
        })
    }

    /// The time that the caller allows for a request.
    pub(crate) fn deadline(&self) -> Duration {
        Duration::from_millis(u64::from(self.word))
    }

    /// Memory that the frame will take, in bytes.
    pub(crate) const fn size_bytes(&self) -> usize {
        self.header + self.payload
    }
}

pub(crate) async fn read_prefix(stream: &mut RecvStream) -> Result<Prefix, FrameError> {
    let mut bytes = [0; PREFIX_BYTES];
    stream.read_exact(&mut bytes).await?;
    Prefix::parse(bytes)
}

pub(crate) async fn read_answer_prefix(stream: &mut RecvStream) -> Result<Prefix, FrameError> {
    let mut bytes = [0; PREFIX_BYTES];
    stream.read_exact(&mut bytes).await?;
    Prefix::parse_within(bytes, MAX_ANSWER_SIZE_BYTES)
}

/// Encodes the trace context of a request, and its capability.
pub(crate) fn origin(trace: Trace, capability: &[u8]) -> Vec<u8> {
    let mut bytes = [0; ORIGIN_BYTES];
    bytes[..16].copy_from_slice(&trace.id.0);
    let flags = if trace.sampled { SAMPLED } else { 0 };
    bytes[16..24].copy_from_slice(&trace.span.0.to_le_bytes());
    bytes[24..26].copy_from_slice(&flags.to_le_bytes());
    bytes[26..].copy_from_slice(&(capability.len() as u16).to_le_bytes());
    [&bytes, capability].concat()
}

/// The trace context of a request, and the length of the capability that follows it.
fn parse_origin(bytes: [u8; ORIGIN_BYTES]) -> Result<(Trace, usize), FrameError> {
    let [ids @ .., flags, flags_high, length, length_high] = bytes;
    let capability = usize::from(u16::from_le_bytes([length, length_high]));
    if capability > CAPABILITY_MAX_BYTES {
        return Err(FrameError::Capability(capability));
    }
    let trace = Trace {
        id: TraceId(std::array::from_fn(|at| ids[at])),
        span: SpanId(u64::from_le_bytes(std::array::from_fn(|at| ids[16 + at]))),
        sampled: u16::from_le_bytes([flags, flags_high]) & SAMPLED != 0,
    };
    Ok((trace, capability))
}

pub(crate) async fn read_origin(stream: &mut RecvStream) -> Result<(Trace, Bytes), FrameError> {
    let mut bytes = [0; ORIGIN_BYTES];
    stream.read_exact(&mut bytes).await?;
    let (trace, capability) = parse_origin(bytes)?;
    Ok((trace, read_bytes(stream, capability).await?))
}

pub(crate) async fn read_body(stream: &mut RecvStream, prefix: Prefix) -> Result<Frame, FrameError> {
    let header = read_header(stream, prefix).await?;
    let payload = read_payload(stream, prefix).await?;
    Ok(Frame {
        word: prefix.word,
        header,
        payload,
    })
}

pub(crate) async fn read_header(stream: &mut RecvStream, prefix: Prefix) -> Result<Bytes, FrameError> {
    read_bytes(stream, prefix.header).await
}

/// Reads everything after the header, up to the end of the stream.
pub(crate) async fn read_payload(stream: &mut RecvStream, prefix: Prefix) -> Result<Bytes, FrameError> {
    let payload = read_bytes(stream, prefix.payload).await?;
    // Read to the very end: dropping the stream earlier would tell the sender to stop, which costs
    // a datagram in each direction.
    if stream.read_chunk(1, true).await?.is_some() {
        return Err(FrameError::Long);
    }
    Ok(payload)
}

/// Reads `length` bytes. They are copied only if they arrive in several pieces.
async fn read_bytes(stream: &mut RecvStream, length: usize) -> Result<Bytes, FrameError> {
    if length == 0 {
        return Ok(Bytes::new());
    }
    let first = stream.read_chunk(length, true).await?.ok_or(FrameError::Short)?.bytes;
    if first.len() == length {
        return Ok(first);
    }
    let mut whole = BytesMut::with_capacity(length);
    whole.extend_from_slice(&first);
    while whole.len() < length {
        // One call takes all packets that have arrived.
        let missing = length - whole.len();
        if stream.read_buf(&mut (&mut whole).limit(missing)).await? == 0 {
            return Err(FrameError::Short);
        }
    }
    Ok(whole.freeze())
}

/// Sends a whole frame. The payload parts are not copied. `origin` is the result of [`origin`] for
/// a request, and empty for a response.
pub(crate) async fn write(
    stream: &mut SendStream,
    word: u32,
    origin: &[u8],
    header: &[u8],
    payload: &[Bytes],
) -> Result<(), WriteError> {
    let payload_size: usize = payload.iter().map(Bytes::len).sum();
    // The callers check this. The receiver would refuse the frame, and a length might not fit its
    // field.
    assert!(
        is_within_limits(header.len(), payload_size),
        "a frame of {} + {payload_size} B",
        header.len()
    );
    let mut head = BytesMut::with_capacity(PREFIX_BYTES + origin.len() + header.len());
    head.extend_from_slice(&word.to_le_bytes());
    head.extend_from_slice(&(header.len() as u32).to_le_bytes());
    head.extend_from_slice(&(payload_size as u32).to_le_bytes());
    head.extend_from_slice(origin);
    head.extend_from_slice(header);
    let mut chunks = Vec::with_capacity(payload.len() + 1);
    chunks.push(head.freeze());
    chunks.extend(payload.iter().filter(|part| !part.is_empty()).cloned());
    stream.write_all_chunks(&mut chunks).await
}

/// Resets a stream that is dropped unfinished, so that the peer does not take it for complete.
pub(crate) struct ResetOnDrop(pub(crate) SendStream);

impl Drop for ResetOnDrop {
    fn drop(&mut self) {
        // Fails if the stream is finished already, which is the usual case.
        let _ = self.0.reset(VarInt::from_u32(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_over_the_limits_are_refused_before_allocation() {
        let prefix = |header: u32, payload: u32| {
            let mut bytes = [0; PREFIX_BYTES];
            bytes[..4].copy_from_slice(&7_u32.to_le_bytes());
            bytes[4..8].copy_from_slice(&header.to_le_bytes());
            bytes[8..].copy_from_slice(&payload.to_le_bytes());
            Prefix::parse(bytes)
        };
        assert!(matches!(
            prefix(10, 1 << 20),
            Ok(Prefix {
                word: 7,
                header: 10,
                payload: 1_048_576
            })
        ));
        assert!(prefix(u32::MAX, 0).is_err());
        assert!(prefix(0, u32::MAX).is_err());
        assert!(prefix(0, MAX_PAYLOAD_SIZE_BYTES as u32 + 1).is_err());
    }

    #[test]
    fn damaged_prefixes() {
        dfs_fuzz::decoder(&[vec![0; PREFIX_BYTES]], 0, dfs_fuzz::no_checksums, |bytes| {
            if let Some(Ok(prefix)) = bytes.first_chunk().copied().map(Prefix::parse) {
                assert!(prefix.size_bytes() <= MAX_HEADER_SIZE_BYTES + MAX_PAYLOAD_SIZE_BYTES);
            }
        });
    }

    #[test]
    fn damaged_origins() {
        let trace = Trace {
            id: TraceId([7; 16]),
            span: SpanId(9),
            sampled: true,
        };
        for capability in [&b""[..], b"abc"] {
            let bytes = origin(trace, capability);
            let (fields, rest) = bytes.split_first_chunk().unwrap();
            assert_eq!(
                (parse_origin(*fields).unwrap(), rest),
                ((trace, capability.len()), capability)
            );
        }
        dfs_fuzz::decoder(&[origin(trace, &[])], 0, dfs_fuzz::no_checksums, |bytes| {
            if let Some(Ok((_, capability))) = bytes.first_chunk().copied().map(parse_origin) {
                assert!(capability <= CAPABILITY_MAX_BYTES);
            }
        });
    }
}
