//! Log-ins at an OpenID Connect provider, with the device grant (RFC 8628). The key server itself
//! fetches the ID token, and only once for each code, so no token can be replayed. All calls block.

use dfs_common::Cause;
use dfs_common::wire::members::{Confidential, Prompt, Provider};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use ureq::http::{Response, Uri};
use ureq::{Agent, Body};

use crate::http;

const GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

/// The pause between two questions if the provider names none.
const INTERVAL_S: u32 = 5;

/// By how much the clocks of provider and key server may differ.
const LEEWAY_S: u64 = 300;

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    device_authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
}

#[derive(Deserialize)]
struct Begun {
    device_code: String,
    user_code: String,
    verification_uri: String,
    interval: Option<u32>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer<T> {
    Refused { error: String },
    Given(T),
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
}

#[derive(Deserialize)]
struct Keys {
    /// Keys of unknown kinds are skipped.
    keys: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
struct Claims {
    sub: String,
}

/// A provider whose endpoints are known.
pub(crate) struct Discovered {
    provider: Provider,
    agent: Agent,
    endpoints: Discovery,
}

impl Discovered {
    pub(crate) fn new(provider: Provider) -> Result<Self, Cause> {
        let agent = http::agent(provider.authorities.clone().map(String::into_bytes));
        let base = provider.issuer.trim_end_matches('/');
        let found = agent.get(safe(&format!("{base}/.well-known/openid-configuration"))?);
        let endpoints: Discovery = given(found.call()?)?;
        if endpoints.issuer != provider.issuer {
            return Err(format!("it calls itself {:?}", endpoints.issuer).into());
        }
        Ok(Self {
            provider,
            agent,
            endpoints,
        })
    }

    pub(crate) fn begin(&self) -> Result<Prompt, Cause> {
        let request = self.agent.post(safe(&self.endpoints.device_authorization_endpoint)?);
        let form = [("client_id", self.provider.client_id.as_str()), ("scope", "openid")];
        let begun: Begun = given(request.send_form(form)?)?;
        Ok(Prompt {
            url: begun.verification_uri,
            user_code: begun.user_code,
            device_code: Confidential(begun.device_code),
            interval_s: begun.interval.unwrap_or(INTERVAL_S),
        })
    }

    /// The user who has confirmed this code. `None`: nobody has yet.
    pub(crate) fn subject(&self, device_code: &str) -> Result<Option<String>, Cause> {
        let request = self.agent.post(safe(&self.endpoints.token_endpoint)?);
        let client = self.provider.client_id.as_str();
        let form = [
            ("grant_type", GRANT),
            ("device_code", device_code),
            ("client_id", client),
        ];
        match answer::<Tokens>(request.send_form(form)?)? {
            Answer::Refused { error } if ["authorization_pending", "slow_down"].contains(&error.as_str()) => Ok(None),
            Answer::Refused { error } => Err(format!("it answers {error:?}").into()),
            Answer::Given(Tokens { id_token }) => {
                let keys = given(self.agent.get(safe(&self.endpoints.jwks_uri)?).call()?)?;
                verify(&id_token, keys, &self.provider).map(Some)
            }
        }
    }
}

/// OpenID Connect Core, section 3.1.3.7. Returns the subject.
fn verify(token: &str, Keys { keys }: Keys, provider: &Provider) -> Result<String, Cause> {
    let header = jsonwebtoken::decode_header(token)?;
    let mut keys = keys
        .into_iter()
        .filter_map(|key| serde_json::from_value::<Jwk>(key).ok());
    let key = keys.find(|key| header.kid.is_none() || key.common.key_id == header.kid);
    let key = DecodingKey::from_jwk(&key.ok_or("it has not published the key of its ID token")?)?;
    if key.family() == AlgorithmFamily::Hmac {
        return Err("its ID token is not signed with a private key".into());
    }
    let mut validation = Validation::new_for_family(key.family());
    validation.set_issuer(&[&provider.issuer]);
    validation.set_audience(&[&provider.client_id]);
    validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
    validation.leeway = LEEWAY_S;
    Ok(jsonwebtoken::decode::<Claims>(token, &key, &validation)?.claims.sub)
}

/// Refuses a URL that anybody on the network could answer.
fn safe(url: &str) -> Result<Uri, Cause> {
    let uri: Uri = url.parse()?;
    if uri.scheme_str() == Some("https") || matches!(uri.host(), Some("127.0.0.1" | "[::1]" | "localhost")) {
        return Ok(uri);
    }
    Err(format!("{url} does not use https").into())
}

fn answer<T: DeserializeOwned>(response: Response<Body>) -> Result<Answer<T>, Cause> {
    let status = response.status();
    let unknown = |_| format!("its answer ({status}) is not that of a provider with the device grant").into();
    serde_json::from_slice(&http::body(response)?).map_err(unknown)
}

fn given<T: DeserializeOwned>(response: Response<Body>) -> Result<T, Cause> {
    match answer(response)? {
        Answer::Refused { error } => Err(format!("it answers {error:?}").into()),
        Answer::Given(given) => Ok(given),
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_providers_token_for_this_cluster_names_a_subject() {
        let (own, other) = (Ed25519KeyPair::generate().unwrap(), Ed25519KeyPair::generate().unwrap());
        let provider = Provider {
            issuer: "https://id.example".into(),
            client_id: "dfs".into(),
            authorities: None,
        };
        let subject = |signer: &Ed25519KeyPair, alg: &str, (claim, value): (&str, serde_json::Value)| {
            let mut claims = json!({"iss": provider.issuer, "aud": "dfs", "sub": "7", "exp": 4_000_000_000_u64});
            claims[claim] = value;
            let parts = [json!({"alg": alg}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
            let signed = parts.join(".");
            let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signer.sign(signed.as_bytes())));
            let x = URL_SAFE_NO_PAD.encode(own.public_key());
            let keys = vec![json!({"kty": "OKP", "crv": "Ed25519", "x": x})];
            verify(&token, Keys { keys }, &provider).ok()
        };
        let same = || ("sub", json!("7"));
        assert_eq!(subject(&own, "EdDSA", same()).unwrap(), "7");
        for (signer, alg, claim) in [
            (&other, "EdDSA", same()),
            (&own, "none", same()),
            (&own, "HS256", same()),
            (&own, "EdDSA", ("iss", json!("https://other.example"))),
            (&own, "EdDSA", ("aud", json!("mail"))),
            (&own, "EdDSA", ("exp", json!(1_000))),
            (&own, "EdDSA", ("exp", json!("4000000000"))),
        ] {
            assert_eq!(subject(signer, alg, claim.clone()), None, "{alg} {claim:?}");
        }
        assert!(safe("http://id.example/").is_err() && safe("http://localhost@id.example/").is_err());
    }
}
