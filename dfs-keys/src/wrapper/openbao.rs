//! The transit engine of OpenBao, which Vault has too:
//! <https://openbao.org/api-docs/secret/transit/>.

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dfs_common::Cause;
use dfs_crypto::MasterKey;
use serde::Deserialize;
use ureq::http::{Method, Request, StatusCode};
use zeroize::Zeroizing;

use crate::http;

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
    /// A list of names, or the versions of one key.
    keys: serde_json::Value,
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

    /// `None`: the answer has no data, or the key does not exist.
    fn call(&self, method: Method, path: &str, body: &str) -> Result<Option<Data>, Cause> {
        let token = Zeroizing::new(String::from_utf8(read(&self.token_file)?)?);
        let request = Request::builder().method(method).uri(format!("{}/{path}", self.url));
        let agent = http::agent(self.ca_file.as_deref().map(read).transpose()?);
        let response = agent.run(request.header("X-Vault-Token", token.trim()).body(body)?)?;
        let status = response.status();
        let text = Zeroizing::new(http::body(response)?);
        let answer = serde_json::from_slice::<Answer>(&text).ok();
        // The answer about a missing engine has errors, and that of a proxy is not JSON.
        let is_missing = status == StatusCode::NOT_FOUND && answer.as_ref().is_some_and(|it| it.errors.is_empty());
        let answer = answer.unwrap_or_default();
        if !status.is_success() && !is_missing {
            return Err(format!("{status}: {}", answer.errors.join("; ").replace('\n', " ")).into());
        }
        Ok(answer.data)
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Cause> {
    fs::read(path).map_err(|error| Cause::context(&path.display().to_string(), error))
}
