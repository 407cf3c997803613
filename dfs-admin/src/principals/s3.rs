//! Access keys, bearer tokens and rate limits of gateways.

use clap::Args;
use dfs_command::args::seconds;
use dfs_command::{Failure, Outcome, output};
use dfs_common::quantity::read_count;
use dfs_common::wire::gateway::{Identity, Limited, Rate};
use dfs_common::wire::listing::Query;
use dfs_common::{Permissions, PrincipalName, TokenId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{Empty, NewToken, Receipt};
use crate::paging::{PageRequest, viewed};

#[derive(Debug, Serialize, JsonSchema)]
pub struct NewKey {
    pub user: String,
    pub access_key: String,
    pub secret_key: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct KeyView {
    pub user: String,
    pub access_key: String,
    pub permissions: String,
    pub issued: String,
    pub until: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct LimitView {
    /// `default`, `role` or `user`.
    pub kind: &'static str,
    pub name: Option<String>,
    /// `None`: unlimited.
    pub per_second: Option<u32>,
    pub burst: Option<u32>,
    #[serde(skip)]
    pub cells: [String; 2],
}

#[derive(Debug, Args)]
pub struct S3Token {
    /// The user in whose name it acts: required for administrators, refused for others
    #[arg(long = "as", value_name = "USER")]
    pub user: Option<PrincipalName>,
    /// How long it is valid, at most 12h
    #[arg(long = "for", value_name = "TIME", default_value = "15m", value_parser = seconds)]
    pub seconds: u32,
    /// read, write and delete, separated by commas
    #[arg(long, value_name = "LIST", default_value = "read,write,delete")]
    pub permissions: Permissions,
}

#[derive(Debug, Args)]
pub struct S3KeyRequest {
    pub user: PrincipalName,
    /// How long it is valid, such as 90d [default: until it is revoked]
    #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
    pub seconds: Option<u32>,
    /// read, write, delete and share (for policies and public ACLs), separated by commas. The key
    /// never allows more than its user may do
    #[arg(long, value_name = "LIST", default_value = "read,write,delete,share")]
    pub permissions: Permissions,
}

#[derive(Debug, Args)]
pub struct S3KeyFilter {
    /// Only those of this user
    pub user: Option<PrincipalName>,
    #[command(flatten)]
    pub page: PageRequest,
}

#[derive(Debug, Args)]
pub struct S3KeyRevocation {
    pub access_key: TokenId,
}

#[derive(Debug, Args)]
pub struct RateRequest {
    /// Requests a second, such as 500 or 2k, or unlimited
    #[arg(value_parser = rate)]
    pub rate: Rate,
    /// Requests that may come at once after a pause [default: the rate]
    #[arg(long, value_name = "COUNT", value_parser = count)]
    pub burst: Option<u32>,
    #[command(flatten)]
    pub whose: WhoseArgs,
}

#[derive(Debug, Args)]
pub struct WhoseArgs {
    /// For this user
    #[arg(long, value_name = "USER", conflicts_with = "role")]
    pub user: Option<PrincipalName>,
    /// For each user with this role
    #[arg(long, value_name = "ROLE")]
    pub role: Option<PrincipalName>,
}

pub(crate) async fn token(admin: &Admin, request: &S3Token) -> Outcome<NewToken> {
    let (client, user) = (admin.client().await?, request.user.clone());
    let token = client
        .issue_bearer_token(user, request.permissions, request.seconds)
        .await?;
    Ok(NewToken { token })
}

pub(crate) async fn add_key(admin: &Admin, request: &S3KeyRequest) -> Outcome<NewKey> {
    admin.check_role().await?;
    let (client, user) = (admin.client().await?, request.user.clone());
    let (id, secret_key) = client.add_s3_key(user, request.permissions, request.seconds).await?;
    Ok(NewKey {
        user: request.user.to_string(),
        access_key: id.to_string(),
        secret_key,
    })
}

pub(crate) async fn keys(admin: &Admin, S3KeyFilter { user, page }: &S3KeyFilter) -> Outcome<Vec<KeyView>> {
    let client = admin.client().await?;
    let fetch = async |query: &Query<_, _>| Ok(viewed(client.s3_key_page(query).await?, |it| Some(key_view(&it))));
    page.collect(admin, user.clone(), fetch).await
}

pub(crate) async fn revoke_key(admin: &Admin, S3KeyRevocation { access_key }: &S3KeyRevocation) -> Outcome<Receipt> {
    admin.client().await?.revoke_token(*access_key).await?;
    Ok(Receipt::new(format!("key {access_key} is revoked")))
}

pub(crate) async fn set_rate(admin: &Admin, RateRequest { rate, burst, whose }: &RateRequest) -> Outcome<Receipt> {
    let rate = match (*rate, *burst) {
        (rate, None) => rate,
        (Rate::Limited { per_second, .. }, Some(burst)) => Rate::Limited { per_second, burst },
        (Rate::Unlimited, Some(_)) => return Err(Failure::usage("an unlimited rate has no --burst")),
    };
    admin.client().await?.set_rate(whose.limited(), Some(rate)).await?;
    Ok(Receipt::new(format!("{}: {rate}", whose.limited())))
}

pub(crate) async fn unset_rate(admin: &Admin, request: &WhoseArgs) -> Outcome<Receipt> {
    admin.client().await?.set_rate(request.limited(), None).await?;
    Ok(Receipt::default())
}

pub(crate) async fn rates(admin: &Admin, _: &Empty) -> Outcome<Vec<LimitView>> {
    let mut limits = admin.client().await?.rate_limits().await?.0;
    limits.entry(Limited::Everybody).or_default();
    Ok(limits.iter().map(|(whose, &rate)| limit_view(whose, rate)).collect())
}

fn rate(text: &str) -> Result<Rate, String> {
    if ["unlimited", "none", "off"]
        .iter()
        .any(|word| word.eq_ignore_ascii_case(text.trim()))
    {
        return Ok(Rate::Unlimited);
    }
    let per_second = count(text.trim().trim_end_matches("/s")).map_err(|why| format!("{why}, nor unlimited"))?;
    Ok(Rate::Limited {
        per_second,
        burst: per_second,
    })
}

fn count(text: &str) -> Result<u32, String> {
    let count = read_count(text)
        .and_then(|count| u32::try_from(count).ok())
        .filter(|&count| count > 0);
    count.ok_or_else(|| "not a number above 0, such as 500 or 2k".to_owned())
}

impl WhoseArgs {
    pub(crate) fn limited(&self) -> Limited {
        match (&self.user, &self.role) {
            (Some(user), _) => Limited::User(user.clone()),
            (None, Some(role)) => Limited::Role(role.clone()),
            (None, None) => Limited::Everybody,
        }
    }
}

fn key_view(key: &Identity) -> KeyView {
    KeyView {
        user: key.name.to_string(),
        access_key: key.token.to_string(),
        permissions: key.permissions.to_string(),
        issued: output::utc(key.issued),
        until: key.until.map(output::utc),
    }
}

fn limit_view(whose: &Limited, rate: Rate) -> LimitView {
    let (kind, name) = match whose {
        Limited::Everybody => ("default", None),
        Limited::Role(name) => ("role", Some(name.to_string())),
        Limited::User(name) => ("user", Some(name.to_string())),
    };
    let (per_second, burst) = match rate {
        Rate::Limited { per_second, burst } => (Some(per_second), Some(burst)),
        Rate::Unlimited => (None, None),
    };
    LimitView {
        kind,
        name,
        per_second,
        burst,
        cells: [whose.to_string(), rate.to_string()],
    }
}
