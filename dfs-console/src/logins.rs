//! Users who have logged in. Each has the credentials of a `dfs login`, in memory.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_api::callers::{Caller, Callers};
use dfs_crypto::certificate::Credentials;
use parking_lot::Mutex;

/// As long as the certificate of a log-in.
const LASTS: Duration = Duration::from_hours(12);

/// A user's further log-ins end the oldest one.
const LOGINS_MAX: usize = 64;
const OF_ONE_USER_MAX: usize = 4;

#[derive(Debug)]
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) credentials: Credentials,
    pub(crate) form_token: String,
    began: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Logins {
    /// By the hash of the cookie, so that a lookup's time says nothing about it.
    open: Mutex<HashMap<blake3::Hash, Arc<Login>>>,
}

fn secret() -> Result<String, String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| error.to_string())?;
    Ok(hex::encode(bytes))
}

impl Logins {
    /// Returns the cookie, or else why the user is refused.
    pub(crate) async fn begin(&self, callers: &Arc<Callers>, user: &str, passphrase: &str) -> Result<String, String> {
        let (credentials, user) = callers.log_in(user, passphrase).await.map_err(|it| it.message)?;
        let login = Login {
            user,
            credentials,
            form_token: secret()?,
            began: Instant::now(),
        };
        let (cookie, mut open) = (secret()?, self.open.lock());
        open.retain(|_, it| it.began.elapsed() < LASTS);
        let own = || open.iter().filter(|(_, it)| it.user == login.user);
        let oldest = own().min_by_key(|(_, it)| it.began).map(|(hash, _)| *hash);
        if let Some(oldest) = oldest.filter(|_| own().count() >= OF_ONE_USER_MAX) {
            open.remove(&oldest);
        }
        if open.len() >= LOGINS_MAX {
            return Err("too many people are logged in".into());
        }
        open.insert(blake3::hash(cookie.as_bytes()), Arc::new(login));
        Ok(cookie)
    }

    pub(crate) fn end(&self, cookie: &str) {
        self.open.lock().remove(&blake3::hash(cookie.as_bytes()));
    }

    pub(crate) async fn find(&self, cookie: &str, callers: &Arc<Callers>) -> Option<(Arc<Login>, Caller)> {
        let login = self.open.lock().get(&blake3::hash(cookie.as_bytes())).cloned()?;
        let mut caller = callers
            .identify(login.credentials.identity())
            .await
            .inspect_err(|_| self.end(cookie))
            .ok()?;
        caller.credentials = Some(login.credentials.clone());
        Some((login, caller))
    }
}
