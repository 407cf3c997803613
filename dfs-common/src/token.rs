//! Tokens: what a user lets somebody do, in one directory and for a limited time.
//!
//! A token is a signed statement (a JWT; see `dfs_crypto::token`). Its holder can mount the
//! directory with it, and acts there as the user who gave it, with no more than its permissions.

use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::access::{Permissions, PrincipalName, UserId};
use crate::error::{Error, ErrorCode};
use crate::id::InodeId;
use crate::time::Timestamp;

/// Longer tokens are refused unread.
pub const TOKEN_MAX_BYTES: usize = 8 << 10;

/// The longest time for which a token can be valid.
pub const TOKEN_MAX_SECONDS: u32 = 366 * 86_400;

/// Identifies a token; random.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[serde(transparent)]
#[display("{:032x}", u128::from_be_bytes(self.0))]
#[debug("TokenId({self})")]
pub struct TokenId(pub [u8; 16]);

impl TokenId {
    /// The token that a user has without a record, from protocol 37 on. Gateways use it to act for
    /// somebody who has no key. It is never signed, and only hosts can learn its secret.
    #[must_use]
    pub const fn of_user(user: UserId) -> Self {
        Self((user.0 as u128).to_be_bytes())
    }

    /// The user, if this is such a token.
    #[must_use]
    pub fn user(self) -> Option<UserId> {
        u64::try_from(u128::from_be_bytes(self.0)).ok().map(UserId)
    }
}

impl FromStr for TokenId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_hex);
        let number = number.ok_or_else(|| {
            Error::new(
                ErrorCode::InvalidArgument,
                format!("{text:?} is not the id of a token, which has 32 hexadecimal digits; see: dfs token list"),
            )
        })?;
        Ok(Self(number.to_be_bytes()))
    }
}

/// What the metadata group knows of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Who gave it, and in whose name its holder acts.
    pub user: UserId,
    /// The user with whose certificate it must be used.
    pub holder: UserId,
    /// The directory.
    pub inode: InodeId,
    pub permissions: Permissions,
    pub issued: Timestamp,
    pub until: Timestamp,
    /// The token that this one narrows.
    pub within: Option<TokenId>,
}

/// A token, with names for people to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenInfo {
    pub id: TokenId,
    pub token: Token,
    pub user: PrincipalName,
    pub holder: PrincipalName,
    /// The directory's present path.
    pub path: String,
}

/// Asks for a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRequest {
    pub inode: InodeId,
    pub permissions: Permissions,
    pub seconds: u32,
    /// `None`: whoever asks.
    pub holder: Option<PrincipalName>,
    /// The user in whose name an administrator asks.
    pub user: Option<PrincipalName>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_reads_as_it_is_written() {
        let id = TokenId([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 255]);
        assert_eq!(id.to_string(), "000102030405060708090a0b0c0d0eff");
        assert_eq!(id.to_string().parse::<TokenId>().unwrap(), id);
        for bad in [
            "",
            "0001",
            "+00102030405060708090a0b0c0d0eff",
            "x00102030405060708090a0b0c0d0eff",
        ] {
            assert!(bad.parse::<TokenId>().is_err(), "{bad}");
        }
    }
}
