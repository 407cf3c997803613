//! The transit engine of OpenBao, which Vault has too:
//! <https://openbao.org/api-docs/secret/transit/>.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dfs_common::Cause;
use dfs_crypto::MasterKey;
use dfs_crypto::file::{SECRET_MAX_BYTES, read_text};
use dfs_net::BootInstant;
use parking_lot::Mutex;
use serde::Deserialize;
use tracing::{debug, warn};
use ureq::http::{Method, Request, StatusCode, header};
use zeroize::Zeroizing;

/// For one request.
const DEADLINE: Duration = Duration::from_secs(4);

/// A standby redirects to the active server, which may just have become a standby too.
const REDIRECTS_MAX: usize = 3;

/// How soon a new token in the file is noticed, and a renewal that has failed is tried again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// For a token that does not expire, or cannot be renewed.
const RENEW_MAX: Duration = Duration::from_mins(10);

#[derive(Clone, Debug)]
pub(crate) struct Transit {
    pub(super) url: String,
    pub(super) token_file: PathBuf,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) renewed: Arc<Mutex<Option<Renewal>>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Renewal {
    token: blake3::Hash,
    at: BootInstant,
    next_after: Duration,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Answer {
    errors: Vec<String>,
    data: Option<Data>,
    auth: Option<Lease>,
    warnings: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Lease {
    lease_duration: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    ciphertext: Option<String>,
    plaintext: Option<String>,
    /// A list of names, or the versions of one key.
    keys: serde_json::Value,
    latest_version: u64,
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

    pub(super) fn labels(&self) -> Result<Vec<String>, Cause> {
        let listed = self.call(Method::GET, "keys?list=true", "")?;
        Ok(listed.map_or(Ok(Vec::new()), |data| serde_json::from_value(data.keys))?)
    }

    pub(super) fn destroy(&self, label: &str) -> Result<(), Cause> {
        let key = format!("keys/{label}");
        if self.call(Method::GET, &key, "")?.is_some() {
            self.call(Method::POST, &format!("{key}/config"), "{\"deletion_allowed\":true}")?;
            self.call(Method::DELETE, &key, "")?;
        }
        Ok(())
    }

    /// A ciphertext begins with `vault:v7:`.
    pub(super) fn has_newer_key(&self, label: &str, wrapped: &[u8]) -> Result<bool, Cause> {
        let version = std::str::from_utf8(wrapped)?
            .split(':')
            .nth(1)
            .and_then(|it| it.strip_prefix('v')?.parse::<u64>().ok());
        let key = self.call(Method::GET, &format!("keys/{label}"), "")?;
        Ok(key
            .zip(version)
            .is_some_and(|(key, version)| key.latest_version > version))
    }

    /// Renews the token after a third of its term. Returns when to call this again.
    pub(super) fn renew_token(&self) -> Duration {
        let Ok(token) = self.token().map(|token| blake3::hash(token.as_bytes())) else {
            return LOOK_EVERY;
        };
        if self
            .renewed
            .lock()
            .is_some_and(|last| last.token == token && last.at.elapsed() < last.next_after)
        {
            return LOOK_EVERY;
        }
        let (at, server) = (
            BootInstant::now(),
            self.url.split_once("/v1/").map_or(&*self.url, |(server, _)| server),
        );
        let next_after = match self.send(Method::POST, format!("{server}/v1/auth/token/renew-self"), "{}") {
            Ok((status, Some(answer))) if status.is_success() => {
                for warning in answer.warnings.iter().flatten() {
                    warn!("the token for {} will need replacing: {warning}", self.url);
                }
                let term = answer
                    .auth
                    .map(|lease| lease.lease_duration)
                    .filter(|&seconds| seconds > 0);
                term.map_or(RENEW_MAX, |seconds| Duration::from_secs(seconds / 3).min(RENEW_MAX))
            }
            // That is also the answer for a token that never expires.
            Ok((StatusCode::BAD_REQUEST, _)) => RENEW_MAX,
            // The regular check of the wrapper reports the fault.
            other => {
                debug!(status = ?other.map(|(status, _)| status), "the token is not renewed");
                2 * LOOK_EVERY
            }
        };
        *self.renewed.lock() = Some(Renewal { token, at, next_after });
        LOOK_EVERY
    }

    fn token(&self) -> Result<Zeroizing<String>, Cause> {
        let text = read_text(&self.token_file, SECRET_MAX_BYTES);
        text.map_err(|error| Cause::context(&self.token_file.display().to_string(), error))
    }

    /// `None`: the answer has no data, or the key does not exist.
    fn call(&self, method: Method, path: &str, body: &str) -> Result<Option<Data>, Cause> {
        let (status, answer) = self.send(method, format!("{}/{path}", self.url), body)?;
        // The answer about a missing engine has errors, and that of a proxy is not JSON.
        let is_missing = status == StatusCode::NOT_FOUND && answer.as_ref().is_some_and(|it| it.errors.is_empty());
        let answer = answer.unwrap_or_default();
        if !status.is_success() && !is_missing {
            return Err(format!("{status}: {}", answer.errors.join("; ").replace('\n', " ")).into());
        }
        Ok(answer.data)
    }

    #[expect(clippy::needless_pass_by_value, reason = "callers name a constant")]
    fn send(&self, method: Method, mut url: String, body: &str) -> Result<(StatusCode, Option<Answer>), Cause> {
        let authorities = self.ca_file.as_deref().map(dfs_http::read_pem).transpose()?;
        let agent = dfs_http::agent(
            dfs_http::Options {
                authorities,
                ..dfs_http::Options::default()
            },
            DEADLINE,
        )?;
        let token = self.token()?;
        for _ in 0..=REDIRECTS_MAX {
            let request = Request::builder().method(&method).uri(dfs_http::private(&url)?);
            let response = agent.run(request.header("X-Vault-Token", token.trim()).body(body)?)?;
            let status = response.status();
            if ![StatusCode::TEMPORARY_REDIRECT, StatusCode::PERMANENT_REDIRECT].contains(&status) {
                return Ok((
                    status,
                    serde_json::from_slice(&Zeroizing::new(dfs_http::body(response)?)).ok(),
                ));
            }
            let target = response
                .headers()
                .get(header::LOCATION)
                .ok_or("it redirects to nowhere")?
                .to_str()?;
            if url.starts_with("https:") && !target.starts_with("https:") {
                return Err(format!("it redirects to {target}, which does not use https").into());
            }
            target.clone_into(&mut url);
        }
        Err("it redirects in a circle".into())
    }
}
