//! Encodes values to bytes and back: bincode 2 with serde, little-endian, fixed-width integers.
//! Sizes are checked before anything is allocated.
//!
//! The codec of a large message is hundreds of KiB of code. Each crate compiles its own copy of a
//! generic function, unless that is `#[inline(never)]` and a crate below has used it with the same
//! types. `wire/compiled.rs` is that use.

use bincode::config::{Configuration, Fixint, LittleEndian};
use bincode::error::{DecodeError, EncodeError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// For `#[serde(with)]` on a `Vec<u8>`: the same bytes, copied at once instead of one by one.
pub(crate) use serde_bytes as in_bulk;

use crate::error::Result;
use crate::units::MAX_HEADER_SIZE_BYTES;

const CONFIG: Configuration<LittleEndian, Fixint> = bincode::config::standard()
    .with_little_endian()
    .with_fixed_int_encoding();

/// Enough for an inode or a small message. A buffer that began empty would grow six times for it.
const USUAL_BYTES: usize = 384;

struct Buffer(Vec<u8>);

impl bincode::enc::write::Writer for Buffer {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
enum BadMessage {
    #[error("a message cannot be encoded: {0}")]
    NotEncoded(EncodeError),
    #[error("a message of {0} bytes is over the limit of {1}")]
    TooLongToSend(usize, usize),
    #[error("{0} bytes are over the limit of {1}")]
    TooLongToRead(usize, usize),
    #[error("the bytes are not a message of this kind: {0}")]
    NotDecoded(DecodeError),
    #[error("{0} bytes after the end of a message")]
    BytesLeftOver(usize),
}

crate::error::error_code!(BadMessage => BadMessage);

/// # Errors
/// `BadMessage` when the encoded value exceeds [`MAX_HEADER_SIZE_BYTES`].
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    encode_within::<MAX_HEADER_SIZE_BYTES, T>(value)
}

/// [`encode`] for what is not sent as one message.
pub fn encode_within<const LIMIT: usize, T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    encode_up_to(LIMIT, value)
}

#[inline(never)]
fn encode_up_to<T: Serialize + ?Sized>(limit: usize, value: &T) -> Result<Vec<u8>> {
    let mut buffer = Buffer(Vec::with_capacity(USUAL_BYTES));
    bincode::serde::encode_into_writer(value, &mut buffer, CONFIG).map_err(BadMessage::NotEncoded)?;
    let Buffer(mut bytes) = buffer;
    // Rows stay in memory for a while, and most are far smaller.
    if bytes.len() < USUAL_BYTES / 2 {
        bytes = bytes.as_slice().to_vec();
    }
    if bytes.len() > limit {
        return Err(BadMessage::TooLongToSend(bytes.len(), limit).into());
    }
    Ok(bytes)
}

/// Decodes a value that must take up all of `bytes`.
///
/// # Errors
/// `BadMessage` when the bytes are not a valid value, are too long, have bytes left over, or claim
/// lengths over the limit.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    decode_within::<MAX_HEADER_SIZE_BYTES, T>(bytes)
}

/// [`decode`] for what is not sent as one message.
#[inline(never)]
pub fn decode_within<const LIMIT: usize, T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    if bytes.len() > LIMIT {
        return Err(BadMessage::TooLongToRead(bytes.len(), LIMIT).into());
    }
    let config = CONFIG.with_limit::<LIMIT>();
    let (value, used) = bincode::serde::decode_from_slice(bytes, config).map_err(BadMessage::NotDecoded)?;
    if used != bytes.len() {
        return Err(BadMessage::BytesLeftOver(bytes.len() - used).into());
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostile_lengths_are_refused_before_allocation() {
        let huge = u64::MAX.to_le_bytes();
        assert!(decode::<Vec<u8>>(&huge).is_err());
        assert!(decode::<String>(&huge).is_err());
        assert!(decode::<Vec<u64>>(&(1_u64 << 40).to_le_bytes()).is_err());
    }

    #[test]
    fn trailing_bytes_are_refused() {
        let mut bytes = encode(&7_u32).unwrap_or_default();
        assert_eq!(decode::<u32>(&bytes).ok(), Some(7));
        bytes.push(0);
        assert!(decode::<u32>(&bytes).is_err());
    }
}
