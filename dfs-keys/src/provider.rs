//! Log-ins at an OpenID Connect provider, with the device grant (RFC 8628) and PKCE (RFC 7636). The
//! key server itself fetches the ID token, and only once for each code, so no token can be
//! replayed for a certificate. All calls to the provider block.

use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use dfs_common::wire::members::{Confidential, Prompt, Provider, ProviderOptions};
use dfs_common::{Cause, PrincipalName};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use oauth2::basic::{
    BasicErrorResponse, BasicErrorResponseType, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::{
    AuthType, ClientId, ClientSecret, DeviceAuthorizationUrl, ErrorResponse, ExtraTokenFields, HttpRequest,
    HttpResponse, PkceCodeChallenge, RequestTokenError, Scope, StandardDeviceAuthorizationResponse,
    StandardRevocableToken, StandardTokenResponse, SyncHttpClient, TokenUrl,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::warn;
use ureq::http::{Request, StatusCode};
use ureq::{Agent, Proxy};

/// For one request.
const DEADLINE: Duration = Duration::from_secs(45);

/// By how much the clocks of provider and key server may differ.
const LEEWAY_S: u64 = 300;

/// The library adds 5 s to its pause for `slow_down`, and only doubles it after an error.
const POLL_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    /// Another attempt may succeed.
    #[error("{0}")]
    Passing(Cause),
    #[error("{0}")]
    Final(Cause),
}

impl Fault {
    fn fatal(cause: impl Into<Cause>) -> Self {
        Self::Final(cause.into())
    }

    pub(crate) fn into_cause(self) -> Cause {
        let (Self::Passing(cause) | Self::Final(cause)) = self;
        cause
    }

    fn of<T: ErrorResponse>(error: RequestTokenError<Self, T>) -> Self {
        match error {
            RequestTokenError::Request(fault) => fault,
            // With its `error_description`.
            RequestTokenError::ServerResponse(refusal) => Self::fatal(format!("it answers {:?}", refusal.to_string())),
            RequestTokenError::Parse(why, _) => Self::fatal(format!(
                "its answer is not that of a provider with the device grant: {why}"
            )),
            RequestTokenError::Other(why) => Self::fatal(why),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Poll {
    Pending,
    SlowDown,
    /// The user who has confirmed the code.
    Subject(String),
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    device_authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct IdToken {
    id_token: String,
}

impl ExtraTokenFields for IdToken {}

type Client = oauth2::Client<
    BasicErrorResponse,
    StandardTokenResponse<IdToken, BasicTokenType>,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

/// What the guest keeps between its questions, so that any key server can answer them.
#[derive(Serialize, Deserialize)]
struct Begun {
    answer: StandardDeviceAuthorizationResponse,
    verifier: String,
    secret_in_body: bool,
}

#[derive(Clone, Deserialize)]
struct Keys {
    /// Keys of unknown kinds are skipped.
    keys: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
pub(crate) struct Claims {
    pub(crate) sub: String,
    exp: f64,
    #[serde(flatten)]
    others: serde_json::Map<String, serde_json::Value>,
}

impl Claims {
    /// The name of a user in this claim. Providers let people type any address, so one counts only
    /// if the provider says that it has verified it.
    pub(crate) fn name_in(&self, claim: &str) -> Option<PrincipalName> {
        let is_verified = self
            .others
            .get("email_verified")
            .is_some_and(|it| it == true || it == "true");
        let text = match claim {
            "sub" => &self.sub,
            "email" if !is_verified => return None,
            _ => self.others.get(claim)?.as_str()?,
        };
        text.parse().ok()
    }

    pub(crate) fn has_expired(&self, leeway: Duration) -> bool {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        self.exp <= now.saturating_sub(leeway).as_secs_f64()
    }
}

struct Http(Agent);

impl SyncHttpClient for Http {
    type Error = Fault;

    fn call(&self, request: HttpRequest) -> Result<HttpResponse, Fault> {
        dfs_http::private(&request.uri().to_string()).map_err(Fault::Final)?;
        let response = self.0.run(request).map_err(|error| Fault::Passing(error.into()))?;
        let (status, headers) = (response.status(), response.headers().clone());
        if status.is_server_error() || [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&status) {
            return Err(Fault::Passing(format!("it answers {status}").into()));
        }
        let mut answer = HttpResponse::new(dfs_http::body(response).map_err(Fault::Passing)?);
        (*answer.status_mut(), *answer.headers_mut()) = (status, headers);
        Ok(answer)
    }
}

impl Http {
    fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, Fault> {
        let answer = self.call(Request::get(url).body(Vec::new()).map_err(Fault::fatal)?)?;
        let status = answer.status();
        let unknown = |_| {
            Fault::fatal(format!(
                "its answer ({status}) is not that of a provider with the device grant"
            ))
        };
        serde_json::from_slice(answer.body()).map_err(unknown)
    }
}

/// A provider whose endpoints are known.
pub(crate) struct ProviderClient {
    provider: Provider,
    options: ProviderOptions,
    http: Http,
    endpoints: Discovery,
    /// Fetched beforehand, because a code is spent once its token has come.
    keys: Keys,
}

impl ProviderClient {
    pub(crate) fn new(provider: Provider, options: ProviderOptions) -> Result<Self, Fault> {
        let issuer = dfs_http::private(&provider.issuer).map_err(Fault::Final)?;
        let proxy = match &options.proxy {
            Some(url) => Some(Proxy::new(&url.0).map_err(Fault::fatal)?),
            None => Proxy::try_from_env().filter(|_| !dfs_http::is_loopback(&issuer)),
        };
        let access = dfs_http::Options {
            authorities: provider.authorities.clone(),
            identity: None,
            proxy,
        };
        let http = Http(dfs_http::agent(access, DEADLINE).map_err(Fault::Final)?);
        let base = provider.issuer.trim_end_matches('/');
        let endpoints: Discovery = http.get(&format!("{base}/.well-known/openid-configuration"))?;
        if endpoints.issuer != provider.issuer {
            return Err(Fault::fatal(format!("it calls itself {:?}", endpoints.issuer)));
        }
        let keys = http.get(&endpoints.jwks_uri)?;
        Ok(Self {
            provider,
            options,
            http,
            endpoints,
            keys,
        })
    }

    pub(crate) fn is(&self, provider: &Provider, options: &ProviderOptions) -> bool {
        self.provider == *provider && self.options == *options
    }

    fn client(&self, secret_by: AuthType) -> Client {
        let client = Client::new(ClientId::new(self.provider.client_id.clone())).set_auth_type(secret_by);
        match &self.options.client_secret {
            Some(secret) => client.set_client_secret(ClientSecret::new(secret.0.clone())),
            None => client,
        }
    }

    pub(crate) fn begin(&self) -> Result<Prompt, Fault> {
        let url =
            DeviceAuthorizationUrl::new(self.endpoints.device_authorization_endpoint.clone()).map_err(Fault::fatal)?;
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let has_secret = self.options.client_secret.is_some();
        let ask = |secret_by: AuthType| {
            let lacks_id = has_secret && matches!(secret_by, AuthType::BasicAuth);
            let client = self.client(secret_by).set_device_authorization_url(url.clone());
            let mut request = client.exchange_device_code().add_scope(Scope::new("openid".to_owned()));
            if lacks_id {
                request = request.add_extra_param("client_id", self.provider.client_id.as_str());
            }
            let request = request.add_extra_param("code_challenge", challenge.as_str());
            request
                .add_extra_param("code_challenge_method", "S256")
                .request(&self.http)
        };
        // A provider does not say in which of the two ways this client must show its secret.
        let (answer, secret_in_body) = match ask(AuthType::BasicAuth) {
            Err(RequestTokenError::ServerResponse(refusal))
                if has_secret && *refusal.error() == BasicErrorResponseType::InvalidClient =>
            {
                (ask(AuthType::RequestBody), true)
            }
            answer => (answer, false),
        };
        let answer: StandardDeviceAuthorizationResponse = answer.map_err(Fault::of)?;
        let seconds = |time: Duration| u32::try_from(time.as_secs()).unwrap_or(u32::MAX);
        let begun = Begun {
            answer,
            verifier: verifier.into_secret(),
            secret_in_body,
        };
        Ok(Prompt {
            url: begun.answer.verification_uri().to_string(),
            user_code: begun.answer.user_code().secret().clone(),
            interval_s: seconds(begun.answer.interval()),
            expires_s: seconds(begun.answer.expires_in()),
            device_code: Confidential(serde_json::to_string(&begun).map_err(Fault::fatal)?),
        })
    }

    /// Asks once whether a user has confirmed the code.
    pub(crate) fn poll(&self, code: &str) -> Result<Poll, Fault> {
        let unknown = |_| Fault::fatal("that is not the code of a log-in");
        let mut begun: serde_json::Value = serde_json::from_str(code).map_err(unknown)?;
        if let Some(interval) = begun.pointer_mut("/answer/interval") {
            *interval = POLL_PAUSE.as_secs().into();
        }
        let begun: Begun = serde_json::from_value(begun).map_err(unknown)?;
        let url = TokenUrl::new(self.endpoints.token_endpoint.clone()).map_err(Fault::fatal)?;
        dfs_http::private(&url).map_err(Fault::Final)?;
        let secret_by = if begun.secret_in_body {
            AuthType::RequestBody
        } else {
            AuthType::BasicAuth
        };
        let client = self.client(secret_by).set_token_uri(url);
        // The guest does the waiting, so the library's clock runs out at the first pause.
        let pause = OnceLock::<Duration>::new();
        let clock = || (SystemTime::UNIX_EPOCH + pause.get().copied().unwrap_or_default()).into();
        let http = |request| {
            self.http
                .call(request)
                .inspect_err(|fault| warn!("the identity provider is asked again: {fault}"))
        };
        let request = client.exchange_device_access_token(&begun.answer).set_time_fn(clock);
        let request = request.add_extra_param("code_verifier", begun.verifier.as_str());
        let answer = request.request(
            &http,
            |time| {
                let _ = pause.set(time);
            },
            Some(Duration::ZERO),
        );
        match pause.get() {
            Some(&pause) if pause > 2 * POLL_PAUSE => Ok(Poll::SlowDown),
            Some(_) => Ok(Poll::Pending),
            None => self
                .subject(&answer.map_err(Fault::of)?.extra_fields().id_token)
                .map(Poll::Subject),
        }
    }

    /// Checks all but the expiry, with the keys that are at hand.
    pub(crate) fn claims(&self, token: &str) -> Result<Claims, Cause> {
        decode(token, self.keys.clone(), &self.provider)
    }

    fn subject(&self, token: &str) -> Result<String, Fault> {
        // The provider may have changed its key since.
        verify(token, self.keys.clone(), &self.provider).or_else(|_| {
            let fetch = || self.http.get(&self.endpoints.jwks_uri);
            let keys = fetch()
                .or_else(|_| fetch())
                .map_err(|fault| Fault::Final(fault.into_cause()))?;
            verify(token, keys, &self.provider).map_err(Fault::Final)
        })
    }
}

/// OpenID Connect Core, section 3.1.3.7. Returns the subject.
fn verify(token: &str, keys: Keys, provider: &Provider) -> Result<String, Cause> {
    let claims = decode(token, keys, provider)?;
    if claims.has_expired(Duration::from_secs(LEEWAY_S)) {
        return Err("its ID token has expired".into());
    }
    Ok(claims.sub)
}

/// Leaves the expiry to the caller.
fn decode(token: &str, Keys { keys }: Keys, provider: &Provider) -> Result<Claims, Cause> {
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
    validation.validate_exp = false;
    validation.validate_nbf = true;
    Ok(jsonwebtoken::decode::<Claims>(token, &key, &validation)?.claims)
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
            (&own, "EdDSA", ("nbf", json!(3_999_999_000_u64))),
            (&own, "EdDSA", ("exp", json!("4000000000"))),
        ] {
            assert_eq!(subject(signer, alg, claim.clone()), None, "{alg} {claim:?}");
        }
        let safe = dfs_http::private;
        assert!(safe("http://id.example/").is_err() && safe("http://localhost@id.example/").is_err());
    }
}
