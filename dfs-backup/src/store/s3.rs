//! Makes the client of a bucket from its URL and the environment.

use std::os::fd::OwnedFd;
use std::sync::OnceLock;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredentialProvider};
use object_store::{BackoffConfig, RetryConfig};

use super::http::Connector;
use crate::error::{Error, Result};

/// A server that is busy or restarts gets about half a minute.
const RETRIES: usize = 12;
/// A machine without a role must not keep its user waiting.
const CREDENTIALS_RETRIES: usize = 2;
const BACKOFF: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(200),
    max_backoff: Duration::from_secs(5),
    base: 3.0,
};
const NO_KEYS: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the keys of the bucket";

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Shells and units often leave a variable empty instead of unsetting it.
fn from_environment(bucket: &str, max_retries: usize) -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::new();
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    // `AWS_REGION` must come after `AWS_DEFAULT_REGION`.
    for name in names
        .filter(|name| name.starts_with("AWS_"))
        .collect::<std::collections::BTreeSet<_>>()
    {
        if let (Ok(key), Some(value)) = (name.to_ascii_lowercase().parse(), variable(&name)) {
            builder = builder.with_config(key, value);
        }
    }
    let retries = RetryConfig {
        backoff: BACKOFF,
        max_retries,
        retry_timeout: Duration::from_mins(15),
    };
    // Everything that is sent to a bucket is sealed.
    builder
        .with_bucket_name(bucket)
        .with_retry(retries)
        .with_allow_http(true)
}

/// The path of a file in memory that has this text, for as long as the process runs.
fn token_file(token: &str) -> Result<String> {
    static FILE: OnceLock<OwnedFd> = OnceLock::new();
    let file = rustix::fs::memfd_create("token", rustix::fs::MemfdFlags::CLOEXEC)?;
    rustix::io::write(&file, token.as_bytes())?;
    Ok(crate::local::path_of(FILE.get_or_init(|| file)).display().to_string())
}

/// The credentials of a container's or a machine's role, which renew themselves.
async fn local_role(bucket: &str) -> Result<AwsCredentialProvider> {
    let mut builder = from_environment(bucket, CREDENTIALS_RETRIES);
    let has = |key| builder.get_config_value(&key).is_some();
    if has(Key::ContainerCredentialsFullUri) && !has(Key::ContainerAuthorizationTokenFile) {
        // The library sends a token only from a file, and would ask the machine's service instead.
        let token = token_file(&variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").unwrap_or_default())?;
        builder = builder.with_config(Key::ContainerAuthorizationTokenFile, token);
    } else if !has(Key::ContainerCredentialsFullUri) && !has(Key::ContainerCredentialsRelativeUri) {
        if variable("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Err(Error::Usage(NO_KEYS.to_owned()));
        }
        if let Some(endpoint) = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
        }
    }
    let failed = |error| Error::Usage(format!("{NO_KEYS}; no role gives any here: {error}"));
    let client = builder.with_http_connector(Connector::for_local_credentials()?).build();
    let credentials = client.map_err(failed)?.credentials().clone();
    credentials.get_credential().await.map_err(failed)?;
    Ok(credentials)
}

pub(super) async fn bucket(endpoint: Option<&str>, name: &str) -> Result<AmazonS3> {
    let mut builder = from_environment(name, RETRIES);
    let has = |key| builder.get_config_value(&key).is_some();
    let has_identity = has(Key::WebIdentityTokenFile) && has(Key::RoleArn);
    if !has_identity && !has(Key::AccessKeyId) && !has(Key::SecretAccessKey) {
        builder = builder.with_credentials(local_role(name).await?);
    }
    if let Some(endpoint) = endpoint {
        let own = builder.with_config(Key::S3Endpoint, endpoint);
        builder = own.with_virtual_hosted_style_request(false);
    }
    let builder = builder.with_http_connector(Connector::for_objects()?);
    let client = builder.with_disable_bulk_delete(true).build();
    client.map_err(|error| Error::Usage(format!("no client for S3 can be made: {error}")))
}
