//! A trace id follows one request through every process that works on it.

use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Identifies one request of one program in every process that works on it. It is the trace id of
/// the W3C Trace Context.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[display("{:032x}", u128::from_be_bytes(self.0))]
#[debug("TraceId({self})")]
pub struct TraceId(pub [u8; 16]);

/// Text that is not what the W3C Trace Context specifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("neither 32 hexadecimal digits nor a traceparent such as 00-TRACE-SPAN-01")]
pub struct NotTrace;

fn hexadecimal(text: &str, digits: usize) -> Result<u128, NotTrace> {
    let is_hex = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u128::from_str_radix(text, 16).ok().filter(|_| is_hex).ok_or(NotTrace)
}

impl FromStr for TraceId {
    type Err = NotTrace;

    fn from_str(text: &str) -> Result<Self, NotTrace> {
        let id = hexadecimal(text, 32).map(|id| Self(id.to_be_bytes()));
        id.or_else(|_| text.parse().map(|trace: Trace| trace.id))
    }
}

/// Identifies one step of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[display("{_0:016x}")]
pub struct SpanId(pub u64);

impl SpanId {
    pub const NONE: Self = Self(0);
}

/// Trace context that a request passes on to every request made on its behalf. As text, it is a
/// `traceparent` of the W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display("00-{id}-{span}-{:02x}", u8::from(self.sampled))]
pub struct Trace {
    pub id: TraceId,
    /// The step in progress. [`SpanId::NONE`]: no program waits for this work, so it has no spans.
    pub span: SpanId,
    /// Its spans are kept even if it neither fails nor is slow.
    pub sampled: bool,
}

impl FromStr for Trace {
    type Err = NotTrace;

    fn from_str(text: &str) -> Result<Self, NotTrace> {
        let ["00", id, span, flags] = text.split('-').collect::<Vec<_>>()[..] else {
            return Err(NotTrace);
        };
        let (id, span) = (hexadecimal(id, 32)?, hexadecimal(span, 16)?);
        if id == 0 || span == 0 {
            return Err(NotTrace);
        }
        Ok(Self {
            id: TraceId(id.to_be_bytes()),
            span: SpanId(span as u64),
            sampled: hexadecimal(flags, 2)? & 1 == 1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_written_as_trace_context_has_it() {
        let mut id = [0; 16];
        (id[0], id[15]) = (0x0a, 0xff);
        assert_eq!(TraceId(id).to_string(), "0a0000000000000000000000000000ff");
    }

    #[test]
    fn a_traceparent_reads_as_it_is_written() {
        let text = "00-0a0000000000000000000000000000ff-00000000000000b7-01";
        let trace: Trace = text.parse().unwrap();
        assert_eq!((trace.to_string().as_str(), text.parse()), (text, Ok(trace.id)));
        for bad in [&text[1..], &text.replace("b7", "00"), &text.replace("0a", "+a"), ""] {
            assert_eq!(bad.parse::<Trace>(), Err(NotTrace));
        }
    }
}
