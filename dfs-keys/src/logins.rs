//! Log-ins that wait for the identity provider.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::members::Confidential;
use dfs_common::wire::members::{Provider, ProviderOptions};
use dfs_net::BootInstant;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::KeyError;

use crate::provider::{Fault, Poll, ProviderClient};

/// How long a guest waits for the provider, before it is told to ask again.
pub(crate) const PROVIDER_WAIT: Duration = Duration::from_secs(10);

/// For how long the provider's endpoints, and its answers to guests, are kept.
const KEPT: Duration = Duration::from_mins(2);

/// Guests for whom the provider is being asked.
const POLLS_MAX: usize = 128;

type CachedProvider = (BootInstant, Arc<ProviderClient>);

pub(crate) type Answer = watch::Receiver<Option<Result<Poll>>>;

/// Log-ins at the provider. It gives the token for a code only once, so a slow answer is kept until
/// the guest asks again.
#[derive(Default)]
pub(crate) struct Logins {
    provider: Arc<Mutex<Option<CachedProvider>>>,
    /// By the hash of the code and the guest's key.
    pub(crate) polls: Mutex<BTreeMap<[u8; 32], (BootInstant, Answer)>>,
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
