//! Why a connection is closed on purpose: a code for programs, and a sentence for people.
//!
//! QUIC's own error code must be [`REJECTED`] for every cause. A connection is rejected before its
//! protocol is known, and a peer of protocol 36 takes any other number for a lost connection. So
//! our code follows the sentence, as in `the certificate of client-7 is revoked; ... [code 2]`.

use dfs_common::Cause;
use quinn::{Connection, ConnectionError, VarInt};

const REJECTED: VarInt = VarInt::from_u32(1);

/// TLS alerts in QUIC's error codes (RFC 9001, section 4.8).
const CRYPTO_ERRORS: std::ops::Range<u64> = 0x100..0x200;

/// The number is sent, and never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejectionCode {
    /// Also a code of a later release.
    Other = 0,
    /// Another machine has the name in the certificate.
    Replaced = 1,
    Revoked = 2,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Rejection {
    pub(crate) code: RejectionCode,
    pub(crate) text: String,
}

impl Rejection {
    pub(crate) fn other(text: impl Into<String>) -> Self {
        let (code, text) = (RejectionCode::Other, text.into());
        Self { code, text }
    }

    /// `None` if the connection was merely lost.
    pub(crate) fn of(error: &ConnectionError) -> Option<Self> {
        match error {
            ConnectionError::TransportError(error) if CRYPTO_ERRORS.contains(&u64::from(error.code)) => {
                Some(Self::other(error.to_string()))
            }
            ConnectionError::ConnectionClosed(close) if CRYPTO_ERRORS.contains(&u64::from(close.error_code)) => {
                Some(Self::other(close.to_string()))
            }
            ConnectionError::ApplicationClosed(close) if close.error_code == REJECTED => {
                Some(Self::decode(&String::from_utf8_lossy(&close.reason)))
            }
            _ => None,
        }
    }

    /// Whether the certificate will never be accepted again.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self.code, RejectionCode::Replaced | RejectionCode::Revoked)
    }

    pub(crate) fn close(&self, connection: &Connection) {
        connection.close(REJECTED, self.encode().as_bytes());
    }

    pub(crate) fn with_source(self, error: ConnectionError) -> Cause {
        Cause::described(self.text, error)
    }

    fn encode(&self) -> String {
        format!("{} [code {}]", self.text, self.code as u8)
    }

    fn decode(reason: &str) -> Self {
        let (text, code) = match reason.strip_suffix(']').and_then(|rest| rest.rsplit_once(" [code ")) {
            Some((text, "1")) => (text, RejectionCode::Replaced),
            Some((text, "2")) => (text, RejectionCode::Revoked),
            Some((text, _)) => (text, RejectionCode::Other),
            None => (reason, code_in_protocol_36(reason)),
        };
        let text = text.to_owned();
        Self { code, text }
    }
}

/// Protocol 36 has no codes, so these two sentences are part of its format.
fn code_in_protocol_36(reason: &str) -> RejectionCode {
    const { assert!(dfs_common::wire::Protocols::OURS.oldest == 36, "remove this function") }
    if reason.starts_with("another machine has taken the place of ") {
        RejectionCode::Replaced
    } else if reason.starts_with("the certificate of ") && reason.contains(" is revoked;") {
        RejectionCode::Revoked
    } else {
        RejectionCode::Other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REVOKED: &str = "the certificate of client-7 is revoked; ask an administrator for new credentials of issue 1";

    #[test]
    fn the_code_decides_whatever_the_text_says() {
        for code in [RejectionCode::Other, RejectionCode::Replaced, RejectionCode::Revoked] {
            for text in ["", "other words", "a trap [code 1]", REVOKED].map(str::to_owned) {
                let rejection = Rejection { code, text };
                assert_eq!(Rejection::decode(&rejection.encode()), rejection);
            }
        }
        assert_eq!(Rejection::decode("later [code 900]"), Rejection::other("later"));
    }

    #[test]
    fn rejections_of_protocol_36_get_their_codes() {
        let code = |reason| Rejection::decode(reason).code;
        assert_eq!(code(REVOKED), RejectionCode::Revoked);
        assert_eq!(
            code("another machine has taken the place of meta-2: the certificate has issue 0, and 1 is required"),
            RejectionCode::Replaced
        );
        assert_eq!(
            code("the certificate of client-7 has expired; ask an administrator for new credentials"),
            RejectionCode::Other
        );
    }
}
