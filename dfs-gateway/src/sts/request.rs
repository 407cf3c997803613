//! The parameters of an STS call. One whose meaning would be ignored is refused.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use hyper::StatusCode;
use s3s::{S3Error, S3Result};

use super::limits::Limits;
use super::token::POLICY_MAX_BYTES;
use crate::iam;
use crate::s3::error::custom;

pub(super) const VERSION: &str = "2011-06-15";
const SECONDS: RangeInclusive<i64> = 900..=43_200;
/// As in AWS.
const ID_TOKEN_MAX_BYTES: usize = 20_000;

type Parameters<'a> = BTreeMap<&'a str, &'a str>;

pub(super) fn bad_request(code: &'static str, message: &str) -> S3Error {
    custom(code, StatusCode::BAD_REQUEST, message)
}

fn invalid(message: &str) -> S3Error {
    bad_request("ValidationError", message)
}

/// The credentials that a caller asks for.
pub(super) struct Terms<'a> {
    pub(super) name: &'a str,
    pub(super) seconds: i64,
    /// Without blanks. Empty if there is none.
    pub(super) policy: String,
}

fn pack(policy: &str) -> S3Result<String> {
    let packed = Limits::parse(policy).and_then(|_| iam::compact(policy));
    let packed = packed.map_err(|flaw| bad_request("MalformedPolicyDocument", &flaw.to_string()))?;
    if packed.len() > POLICY_MAX_BYTES {
        return Err(bad_request(
            "PackedPolicyTooLarge",
            "A session policy may have 2 KiB without blanks",
        ));
    }
    Ok(packed)
}

impl<'a> Terms<'a> {
    fn take(all: &mut Parameters<'a>) -> S3Result<Self> {
        // SDKs insist on a role, but the credentials act as the caller.
        all.remove("RoleArn");
        all.remove("ExternalId");
        let name = all.remove("RoleSessionName").unwrap_or("session");
        if name.len() > 64 {
            return Err(invalid("RoleSessionName may have 64 bytes"));
        }
        let seconds = all.remove("DurationSeconds").unwrap_or("3600").parse::<i64>().ok();
        let seconds = seconds.filter(|it| SECONDS.contains(it));
        Ok(Self {
            name,
            seconds: seconds.ok_or_else(|| invalid("DurationSeconds must be from 900 to 43200"))?,
            policy: all.remove("Policy").map(pack).transpose()?.unwrap_or_default(),
        })
    }
}

pub(super) enum Request<'a> {
    AssumeRole(Terms<'a>),
    WebIdentity { terms: Terms<'a>, id_token: &'a str },
    Caller,
}

impl<'a> Request<'a> {
    pub(super) fn parse(parameters: &'a [(String, String)]) -> S3Result<Self> {
        let mut all: Parameters<'a> = parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        if all.len() < parameters.len() {
            return Err(invalid("A parameter is given twice"));
        }
        if all.remove("Version").is_some_and(|it| it != VERSION) {
            return Err(invalid("Version must be 2011-06-15"));
        }
        let request = match all.remove("Action") {
            Some("AssumeRole") => Self::AssumeRole(Terms::take(&mut all)?),
            Some("AssumeRoleWithWebIdentity") => {
                // SDKs send a token's file as it is, with the line end.
                let id_token = all.remove("WebIdentityToken").unwrap_or_default().trim();
                if !(1..=ID_TOKEN_MAX_BYTES).contains(&id_token.len()) {
                    return Err(invalid("WebIdentityToken must have from 1 to 20000 bytes"));
                }
                Self::WebIdentity {
                    terms: Terms::take(&mut all)?,
                    id_token,
                }
            }
            Some("GetCallerIdentity") => Self::Caller,
            _ => {
                let why = "Action must be AssumeRole, AssumeRoleWithWebIdentity or GetCallerIdentity";
                return Err(bad_request("InvalidAction", why));
            }
        };
        // An empty list comes as an empty value, and a signature may be in the query.
        match all
            .into_iter()
            .find(|(name, value)| !value.is_empty() && !name.starts_with("X-Amz-"))
        {
            Some((name, _)) => Err(invalid(&format!("dfs does not support the parameter {name:.100}"))),
            None => Ok(request),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_parameter_is_ignored() {
        let policy =
            |sid: &str| format!(r#"{{"Statement":{{"Sid":{sid},"Effect":"Allow","Action":"*","Resource":"*"}}}}"#);
        let blanks = " ".repeat(POLICY_MAX_BYTES);
        let (airy, long) = (policy(&format!("{blanks}\"\"")), policy(&format!("\"{blanks}\"")));
        for (name, value, code) in [
            ("DurationSeconds", "900", None),
            ("DurationSeconds", "899", Some("ValidationError")),
            ("DurationSeconds", "43201", Some("ValidationError")),
            ("Action", "AssumeRole", Some("ValidationError")),
            ("PolicyArns", "", None),
            ("ExternalId", "x", None),
            ("PolicyArns.member.1.arn", "x", Some("ValidationError")),
            ("Policy", "", Some("MalformedPolicyDocument")),
            ("Policy", airy.as_str(), None),
            ("Policy", long.as_str(), Some("PackedPolicyTooLarge")),
        ] {
            let all = [("Action", "AssumeRole"), (name, value)].map(|it| (it.0.to_owned(), it.1.to_owned()));
            let error = Request::parse(&all).err();
            assert_eq!(error.as_ref().map(|it| it.code().as_str()), code, "{name}={value}");
        }
    }
}
