//! Temporary credentials, by the protocol of AWS's Security Token Service. Nothing is stored: they
//! are derived from a parent token and use its session, so every gateway accepts them, and they end
//! with their parent.

mod limits;
mod request;
mod token;
mod xml;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::constant_time::verify_slices_are_equal;
use dfs_common::wire::gateway::{Credential, Identity};
use dfs_common::{ErrorCode, TokenId};
use hyper::Response;
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{Body, S3Error, S3Result, s3_error};
use tokio::sync::Semaphore;

pub(crate) use self::limits::{Call, Limits};
use self::request::{Request, Terms, bad_request};
use self::token::{KEY_PREFIX, SessionToken};
pub(crate) use self::xml::refusal;
use crate::edge::{Edge, unix_seconds};
use crate::iam::ACCOUNT;
use crate::s3::error::{OrS3, public_message, slow_down};

/// ID tokens that the key service checks for this process at a time. Anybody can cause that.
static CHECKS: Semaphore = Semaphore::const_new(64);
const CHECK_TIME: Duration = Duration::from_secs(10);
/// A refusal is held back this long, so that a flood costs little processor time.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);

/// Whose an access key is, and the secret that must have signed its requests.
#[derive(Clone)]
pub(crate) struct Signer {
    pub(crate) identity: Identity,
    pub(crate) secret: String,
    /// All temporary credentials have some, and no others.
    pub(crate) limits: Option<Arc<Limits>>,
}

fn unknown_key() -> S3Error {
    s3_error!(InvalidAccessKeyId, "There is no such access key; see: dfs s3 key list")
}

async fn look_up(edge: &Edge, id: TokenId) -> S3Result<Signer> {
    let found = edge
        .identify(&Credential::S3Key(id))
        .await
        .if_there()?
        .ok_or_else(unknown_key)?;
    Ok(Signer {
        identity: found.identity,
        secret: found.secret,
        limits: None,
    })
}

/// A lasting key ignores a session token, which is often a leftover in the environment.
pub(crate) async fn signer(edge: &Edge, access_key: &str, session_token: Option<&str>) -> S3Result<Signer> {
    let Some(text) = session_token.filter(|_| access_key.starts_with(KEY_PREFIX)) else {
        let id = access_key.parse::<TokenId>().ok().filter(|id| id.user().is_none());
        return look_up(edge, id.ok_or_else(unknown_key)?).await;
    };
    let invalid = || s3_error!(InvalidToken, "The session token is not that of this access key");
    let token = SessionToken::decode(text).ok_or_else(invalid)?;
    if token.expiry <= unix_seconds() {
        return Err(s3_error!(ExpiredToken, "The temporary credentials have expired"));
    }
    let parent = look_up(edge, token.parent).await?;
    verify_slices_are_equal(token.access_key(&parent.secret).as_bytes(), access_key.as_bytes())
        .map_err(|_| invalid())?;
    let limits = match token.policy.as_str() {
        "" => Limits::default(),
        policy => Limits::parse(policy).map_err(|_| invalid())?,
    };
    Ok(Signer {
        identity: parent.identity,
        secret: token.secret(&parent.secret),
        limits: Some(Arc::new(limits)),
    })
}

async fn web_identity(edge: &Edge, id_token: &str) -> S3Result<Signer> {
    let turn = tokio::time::timeout(CHECK_TIME, CHECKS.acquire())
        .await
        .map_err(|_| slow_down(1))?;
    let user = edge.host().web_identity(id_token, CHECK_TIME).await;
    drop(turn);
    if let Err(error) = &user {
        let code = match error.code {
            ErrorCode::InvalidArgument | ErrorCode::NotSupported | ErrorCode::NoKey => Some("InvalidIdentityToken"),
            ErrorCode::SessionExpired => Some("ExpiredTokenException"),
            ErrorCode::Timeout => {
                tracing::warn!(%error, "an ID token could not be checked");
                return Err(bad_request("IDPCommunicationError", &public_message(error)));
            }
            _ => None,
        };
        if let Some(code) = code {
            return Err(bad_request(code, &error.detail));
        }
    }
    look_up(edge, TokenId::of_user(user.or_s3()?)).await
}

/// New credentials, in XML.
fn issue(parent: &Signer, terms: Terms<'_>) -> S3Result<String> {
    // A bearer token has no secret to derive one from.
    if parent.limits.is_some() || parent.secret.is_empty() {
        return Err(s3_error!(
            AccessDenied,
            "Only a lasting S3 key can ask for temporary credentials"
        ));
    }
    let identity = &parent.identity;
    let latest = identity.until.map_or(i64::MAX, |until| until.to_parts().0);
    let mut token = SessionToken {
        parent: identity.token,
        expiry: unix_seconds().saturating_add(terms.seconds).min(latest),
        nonce: [0; 16],
        policy: terms.policy,
    };
    getrandom::fill(&mut token.nonce).map_err(|error| s3_error!(InternalError, "{}", error))?;
    let mut expiry = Vec::new();
    Timestamp::from(SystemTime::UNIX_EPOCH + Duration::from_secs(token.expiry.unsigned_abs()))
        .format(TimestampFormat::DateTime, &mut expiry)
        .map_err(S3Error::internal_error)?;
    let credentials = xml::fields(&[
        ("AccessKeyId", &token.access_key(&parent.secret)),
        ("SecretAccessKey", &token.secret(&parent.secret)),
        ("SessionToken", &token.encode()),
        ("Expiration", &String::from_utf8_lossy(&expiry)),
    ]);
    let (user, session) = (&identity.name, terms.name);
    let role = xml::fields(&[
        ("Arn", &format!("arn:aws:sts::{ACCOUNT}:assumed-role/{user}/{session}")),
        ("AssumedRoleId", &format!("{user}:{session}")),
    ]);
    Ok([
        xml::element("Credentials", &credentials),
        xml::element("AssumedRoleUser", &role),
    ]
    .concat())
}

async fn run(edge: &Edge, signer: Option<Signer>, parameters: &[(String, String)]) -> S3Result<Response<Body>> {
    let request = Request::parse(parameters)?;
    let caller = match &request {
        Request::WebIdentity { id_token, .. } => Box::pin(web_identity(edge, id_token)).await?,
        _ => signer.ok_or_else(|| s3_error!(AccessDenied, "This call must be signed with an S3 key"))?,
    };
    edge.admit(&caller.identity).await.map_err(slow_down)?;
    Ok(match request {
        Request::AssumeRole(terms) => xml::success("AssumeRole", &issue(&caller, terms)?),
        Request::WebIdentity { terms, .. } => xml::success("AssumeRoleWithWebIdentity", &issue(&caller, terms)?),
        Request::Caller => {
            let user = caller.identity.name.as_str();
            let arn = format!("arn:aws:iam::{ACCOUNT}:user/{user}");
            let fields = xml::fields(&[("Arn", &arn), ("UserId", user), ("Account", ACCOUNT)]);
            xml::success("GetCallerIdentity", &fields)
        }
    })
}

/// Answers a call, and counts it against the rate. Its signature must have been checked.
pub(crate) async fn answer(edge: &Edge, signer: Option<Signer>, parameters: &[(String, String)]) -> Response<Body> {
    let error = match run(edge, signer, parameters).await {
        Ok(response) => return response,
        Err(error) => error,
    };
    tokio::time::sleep(REFUSAL_DELAY).await;
    refusal(&error)
}
