//! HTTP for OpenBao and for identity providers. All calls block.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Cause;
use ureq::http::Response;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, Body};

const DEADLINE: Duration = Duration::from_secs(3);
const ANSWER_MAX_BYTES: u64 = 256 << 10;

/// Where Debian and Red Hat keep the authorities that the system trusts.
const SYSTEM_AUTHORITIES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/// An agent that trusts these authorities (PEM), or else those of the system.
pub(crate) fn agent(authorities: Option<Vec<u8>>) -> Agent {
    let system = || SYSTEM_AUTHORITIES.iter().find_map(|file| fs::read(file).ok());
    let pem = authorities.or_else(system).unwrap_or_default();
    let authorities = parse_pem(&pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .root_certs(RootCerts::from(authorities));
    let config = Agent::config_builder().tls_config(tls.build());
    // A proxy or a redirection would get the secrets.
    let config = config.proxy(None).max_redirects(0).http_status_as_error(false);
    config.timeout_global(Some(DEADLINE)).build().into()
}

pub(crate) fn body(mut response: Response<Body>) -> Result<Vec<u8>, Cause> {
    let body = response.body_mut().with_config();
    Ok(body.limit(ANSWER_MAX_BYTES).read_to_vec()?)
}
