//! Tokens as JSON Web Tokens (RFC 7519), signed with Ed25519 only (RFC 8037).
//!
//! Every claim is required and has one type, and unknown claims are refused: a claim that one
//! verifier ignores could be one that another relies on.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use dfs_common::token::TOKEN_MAX_BYTES;
use dfs_common::wire::members::MemberKey;
use dfs_common::{Cause, ClusterId, Error, ErrorCode};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, dangerous, decode, decode_header, encode};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::certificate::CertificateAuthority;
use crate::error::{CryptoError, Result};

/// Clocks of others may be this many seconds behind.
const EARLY_SECONDS: u64 = 60;

/// What a token says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claims {
    /// `dfs:CLUSTER`, as is `aud`.
    pub iss: String,
    pub aud: String,
    /// Name of the user who gave the token.
    pub sub: String,
    pub user_id: u64,
    pub role: Vec<String>,
    /// `read`, `write`, `delete`, `share`.
    pub permissions: Vec<String>,
    /// Directories, as paths from the root of the file system.
    pub file_access: Vec<String>,
    pub iat: u64,
    pub nbf: u64,
    pub exp: u64,
    pub jti: String,
    pub cnf: Confirmation,
}

impl Claims {
    pub fn to_json(&self) -> Result<String> {
        serde_json::to_string(self).map_err(|_| CryptoError::Seal)
    }

    pub fn from_json(text: &str) -> Result<Self, TokenError> {
        serde_json::from_str(text).map_err(malformed)
    }
}

/// Who may use the token (RFC 7800).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Confirmation {
    /// The name in the certificate of the holder, such as `client-1000`.
    pub kid: String,
}

/// Why a token is refused.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum TokenError {
    #[error("this is not a dfs token: {0}")]
    Malformed(#[source] Cause),
    #[error("the token is signed with {0}; only EdDSA is accepted")]
    Algorithm(String),
    #[error("the token is signed with an unknown key; is it from another cluster?")]
    UnknownKey,
    #[error("the token was changed, or was not signed by this cluster")]
    Signature,
    #[error("the token is from another cluster: {0}")]
    OtherCluster(String),
    #[error("the token has expired; ask for a new one")]
    Expired,
    #[error("the token is not valid yet; compare the clocks of these machines")]
    TooEarly,
    #[error("the token belongs to {0}, and is valid only with that certificate")]
    OtherHolder(String),
}

impl From<TokenError> for Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: TokenError) -> Self {
        Self::new(ErrorCode::Unauthorized, error.to_string())
    }
}

/// The issuer and the audience of a cluster's tokens.
#[must_use]
pub fn issuer(cluster: ClusterId) -> String {
    format!("dfs:{cluster}")
}

/// The key with which a cluster signs.
#[derive(derive_more::Debug)]
#[debug("Signer({})", self.key_id())]
pub struct Signer {
    key: EncodingKey,
    public: MemberKey,
}

impl Signer {
    /// A new key as PKCS #8.
    pub fn generate() -> Result<Zeroizing<Vec<u8>>> {
        let failed = |error| CryptoError::NoRandomness(Cause::described("for a key that signs tokens", error));
        let key = Ed25519KeyPair::generate().map_err(failed)?;
        Ok(Zeroizing::new(key.to_pkcs8().map_err(failed)?.as_ref().to_vec()))
    }

    /// Like [`Signer::generate`], for servers that must all make the same key.
    pub fn from_seed(seed: &[u8; 32]) -> Result<Zeroizing<Vec<u8>>> {
        let key = Ed25519KeyPair::from_seed_unchecked(seed).map_err(|_| CryptoError::Seal)?;
        Ok(Zeroizing::new(
            key.to_pkcs8().map_err(|_| CryptoError::Seal)?.as_ref().to_vec(),
        ))
    }

    pub fn load(pkcs8: &[u8]) -> Result<Self> {
        let key = Ed25519KeyPair::from_pkcs8(pkcs8).map_err(|_| CryptoError::Seal)?;
        Ok(Self {
            key: EncodingKey::from_ed_der(pkcs8),
            public: MemberKey(key.public_key().as_ref().try_into().map_err(|_| CryptoError::Seal)?),
        })
    }

    /// The signer of a key service. Every key server has the key of the authority, so all derive
    /// the same one.
    pub fn of(authority: &CertificateAuthority) -> Result<Self> {
        let seed = authority.derive("dfs 2026-12 key that signs tokens");
        Self::load(&Self::from_seed(&seed)?)
    }

    fn key_id(&self) -> String {
        key_id(self.public)
    }

    #[must_use]
    pub const fn public_key(&self) -> MemberKey {
        self.public
    }

    pub fn sign(&self, claims: &Claims) -> Result<String> {
        let mut header = Header::new(Algorithm::EdDSA);
        header.kid = Some(self.key_id());
        encode(&header, claims, &self.key).map_err(|_| CryptoError::Seal)
    }
}

fn key_id(key: MemberKey) -> String {
    blake3::hash(&key.0).to_hex()[..16].to_owned()
}

/// Public keys as a JSON Web Key Set, with which anybody can verify the cluster's tokens.
pub fn key_set(keys: impl IntoIterator<Item = MemberKey>) -> String {
    let describe = |key| {
        serde_json::json!({
            "kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA",
            "kid": key_id(key), "x": base64_url(&key.0),
        })
    };
    serde_json::json!({ "keys": keys.into_iter().map(describe).collect::<Vec<_>>() }).to_string()
}

fn base64_url(bytes: &[u8]) -> String {
    use base64::Engine;
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

fn malformed(cause: impl Into<Cause>) -> TokenError {
    TokenError::Malformed(cause.into())
}

/// Verifies signature, cluster and time, in seconds since 1970.
///
/// # Errors
/// The first reason against the token.
pub fn verify(text: &str, public_keys: &str, cluster: ClusterId, now: u64) -> Result<Claims, TokenError> {
    if text.len() > TOKEN_MAX_BYTES {
        return Err(malformed("it is too long"));
    }
    let keys: JwkSet = serde_json::from_str(public_keys).map_err(malformed)?;
    let header = decode_header(text).map_err(|error| match error.kind() {
        ErrorKind::UnsupportedAlgorithm | ErrorKind::InvalidAlgorithmName => {
            TokenError::Algorithm("something else".to_owned())
        }
        _ => malformed(error),
    })?;
    if header.alg != Algorithm::EdDSA {
        return Err(TokenError::Algorithm(format!("{:?}", header.alg)));
    }
    let key = header.kid.as_deref().and_then(|id| keys.find(id));
    let key = DecodingKey::from_jwk(key.ok_or(TokenError::UnknownKey)?).map_err(malformed)?;
    // Times, issuer and audience are checked below, against the group's clock.
    let mut validation = Validation::new(Algorithm::EdDSA);
    validation.required_spec_claims.clear();
    (validation.validate_exp, validation.validate_aud) = (false, false);
    let decoded = decode::<Claims>(text, &key, &validation).map_err(|error| match error.kind() {
        ErrorKind::InvalidSignature => TokenError::Signature,
        _ => malformed(error),
    })?;
    let claims = decoded.claims;
    let expected = issuer(cluster);
    if let Some(other) = [&claims.iss, &claims.aud].into_iter().find(|of| **of != expected) {
        return Err(TokenError::OtherCluster(other.clone()));
    }
    if now >= claims.exp {
        return Err(TokenError::Expired);
    }
    if now.saturating_add(EARLY_SECONDS) < claims.nbf {
        return Err(TokenError::TooEarly);
    }
    Ok(claims)
}

/// What a token says, without any check.
pub fn inspect(text: &str) -> Result<Claims, TokenError> {
    let decoded = dangerous::insecure_decode::<Claims>(text);
    decoded.map(|decoded| decoded.claims).map_err(malformed)
}

/// The secret of an S3 key: 240 bits in 40 characters. It is stored nowhere, since every key server
/// can derive it.
#[must_use]
pub fn s3_secret(authority: &CertificateAuthority, key: dfs_common::TokenId) -> String {
    let root = authority.derive("dfs 2026-12 secrets of S3 keys");
    // One that began with a dash would be taken for an option.
    base64_url(&blake3::keyed_hash(&root, &key.0).as_bytes()[..30]).replace('-', "A")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);
    const NOW: u64 = 1_800_000_000;

    fn claims() -> Claims {
        Claims {
            iss: issuer(CLUSTER),
            aud: issuer(CLUSTER),
            sub: "alice".into(),
            user_id: 1_000,
            role: vec!["engineer".into()],
            permissions: vec!["read".into()],
            file_access: vec!["/projects".into()],
            iat: NOW,
            nbf: NOW,
            exp: NOW + 60,
            jti: "00".repeat(16),
            cnf: Confirmation {
                kid: "client-1001".into(),
            },
        }
    }

    fn signer() -> Signer {
        Signer::load(&Signer::generate().unwrap()).unwrap()
    }

    /// Signs what is not a proper set of claims.
    fn sign(signer: &Signer, payload: &str) -> String {
        let mut header = Header::new(Algorithm::EdDSA);
        header.kid = Some(signer.key_id());
        let header = base64_url(serde_json::to_string(&header).unwrap().as_bytes());
        let message = format!("{header}.{}", base64_url(payload.as_bytes()));
        let signature = jsonwebtoken::crypto::sign(message.as_bytes(), &signer.key, Algorithm::EdDSA).unwrap();
        format!("{message}.{signature}")
    }

    #[test]
    fn a_token_opens_with_its_clusters_keys_while_it_is_valid() {
        let signer = signer();
        let (token, keys) = (signer.sign(&claims()).unwrap(), key_set([signer.public_key()]));
        assert_eq!(verify(&token, &keys, CLUSTER, NOW), Ok(claims()));
        assert_eq!(inspect(&token), Ok(claims()));
        assert_eq!(verify(&token, &keys, CLUSTER, NOW + 60), Err(TokenError::Expired));
        assert_eq!(verify(&token, &keys, CLUSTER, NOW - 61), Err(TokenError::TooEarly));
        assert!(verify(&token, &keys, CLUSTER, NOW - 60).is_ok());
        let other = verify(&token, &keys, ClusterId([8; 16]), NOW);
        assert!(matches!(other, Err(TokenError::OtherCluster(_))));
        let stranger = super::tests::signer();
        assert_eq!(
            verify(&token, &key_set([stranger.public_key()]), CLUSTER, NOW),
            Err(TokenError::UnknownKey)
        );
    }

    #[test]
    fn every_changed_byte_and_every_other_algorithm_is_refused() {
        let signer = signer();
        let (token, keys) = (signer.sign(&claims()).unwrap(), key_set([signer.public_key()]));
        for at in 0..token.len() {
            let mut bytes = token.clone().into_bytes();
            bytes[at] = if bytes[at] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(bytes).unwrap();
            // The last character of a signature has bits that mean nothing.
            if at + 1 < token.len() {
                assert!(verify(&changed, &keys, CLUSTER, NOW).is_err(), "{at}");
            }
        }
        let body = token.split('.').nth(1).unwrap();
        let with_header = |header: Value, signature: &str| {
            format!("{}.{body}.{signature}", base64_url(header.to_string().as_bytes()))
        };
        let kid = signer.key_id();
        let none = with_header(json!({ "alg": "none", "kid": kid }), "");
        assert!(matches!(
            verify(&none, &keys, CLUSTER, NOW),
            Err(TokenError::Algorithm(_) | TokenError::Malformed(_))
        ));
        // Our public key as the secret of an HMAC.
        let mut header = Header::new(Algorithm::HS256);
        header.kid = Some(kid);
        let forged = encode(&header, &claims(), &EncodingKey::from_secret(&signer.public.0).unwrap()).unwrap();
        assert_eq!(
            verify(&forged, &keys, CLUSTER, NOW),
            Err(TokenError::Algorithm("HS256".into()))
        );
        assert!(verify(&"x".repeat(TOKEN_MAX_BYTES + 1), &keys, CLUSTER, NOW).is_err());
    }

    #[test]
    fn claims_are_complete_and_strictly_typed() {
        let signer = signer();
        let keys = key_set([signer.public_key()]);
        let good = serde_json::to_value(claims()).unwrap();
        let refused = |payload: &str| {
            matches!(
                verify(&sign(&signer, payload), &keys, CLUSTER, NOW),
                Err(TokenError::Malformed(_))
            )
        };
        assert!(verify(&sign(&signer, &good.to_string()), &keys, CLUSTER, NOW).is_ok());
        for name in good.as_object().unwrap().keys() {
            let mut lacks = good.clone();
            lacks.as_object_mut().unwrap().remove(name);
            assert!(refused(&lacks.to_string()), "without {name}");
        }
        let with = |name: &str, value: Value| {
            let mut changed = good.clone();
            changed[name] = value;
            changed.to_string()
        };
        assert!(refused(&with("exp", json!((NOW + 60).to_string()))));
        assert!(refused(&with("exp", json!(NOW as f64 + 60.5))));
        assert!(refused(&with("exp", json!(-1))));
        assert!(refused(&with("aud", json!([issuer(CLUSTER)]))));
        assert!(refused(&with("admin", json!(true))), "an unknown claim");
        let twice = good.to_string().replacen('{', &format!("{{\"exp\":{},", NOW + 600), 1);
        assert!(refused(&twice), "a claim that comes twice");
    }
}
