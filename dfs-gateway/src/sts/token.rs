//! Session tokens. Access key and secret are HMACs of the token under the parent's secret, so a
//! changed token has other ones. In base64url:
//!
//! ```text
//! version (1) | parent (16) | expiry (8, big-endian) | nonce (16) | policy
//! ```

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dfs_common::TokenId;

const VERSION: u8 = 1;
/// The token travels with every request, also in URLs.
pub(super) const POLICY_MAX_BYTES: usize = 2 << 10;
/// As in AWS. No lasting key begins so.
pub(super) const KEY_PREFIX: &str = "ASIA";

pub(super) struct SessionToken {
    pub(super) parent: TokenId,
    /// In Unix seconds.
    pub(super) expiry: i64,
    pub(super) nonce: [u8; 16],
    /// Empty if there is none.
    pub(super) policy: String,
}

impl SessionToken {
    pub(super) fn encode(&self) -> String {
        let expiry = self.expiry.to_be_bytes();
        let parts: [&[u8]; 5] = [&[VERSION], &self.parent.0, &expiry, &self.nonce, self.policy.as_bytes()];
        URL_SAFE_NO_PAD.encode(parts.concat())
    }

    pub(super) fn decode(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (parent, rest) = bytes.strip_prefix(&[VERSION])?.split_first_chunk::<16>()?;
        let (expiry, rest) = rest.split_first_chunk::<8>()?;
        let (nonce, policy) = rest.split_first_chunk::<16>()?;
        Some(Self {
            parent: TokenId(*parent),
            expiry: i64::from_be_bytes(*expiry),
            nonce: *nonce,
            policy: String::from_utf8(policy.to_vec())
                .ok()
                .filter(|it| it.len() <= POLICY_MAX_BYTES)?,
        })
    }

    fn derive(&self, purpose: &str, parent_secret: &str) -> hmac::Tag {
        let key = hmac::Key::new(hmac::HMAC_SHA256, parent_secret.as_bytes());
        hmac::sign(&key, format!("dfs sts {purpose} {}", self.encode()).as_bytes())
    }

    pub(super) fn access_key(&self, parent_secret: &str) -> String {
        let tag = self.derive("key", parent_secret);
        format!("{KEY_PREFIX}{}", hex::encode_upper(&tag.as_ref()[..8]))
    }

    pub(super) fn secret(&self, parent_secret: &str) -> String {
        hex::encode(&self.derive("secret", parent_secret).as_ref()[..20])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "AQcHBwcHBwcHBwcHBwcHBwcAAAAAAAADhAICAgICAgICAgICAgICAgJ7fQ";

    #[test]
    fn a_token_keeps_its_format_and_keys() {
        let token = SessionToken::decode(TOKEN).unwrap();
        assert_eq!(
            (token.parent, token.expiry, token.policy.as_str()),
            (TokenId([7; 16]), 900, "{}")
        );
        assert_eq!(token.access_key("parent"), "ASIA47A392F6E8C445BA");
        assert_eq!(token.secret("parent"), "7b95daa6df24b4d6d2384daa3976c7b544b84978");
    }

    #[test]
    fn a_changed_token_has_another_secret() {
        let secret = |text: &str| SessionToken::decode(text).map(|it| it.secret("parent"));
        for at in 0..TOKEN.len() {
            assert_ne!(secret(&TOKEN[..at]), secret(TOKEN));
            assert_ne!(secret(&format!("{}_{}", &TOKEN[..at], &TOKEN[at + 1..])), secret(TOKEN));
        }
    }
}
