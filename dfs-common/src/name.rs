//! Name of a directory entry, validated once where it enters the system.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::Error;
use crate::id::InodeId;
use crate::units::NAME_MAX_BYTES;

/// 1 to 255 bytes without `/` and NUL, and neither `.` nor `..`. Not necessarily UTF-8.
///
/// Clones share the bytes, since several caches keep each name of a listing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Debug)]
#[debug("\"{}\"", self.0.escape_ascii())]
pub struct ValidName(Arc<[u8]>);

#[derive(Debug, thiserror::Error)]
enum NotAName {
    #[error("a name of {0} bytes; the limit is {NAME_MAX_BYTES}")]
    TooLong(usize),
    #[error("a name that is empty, '.', '..', or holds '/' or NUL")]
    Invalid,
}

crate::error::error_code!(NotAName {
    TooLong => NameTooLong,
    Invalid => InvalidArgument,
});

impl ValidName {
    /// # Errors
    /// `NameTooLong` over 255 bytes. `InvalidArgument` for an empty name, `.`, `..`, or a name with
    /// `/` or NUL.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Result<Self, Error> {
        Self::of(&bytes.into())
    }

    fn of(bytes: &[u8]) -> Result<Self, Error> {
        if bytes.len() > NAME_MAX_BYTES {
            return Err(NotAName::TooLong(bytes.len()).into());
        }
        if bytes.is_empty() || bytes == b"." || bytes == b".." || bytes.iter().any(|&byte| byte == b'/' || byte == 0) {
            return Err(NotAName::Invalid.into());
        }
        Ok(Self(bytes.into()))
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl TryFrom<Vec<u8>> for ValidName {
    type Error = Error;

    fn try_from(bytes: Vec<u8>) -> Result<Self, Error> {
        Self::new(bytes)
    }
}

impl From<ValidName> for Vec<u8> {
    fn from(name: ValidName) -> Self {
        name.0.to_vec()
    }
}

impl Serialize for ValidName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for ValidName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes: Cow<'de, [u8]> = serde_bytes::deserialize(deserializer)?;
        Self::of(&bytes).map_err(serde::de::Error::custom)
    }
}

/// A name in a directory.
pub type Place<'a> = (InodeId, &'a ValidName);

#[cfg(test)]
mod tests {
    use crate::ErrorCode;

    use super::*;

    #[test]
    fn a_name_is_encoded_like_its_bytes_and_checked_when_it_is_decoded() {
        use crate::codec::{decode, encode};

        let (bytes, name) = (b"caf\xe9".to_vec(), ValidName::new(*b"caf\xe9").unwrap());
        assert_eq!(encode(&name).unwrap(), encode(&bytes).unwrap());
        assert_eq!(decode::<ValidName>(&encode(&bytes).unwrap()).unwrap(), name);
        assert!(decode::<ValidName>(&encode(&b"a/b".to_vec()).unwrap()).is_err());
        let json = serde_json::to_string(&name).unwrap();
        assert_eq!(json, "[99,97,102,233]");
        assert_eq!(serde_json::from_str::<ValidName>(&json).unwrap(), name);
    }

    #[test]
    fn any_bytes_but_slash_and_nul() {
        assert!(ValidName::new(b"caf\xe9 \xff\n".to_vec()).is_ok());
        assert!(ValidName::new(vec![b'x'; 255]).is_ok());
        assert_eq!(
            ValidName::new(vec![b'x'; 256]).map_err(|e| e.code).err(),
            Some(ErrorCode::NameTooLong)
        );
        for bad in [&b""[..], b".", b"..", b"a/b", b"a\0"] {
            assert_eq!(
                ValidName::new(bad.to_vec()).map_err(|e| e.code).err(),
                Some(ErrorCode::InvalidArgument)
            );
        }
    }
}
