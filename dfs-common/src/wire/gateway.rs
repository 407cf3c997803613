//! What gateways ask of the metadata group: who their callers are, and how many requests each may
//! make.

use std::collections::BTreeMap;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{Permissions, PrincipalName, Timestamp, TokenId, User, UserId};

/// The holder that a bearer token names. No certificate has this name.
pub const GATEWAY_HOLDER: &str = "gateway";
/// Whoever has a bearer token can use it, so it does not last long.
pub const BEARER_MAX_SECONDS: u32 = 12 * 3_600;
pub const REPORT_EVERY_MS: u64 = 1_000;
/// After this long without a report, a gateway counts as down.
pub const GATEWAY_DOWN_MS: u64 = 5 * REPORT_EVERY_MS;
/// Users and roles with a rate of their own.
pub const OVERRIDES_MAX: usize = 4_096;

/// How a caller proves to a gateway that a token is theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    /// With signatures by the secret key. The token's id is the access key.
    S3Key,
    /// By showing the signed token.
    Bearer,
}

/// Asks for a token that only gateways accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayToken {
    pub proof: Proof,
    /// `None`: whoever asks.
    pub user: Option<PrincipalName>,
    pub permissions: Permissions,
    /// `None`: until it is revoked.
    pub seconds: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Debug)]
pub enum Credential {
    #[debug("S3Key({_0})")]
    S3Key(TokenId),
    #[debug("Bearer(..)")]
    Bearer(String),
}

/// Whose a credential is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub token: TokenId,
    pub id: UserId,
    pub name: PrincipalName,
    pub uid: u32,
    pub permissions: Permissions,
    pub issued: Timestamp,
    /// `None`: until it is revoked.
    pub until: Option<Timestamp>,
}

impl Identity {
    #[must_use]
    pub fn anonymous() -> Self {
        let User { name, uid, .. } = User::anonymous();
        Self {
            token: TokenId::of_user(UserId::ANONYMOUS),
            id: UserId::ANONYMOUS,
            name,
            uid,
            permissions: Permissions::READ,
            issued: Timestamp::from_nanos(0),
            until: None,
        }
    }

    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.id == UserId::ANONYMOUS
    }
}

/// How many requests a user may make, over all gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Display)]
pub enum Rate {
    /// After a pause, `burst` requests may come at once.
    #[display("{per_second} a second, burst {burst}")]
    Limited { per_second: u32, burst: u32 },
    #[display("unlimited")]
    Unlimited,
}

impl Rate {
    const fn rank(self) -> (u64, u32) {
        match self {
            Self::Limited { per_second, burst } => (per_second as u64, burst),
            Self::Unlimited => (u64::MAX, 0),
        }
    }
}

impl Default for Rate {
    fn default() -> Self {
        Self::Limited {
            per_second: 100,
            burst: 100,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
pub enum Limited {
    #[display("default")]
    Everybody,
    #[display("role {_0}")]
    Role(PrincipalName),
    #[display("user {_0}")]
    User(PrincipalName),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimits(pub BTreeMap<Limited, Rate>);

impl RateLimits {
    /// The user's own rate, else the highest of the user's roles, else the default.
    #[must_use]
    pub fn of(&self, user: &User) -> Rate {
        let of_roles = user
            .roles
            .iter()
            .filter_map(|role| self.0.get(&Limited::Role(role.clone())));
        let own = self.0.get(&Limited::User(user.name.clone()));
        let rate = own
            .or(of_roles.max_by_key(|rate| rate.rank()))
            .or(self.0.get(&Limited::Everybody));
        rate.copied().unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GatewayRequest {
    Identify(Credential),
    /// Takes some requests from the user's bucket.
    Borrow(UserId),
    /// This gateway runs. Its name is its host and address.
    Report(String),
    /// It stops on purpose.
    Leave(String),
    S3Keys,
    Limits,
    /// Saves a caller who is new to the gateway a request. From protocol 37 on.
    IdentifyAndBorrow(Credential),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GatewayAnswer {
    Identity(Identity),
    Loan(Loan),
    Noted,
    S3Keys(Vec<Identity>),
    Limits(RateLimits),
    IdentityAndLoan(Identity, Loan),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loan {
    pub rate: Rate,
    pub requests: u32,
    /// If there are none: when there will be some.
    pub retry_ms: u32,
    /// How many gateways share the rate while there is no leader.
    pub gateways: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayStatus {
    pub name: String,
    pub silent_ms: u64,
}

impl GatewayStatus {
    #[must_use]
    pub const fn is_down(&self) -> bool {
        self.silent_ms > GATEWAY_DOWN_MS
    }
}
