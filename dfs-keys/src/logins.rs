//! Log-ins that wait for the identity provider.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::members::Confidential;
use dfs_common::wire::members::{Provider, ProviderOptions};
use dfs_common::{Result, UserId};
use dfs_net::BootInstant;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::KeyError;

use crate::provider::{Claims, Fault, Poll, ProviderClient};

/// How long a guest waits for the provider, before it is told to ask again.
pub(crate) const PROVIDER_WAIT: Duration = Duration::from_secs(10);

/// For how long the provider's endpoints, and its answers to guests, are kept.
const KEPT: Duration = Duration::from_mins(2);

/// Guests for whom the provider is being asked.
const POLLS_MAX: usize = 128;

/// Anybody can show an ID token, so those make the provider's keys be fetched at most this often.
const REFETCH_PAUSE: Duration = Duration::from_secs(5);

/// Users whose last record is remembered. Another one gets a record sooner.
const AUDITED_MAX: NonZeroUsize = NonZeroUsize::new(131_072).unwrap();

/// When ID tokens last caused a fetch, and how that ended.
type Refetch = Option<(BootInstant, Result<()>)>;

type CachedProvider = (BootInstant, Arc<ProviderClient>);

pub(crate) type Answer = watch::Receiver<Option<Result<Poll>>>;

/// Log-ins at the provider. It gives the token for a code only once, so a slow answer is kept until
/// the guest asks again.
#[derive(Default)]
pub(crate) struct Logins {
    provider: Arc<Mutex<Option<CachedProvider>>>,
    /// By the hash of the code and the guest's key.
    pub(crate) polls: Mutex<BTreeMap<[u8; 32], (BootInstant, Answer)>>,
    refetch: Arc<tokio::sync::Mutex<Refetch>>,
    /// When the audit trail last got a record of each user's ID token.
    audited: Mutex<Option<LruCache<UserId, BootInstant>>>,
}

impl Logins {
    /// Runs `work` on a thread that may block.
    pub(crate) fn at_provider<T: Send + 'static>(
        &self,
        (provider, options): (Provider, ProviderOptions),
        work: impl FnOnce(&ProviderClient) -> Result<T, Fault> + Send + 'static,
    ) -> tokio::task::JoinHandle<Result<T>> {
        let cache = Arc::clone(&self.provider);
        tokio::task::spawn_blocking(move || {
            let issuer = provider.issuer.clone();
            let known = cache
                .lock()
                .clone()
                .filter(|(at, it)| at.elapsed() < KEPT && it.is(&provider, &options));
            let discover = || {
                let found = Arc::new(ProviderClient::new(provider, options)?);
                *cache.lock() = Some((BootInstant::now(), Arc::clone(&found)));
                Ok(found)
            };
            let outcome = known
                .map_or_else(discover, |(_, it)| Ok(it))
                .and_then(|found| work(&found));
            Ok(outcome.map_err(|fault| match fault {
                Fault::Passing(cause) => KeyError::ProviderAway(issuer, cause),
                Fault::Final(cause) => KeyError::Provider(issuer, cause),
            })?)
        })
    }

    /// The claims of an ID token that a caller has brought. One that the known keys verify never
    /// waits for the provider.
    pub(crate) async fn claims(&self, provider: (Provider, ProviderOptions), token: &str) -> Result<Claims> {
        jsonwebtoken::decode_header(token).map_err(|why| KeyError::BadIdToken(why.into()))?;
        let check = || {
            let (at, known) = self.provider.lock().clone()?;
            (at.elapsed() < KEPT && known.is(&provider.0, &provider.1)).then(|| known.claims(token))
        };
        if let Some(Ok(claims)) = check() {
            return Ok(claims);
        }
        // The provider may have changed its key.
        let fetched = tokio::time::timeout(PROVIDER_WAIT, self.fetch_keys(provider.clone())).await;
        match (check(), fetched) {
            (Some(claims), _) => Ok(claims.map_err(KeyError::BadIdToken)?),
            (None, Ok(Err(error))) => Err(error),
            (None, _) => Err(KeyError::ProviderAway(provider.0.issuer, "its keys have not come yet".into()).into()),
        }
    }

    /// One fetch runs at a time, and goes on if its caller gives up.
    async fn fetch_keys(&self, (provider, options): (Provider, ProviderOptions)) -> Result<()> {
        let mut last = Arc::clone(&self.refetch).lock_owned().await;
        if let Some((at, outcome)) = &*last
            && at.elapsed() < REFETCH_PAUSE
        {
            return outcome.clone();
        }
        let (cache, issuer) = (Arc::clone(&self.provider), provider.issuer.clone());
        let fetch = tokio::task::spawn_blocking(move || {
            let outcome: Result<()> = ProviderClient::new(provider, options)
                .map(|found| *cache.lock() = Some((BootInstant::now(), Arc::new(found))))
                .map_err(|fault| KeyError::ProviderAway(issuer, fault.into_cause()).into());
            *last = Some((BootInstant::now(), outcome.clone()));
            outcome
        });
        fetch.await.map_err(|_| KeyError::Unexpected)?
    }

    /// An ID token can be shown again and again, which must not fill the audit trail.
    pub(crate) fn is_audited(&self, user: UserId) -> bool {
        let all = self.audited.lock();
        all.as_ref()
            .and_then(|all| all.peek(&user))
            .is_some_and(|at| at.elapsed() < KEPT)
    }

    pub(crate) fn note_audited(&self, user: UserId) {
        let mut all = self.audited.lock();
        all.get_or_insert_with(|| LruCache::new(AUDITED_MAX))
            .put(user, BootInstant::now());
    }

    pub(crate) async fn poll(
        &self,
        provider: (Provider, ProviderOptions),
        id: [u8; 32],
        code: Confidential,
    ) -> Result<Poll> {
        let mut answer = {
            let mut polls = self.polls.lock();
            polls.retain(|_, (at, _)| at.elapsed() < KEPT);
            if polls.len() >= POLLS_MAX && !polls.contains_key(&id) {
                return Ok(Poll::Pending);
            }
            let ask = || {
                let (sender, answer) = watch::channel(None);
                let asked = self.at_provider(provider, move |provider| provider.poll(&code.0));
                dfs_tasks::spawn(async move { sender.send(asked.await.ok()) });
                (BootInstant::now(), answer)
            };
            polls.entry(id).or_insert_with(ask).1.clone()
        };
        let Ok(answer) = tokio::time::timeout(PROVIDER_WAIT, answer.wait_for(Option::is_some)).await else {
            return Ok(Poll::Pending);
        };
        let answer = answer
            .ok()
            .and_then(|answer| answer.clone())
            .unwrap_or(Ok(Poll::Pending));
        if !matches!(answer, Ok(Poll::Subject(_))) {
            self.polls.lock().remove(&id);
        }
        answer
    }
}
