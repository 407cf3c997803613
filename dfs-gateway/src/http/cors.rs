//! Tells browsers which pages may call a bucket.

use hyper::HeaderMap;
use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, HeaderValue, VARY,
};
use s3s::dto::CORSRule;

/// What a page asks for.
#[derive(Debug)]
pub(super) struct CorsRequest {
    pub(super) origin: String,
    pub(super) method: String,
    /// Separated by commas.
    pub(super) headers: String,
}

/// A pattern has one `*` at most.
fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == text,
    }
}

/// The headers of the first rule that allows it.
pub(super) fn allow(rules: &[CORSRule], asked: &CorsRequest) -> Option<HeaderMap> {
    let names = asked.headers.to_ascii_lowercase();
    let names = || names.split(',').map(str::trim).filter(|name| !name.is_empty());
    let rule = rules.iter().find(|rule| {
        let is_allowed = |name| {
            rule.allowed_headers
                .iter()
                .flatten()
                .any(|pattern| matches(&pattern.to_ascii_lowercase(), name))
        };
        rule.allowed_methods.contains(&asked.method)
            && rule
                .allowed_origins
                .iter()
                .any(|pattern| matches(pattern, &asked.origin))
            && names().all(is_allowed)
    })?;
    let is_for_all = rule.allowed_origins.iter().any(|pattern| pattern == "*");
    let (origin, credentials) = if is_for_all {
        ("*", "")
    } else {
        (&*asked.origin, "true")
    };
    let values = [
        (ACCESS_CONTROL_ALLOW_ORIGIN, origin.to_owned()),
        (ACCESS_CONTROL_ALLOW_CREDENTIALS, credentials.to_owned()),
        (ACCESS_CONTROL_ALLOW_METHODS, asked.method.clone()),
        (ACCESS_CONTROL_ALLOW_HEADERS, asked.headers.clone()),
        (
            ACCESS_CONTROL_EXPOSE_HEADERS,
            rule.expose_headers.as_deref().unwrap_or_default().join(", "),
        ),
        (
            ACCESS_CONTROL_MAX_AGE,
            rule.max_age_seconds.map_or_default(|it| it.to_string()),
        ),
        (
            VARY,
            "Origin, Access-Control-Request-Headers, Access-Control-Request-Method".to_owned(),
        ),
    ];
    let values = values.into_iter().filter(|(_, value)| !value.is_empty());
    Some(
        values
            .filter_map(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)))
            .collect(),
    )
}
