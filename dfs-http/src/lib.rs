//! The HTTP client for outside services: OpenBao, identity providers and collectors of spans. All
//! calls block.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Cause;
use ureq::http::{Response, Uri};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, Body, Proxy};

const ANSWER_MAX_BYTES: u64 = 256 << 10;
const PEM_MAX_BYTES: u64 = 4 << 20;
/// Where Debian and Red Hat keep the authorities that the system trusts.
const SYSTEM_AUTHORITIES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/// How to reach a service.
#[derive(Default)]
pub struct Options {
    /// The authorities to trust, in PEM. `None`: those of the system.
    pub authorities: Option<String>,
    /// This client's certificate and private key, in PEM.
    pub identity: Option<(String, String)>,
    pub proxy: Option<Proxy>,
}

impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Options(..)")
    }
}

/// An agent that follows no redirection, because that could get the secrets.
pub fn agent(options: Options, deadline: Duration) -> Result<Agent, Cause> {
    let system = || {
        SYSTEM_AUTHORITIES
            .iter()
            .find_map(|file| read_pem(Path::new(file)).ok())
    };
    let authorities = certificates(&options.authorities.or_else(system).unwrap_or_default());
    let identity = options.identity.map(|(chain, key)| {
        PrivateKey::from_pem(key.as_bytes()).map(|key| ClientCert::new_with_certs(&certificates(&chain), key))
    });
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .client_cert(identity.transpose()?)
        .root_certs(RootCerts::from(authorities));
    let config = Agent::config_builder().tls_config(tls.build());
    let config = config.proxy(options.proxy).max_redirects(0).http_status_as_error(false);
    Ok(config.timeout_global(Some(deadline)).build().into())
}

fn certificates(pem: &str) -> Vec<Certificate<'static>> {
    let found = parse_pem(pem.as_bytes()).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    found.collect()
}

pub fn read_pem(path: &Path) -> Result<String, Cause> {
    let text = dfs_crypto::file::read_text(path, PEM_MAX_BYTES);
    Ok(text
        .map_err(|error| Cause::context(&path.display().to_string(), error))?
        .to_string())
}

pub fn body(mut response: Response<Body>) -> Result<Vec<u8>, Cause> {
    let body = response.body_mut().with_config();
    Ok(body.limit(ANSWER_MAX_BYTES).read_to_vec()?)
}

pub fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// Refuses a URL at which anybody on the network could listen or answer.
pub fn private(url: &str) -> Result<Uri, Cause> {
    let uri: Uri = url.parse()?;
    match uri.scheme_str() {
        Some("https") => Ok(uri),
        Some("http") if is_loopback(&uri) => Ok(uri),
        _ => Err(
            format!("{url} does not use https, which only an address of this machine's loopback may do without").into(),
        ),
    }
}
