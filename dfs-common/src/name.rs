//! Name of a directory entry, validated once where it enters the system.

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::id::InodeId;
use crate::units::NAME_MAX_BYTES;

/// 1 to 255 bytes without `/` and NUL, and neither `.` nor `..`. Not necessarily UTF-8.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug)]
#[serde(try_from = "Vec<u8>", into = "Vec<u8>")]
#[debug("\"{}\"", self.0.escape_ascii())]
pub struct ValidName(Vec<u8>);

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
        let bytes = bytes.into();
        if bytes.len() > NAME_MAX_BYTES {
            return Err(NotAName::TooLong(bytes.len()).into());
        }
        if bytes.is_empty() || bytes == b"." || bytes == b".." || bytes.iter().any(|&byte| byte == b'/' || byte == 0) {
            return Err(NotAName::Invalid.into());
        }
        Ok(Self(bytes))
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
        name.0
    }
}

/// A name in a directory.
pub type Place<'a> = (InodeId, &'a ValidName);

#[cfg(test)]
mod tests {
    use crate::ErrorCode;

    use super::*;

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
