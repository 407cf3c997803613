//! Authenticates the head of a request. Only one without any trace of a signature is anonymous.

pub(super) mod v2;
pub(super) mod v4;

use std::sync::Arc;
use std::time::SystemTime;

use dfs_common::ErrorCode;
use dfs_common::wire::gateway::Identity;
use s3s::{S3Result, s3_error};

use super::head::{Head, is_among};
use crate::body::ChunkSigner;
use crate::edge::Edge;
use crate::s3::error::OrS3;
use crate::sts::{self, Limits, Signer};

/// How a request claims to be authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    Anonymous,
    Bearer,
    V2Query,
    V4,
}

impl Scheme {
    pub(super) fn of(head: &Head) -> S3Result<Self> {
        let has = |names| head.query.keys().any(|it| is_among(&it.to_ascii_lowercase(), names));
        let word = head.header("authorization").and_then(|it| it.split(' ').next());
        match word {
            Some("AWS") => Err(s3_error!(
                InvalidRequest,
                "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256."
            )),
            _ if has("x-amz-signature") => Ok(Self::V4),
            _ if has("signature awsaccesskeyid") => Ok(Self::V2Query),
            Some(word) if word.eq_ignore_ascii_case("bearer") => Ok(Self::Bearer),
            Some(word) if !word.is_empty() => Ok(Self::V4),
            None if session_token(head).is_none()
                && !has("x-amz-algorithm x-amz-credential x-amz-expires x-amz-signedheaders") =>
            {
                Ok(Self::Anonymous)
            }
            _ => Err(s3_error!(AccessDenied, "The signature is missing")),
        }
    }
}

/// Whom a request has proved to come from.
pub(super) struct Caller {
    pub(super) identity: Identity,
    pub(super) limits: Option<Arc<Limits>>,
    pub(super) chunk_signer: Option<Box<ChunkSigner>>,
}

impl From<Signer> for Caller {
    fn from(signer: Signer) -> Self {
        Self {
            identity: signer.identity,
            limits: signer.limits,
            chunk_signer: None,
        }
    }
}

fn session_token(head: &Head) -> Option<&str> {
    let name = "x-amz-security-token";
    head.header(name)
        .or_else(|| head.parameter(name))
        .filter(|it| !it.is_empty())
}

pub(super) async fn authenticate(edge: &Edge, head: &Head, scheme: Scheme, region: &str) -> S3Result<Caller> {
    let identity = match scheme {
        Scheme::Anonymous => Identity::anonymous(),
        Scheme::Bearer => {
            let (_, token) = head
                .header("authorization")
                .and_then(|it| it.split_once(' '))
                .unwrap_or_default();
            match edge.authenticate(token.trim()).await {
                Err(error) if error.code == ErrorCode::NotFound => {
                    return Err(s3_error!(AccessDenied, "{}", error.detail));
                }
                identity => identity.or_s3()?,
            }
        }
        Scheme::V2Query => {
            let signer = sts::signer(edge, v2::access_key(head, SystemTime::now())?, session_token(head)).await?;
            v2::verify(head, &signer.secret)?;
            return Ok(signer.into());
        }
        Scheme::V4 => {
            let signature = v4::Signature::parse(head, v4::Service::S3 { region }, SystemTime::now())?;
            let payloads = v4::payloads(head)?;
            let signer = sts::signer(edge, signature.credential.access_key, session_token(head)).await?;
            let chunk_signer = Some(Box::new(signature.verify(head, &signer.secret, &payloads)?));
            return Ok(Caller {
                chunk_signer,
                ..Caller::from(signer)
            });
        }
    };
    Ok(Caller {
        identity,
        limits: None,
        chunk_signer: None,
    })
}

/// A request to STS signs its body without stating the hash. `None`: it has no signature.
pub(super) async fn authenticate_sts(edge: &Edge, head: &Head, body: &[u8]) -> S3Result<Option<Signer>> {
    if Scheme::of(head)? == Scheme::Anonymous {
        return Ok(None);
    }
    let signature = v4::Signature::parse(head, v4::Service::Sts, SystemTime::now())?;
    let signer = sts::signer(edge, signature.credential.access_key, session_token(head)).await?;
    signature.verify(head, &signer.secret, &[v4::sha256(body).as_str()])?;
    Ok(Some(signer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::head::tests::head;

    #[test]
    fn half_a_signature_is_not_anonymous() {
        let scheme = |rest: &str| Scheme::of(&head(&format!("GET /pics/a{rest}"))).ok();
        assert_eq!(scheme("?v=1"), Some(Scheme::Anonymous));
        for rest in [
            "?X-Amz-Credential=a",
            "?AWSAccessKeyId=a",
            "\nauthorization: ü",
            "\nx-amz-security-token: a",
        ] {
            assert_ne!(scheme(rest), Some(Scheme::Anonymous), "{rest}");
        }
    }
}
