//! Bodies of requests, checked and decoded while they stream.
//!
//! Bytes are passed on before their hash or signature is checked. A reader must therefore reach
//! the end of a body without an error before it commits anything.

mod chunks;
mod decoder;
mod error;
mod form;
mod timed;

pub(crate) use self::chunks::{ChunkSigner, Chunks, Trailers};
pub(crate) use self::decoder::{PayloadHash, decode, read};
pub(crate) use self::error::refusal;
pub(crate) use self::form::{Fields, Form};
pub(crate) use self::timed::{RequestBody, TimedStream};

/// Marks a request whose content has no announced length: the file of a form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnknownLength;
