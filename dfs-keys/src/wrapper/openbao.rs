//! The transit engine of OpenBao, which Vault has too: <https://openbao.org/api-docs/secret/transit/>.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dfs_common::Cause;
use dfs_crypto::MasterKey;
use serde::Deserialize;
use ureq::Agent;
use ureq::http::{Method, Request, StatusCode};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use zeroize::Zeroizing;

const DEADLINE: Duration = Duration::from_secs(3);
const ANSWER_MAX_BYTES: u64 = 64 << 10;

/// Where Debian and Red Hat keep the authorities that the system trusts.
const SYSTEM_AUTHORITIES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

#[derive(Clone, Debug)]
pub(crate) struct Transit {
    pub(super) url: String,
    pub(super) token_file: PathBuf,
    pub(super) ca_file: Option<PathBuf>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Answer {
    errors: Vec<String>,
    data: Option<Data>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    ciphertext: Option<String>,
    plaintext: Option<String>,
}

impl Transit {
    pub(super) fn wrap(&self, label: &str, master: &MasterKey) -> Result<Vec<u8>, Cause> {
        self.call(Method::POST, &format!("keys/{label}"), "{}")?;
        let plain = Zeroizing::new(STANDARD.encode(master.expose()));
        let body = Zeroizing::new(["{\"plaintext\":\"", &plain, "\"}"].concat());
        let data = self.call(Method::POST, &format!("encrypt/{label}"), &body)?;
        Ok(data
            .and_then(|data| data.ciphertext)
            .ok_or("it returns no ciphertext")?
            .into_bytes())
    }

    pub(super) fn open(&self, label: &str, wrapped: &[u8]) -> Result<MasterKey, Cause> {
        let body = serde_json::json!({ "ciphertext": std::str::from_utf8(wrapped)? });
        let data = self.call(Method::POST, &format!("decrypt/{label}"), &body.to_string())?;
        let plain = Zeroizing::new(data.and_then(|data| data.plaintext).unwrap_or_default());
        Ok(MasterKey::from_slice(&Zeroizing::new(STANDARD.decode(&*plain)?)).ok_or("it returns no key")?)
    }

    pub(super) fn destroy(&self, label: &str) -> Result<(), Cause> {
        let key = format!("keys/{label}");
        if self.call(Method::GET, &key, "")?.is_some() {
            self.call(Method::POST, &format!("{key}/config"), "{\"deletion_allowed\":true}")?;
            self.call(Method::DELETE, &key, "")?;
        }
        Ok(())
    }

    /// `None`: the answer has no data, or the key does not exist.
    fn call(&self, method: Method, path: &str, body: &str) -> Result<Option<Data>, Cause> {
        let token = Zeroizing::new(String::from_utf8(read(&self.token_file)?)?);
        let request = Request::builder().method(method).uri(format!("{}/{path}", self.url));
        let mut response = self
            .agent()?
            .run(request.header("X-Vault-Token", token.trim()).body(body)?)?;
        let status = response.status();
        let text = Zeroizing::new(
            response
                .body_mut()
                .with_config()
                .limit(ANSWER_MAX_BYTES)
                .read_to_vec()?,
        );
        let answer = serde_json::from_slice::<Answer>(&text).ok();
        // The answer about a missing engine has errors, and that of a proxy is not JSON.
        let is_missing = status == StatusCode::NOT_FOUND && answer.as_ref().is_some_and(|it| it.errors.is_empty());
        let answer = answer.unwrap_or_default();
        if !status.is_success() && !is_missing {
            return Err(format!("{status}: {}", answer.errors.join("; ").replace('\n', " ")).into());
        }
        Ok(answer.data)
    }

    fn agent(&self) -> Result<Agent, Cause> {
        let system = || SYSTEM_AUTHORITIES.iter().map(Path::new).find(|file| file.exists());
        let pem = self
            .ca_file
            .as_deref()
            .or_else(system)
            .map(read)
            .transpose()?
            .unwrap_or_default();
        let authorities = parse_pem(&pem).filter_map(|item| match item {
            Ok(PemItem::Certificate(certificate)) => Some(certificate),
            _ => None,
        });
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .root_certs(RootCerts::from(authorities));
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .http_status_as_error(false);
        // A proxy or a redirection would get the token.
        Ok(config
            .proxy(None)
            .max_redirects(0)
            .timeout_global(Some(DEADLINE))
            .build()
            .into())
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Cause> {
    fs::read(path).map_err(|error| Cause::context(&path.display().to_string(), error))
}
