//! Finds out whose a credential is, and remembers that.

use std::num::NonZeroUsize;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dfs_client::Client;
use dfs_common::token::TOKEN_MAX_BYTES;
use dfs_common::wire::gateway::{Credential, GatewayAnswer, GatewayRequest, Identity, Loan};
use dfs_common::{Error, ErrorCode, Result, RetryClass, Timestamp, TokenId, UserId};
use lru::LruCache;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Each takes about 300 bytes.
const KNOWN_MAX: NonZeroUsize = NonZeroUsize::new(65_536).unwrap();
/// Only the text of an error depends on this: after a revocation the group refuses the requests.
const KNOWN_FOR: Duration = Duration::from_secs(30);
const REFUSED_FOR: Duration = Duration::from_secs(1);
/// Unknown credentials that are looked up at a time. Anybody can cause that.
const LOOKUPS_MAX: usize = 64;
pub(super) const LOOKUP_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
#[error("the token is not from this cluster, and its identity provider does not vouch for it: {0}")]
struct Foreign(String);

dfs_common::error_code!(Foreign => Unauthorized);

/// What the cluster says about a credential.
#[derive(Clone)]
pub(crate) struct Principal {
    pub(crate) identity: Identity,
    /// Of an S3 key.
    pub(crate) secret: String,
}

/// A credential of fixed size. A stranger's bearer token may have kilobytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Fingerprint {
    S3Key(TokenId),
    Bearer([u8; 32]),
}

impl From<&Credential> for Fingerprint {
    fn from(credential: &Credential) -> Self {
        match credential {
            Credential::S3Key(id) => Self::S3Key(*id),
            Credential::Bearer(text) => {
                let mut hash = [0; 32];
                hash.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
                Self::Bearer(hash)
            }
        }
    }
}

/// The end of a token that names an identity provider as its issuer. Nothing is verified here.
fn provider_token_expiry(text: &str) -> Option<Timestamp> {
    #[derive(Deserialize)]
    struct Claims {
        iss: String,
        exp: f64,
    }
    let payload = text.split('.').nth(1).filter(|_| text.len() <= 8 * TOKEN_MAX_BYTES)?;
    let Claims { iss, exp } = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
    (!iss.starts_with("dfs:")).then(|| Timestamp::from_nanos((exp * 1e9) as i64))
}

fn has_expired(identity: &Identity) -> bool {
    identity.until.is_some_and(|until| until.to_parts().0 <= unix_seconds())
}

pub(crate) fn unix_seconds() -> i64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.as_secs().cast_signed()
}

/// Takes the loan that comes with the lookup of a new credential. A stranger who knows an access
/// key can waste one each time the gateway has forgotten that key.
pub(super) type Borrower<'a> = &'a (dyn Fn(UserId, Loan) + Sync);

pub(super) struct Credentials {
    host: Client,
    known: Mutex<LruCache<Fingerprint, (Instant, Result<Principal>)>>,
    lookups: Semaphore,
}

impl Credentials {
    pub(super) fn new(host: Client) -> Self {
        Self {
            host,
            known: Mutex::new(LruCache::new(KNOWN_MAX)),
            lookups: Semaphore::new(LOOKUPS_MAX),
        }
    }

    pub(super) async fn identify(&self, credential: &Credential, borrower: Option<Borrower<'_>>) -> Result<Principal> {
        let key = Fingerprint::from(credential);
        let cached = || {
            let (until, known) = self.known.lock().get(&key).cloned()?;
            (Instant::now() < until && !known.as_ref().is_ok_and(|it| has_expired(&it.identity))).then_some(known)
        };
        if let Some(known) = cached() {
            return known;
        }
        let earlier = self.known.lock().peek(&key).and_then(|(_, known)| known.clone().ok());
        // A flood of unknown credentials must not delay those that have worked.
        let _turn = match earlier {
            Some(_) => None,
            None => Some(
                tokio::time::timeout(LOOKUP_TIME, self.lookups.acquire())
                    .await
                    .map_err(|_| ErrorCode::Overloaded)?,
            ),
        };
        if let Some(known) = cached() {
            return known;
        }
        let known = self.look_up(credential, earlier, borrower).await;
        let lasts = match &known {
            Ok(_) => KNOWN_FOR,
            Err(error) if error.retry_class() == RetryClass::Fatal => REFUSED_FOR,
            Err(_) => return known,
        };
        let mut all = self.known.lock();
        all.put(key, (Instant::now() + lasts, known.clone()));
        if known.is_err() {
            all.demote(&key);
        }
        known
    }

    async fn look_up(
        &self,
        credential: &Credential,
        earlier: Option<Principal>,
        borrower: Option<Borrower<'_>>,
    ) -> Result<Principal> {
        let identity = match credential {
            Credential::Bearer(text) if let Some(expiry) = provider_token_expiry(text) => Identity {
                until: Some(expiry),
                ..self.of_provider_token(text).await?
            },
            _ => {
                self.ask(credential.clone(), borrower.filter(|_| earlier.is_none()))
                    .await?
            }
        };
        let secret = match (credential, earlier) {
            (_, Some(earlier)) => earlier.secret,
            (&Credential::S3Key(key), None) => self.host.s3_secret(key, LOOKUP_TIME).await?,
            (Credential::Bearer(_), None) => String::new(),
        };
        Ok(Principal { identity, secret })
    }

    async fn of_provider_token(&self, text: &str) -> Result<Identity> {
        let user = self
            .host
            .web_identity(text, LOOKUP_TIME)
            .await
            .map_err(|error| match error.code {
                ErrorCode::InvalidArgument | ErrorCode::NotSupported | ErrorCode::NoKey | ErrorCode::SessionExpired => {
                    Error::from(Foreign(error.detail))
                }
                _ => error,
            });
        self.ask(Credential::S3Key(TokenId::of_user(user?)), None).await
    }

    async fn ask(&self, credential: Credential, borrower: Option<Borrower<'_>>) -> Result<Identity> {
        let request = match borrower {
            Some(_) => GatewayRequest::IdentifyAndBorrow(credential),
            None => GatewayRequest::Identify(credential),
        };
        match (self.host.ask_as_gateway(request, LOOKUP_TIME).await?, borrower) {
            (GatewayAnswer::Identity(identity), _) => Ok(identity),
            (GatewayAnswer::IdentityAndLoan(identity, loan), Some(take)) => {
                take(identity.id, loan);
                Ok(identity)
            }
            _ => Err(ErrorCode::BadMessage.into()),
        }
    }
}
