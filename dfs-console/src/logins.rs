//! Users who have logged in. Each has the credentials of a `dfs login`, in a directory of its own.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;

use crate::cells::list;
use crate::commands::Commands;
use crate::layout::Standing;
use crate::template::{self, Word};

/// As long as the certificate of a log-in.
const LASTS: Duration = Duration::from_hours(12);

/// Each may have a mount. A user's further log-ins end the oldest one.
const LOGINS_MAX: usize = 64;
const OF_ONE_USER_MAX: usize = 4;

/// A change of a user's roles counts after this time.
const STANDING_KEPT: Duration = Duration::from_secs(2);

/// The roles whose members use the console's own credentials.
#[derive(Debug, Default)]
pub struct Roles {
    pub operators: Vec<String>,
    pub viewers: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) commands: Arc<Commands>,
    pub(crate) form_token: String,
    began: Instant,
    standing: Mutex<Option<(Instant, Standing)>>,
    _home: TempDir,
}

#[derive(Debug)]
pub(crate) struct Logins {
    roles: Roles,
    /// For strangers, who must not take the turns of those who are in.
    gate: Commands,
    /// The cluster's address for `dfs login`. `None`: it has no key servers.
    address: Option<String>,
    /// By the hash of the cookie, so that a lookup's time says nothing about it.
    open: Mutex<HashMap<blake3::Hash, Arc<Login>>>,
}

fn secret() -> Result<String, String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| error.to_string())?;
    Ok(hex::encode(bytes))
}

impl Logins {
    pub(crate) fn new(own: &Commands, roles: Roles, address: Option<String>) -> Self {
        Self {
            roles,
            gate: own.with_cluster("/nonexistent".into()),
            address,
            open: Mutex::default(),
        }
    }

    /// Returns the cookie, or else why the user is refused.
    pub(crate) async fn begin(&self, user: &str, passphrase: &str) -> Result<String, String> {
        let address = self.address.as_deref().ok_or("log-ins need key servers")?;
        let home = tempfile::tempdir().map_err(|error| error.to_string())?;
        let words = template::fill(
            "login {address} --user={user!} --home={home} {<passphrase}",
            |key| match key {
                "address" => address.to_owned(),
                "user" => user.to_owned(),
                "home" => home.path().display().to_string(),
                _ => passphrase.to_owned(),
            },
        );
        self.gate.run(&words.map_err(|unfit| unfit.to_string())?).await?;
        // The cluster's spelling of the name.
        let user = std::fs::read_to_string(home.path().join("credentials/user")).map_err(|error| error.to_string())?;
        let login = Login {
            user: user.trim().to_owned(),
            commands: Arc::new(self.gate.with_cluster(home.path().join("cluster.toml"))),
            form_token: secret()?,
            began: Instant::now(),
            standing: Mutex::default(),
            _home: home,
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

    pub(crate) fn end_all(&self) {
        self.open.lock().clear();
    }

    /// `own` are the console's credentials, which may read the roles.
    pub(crate) async fn find(&self, cookie: &str, own: &Commands) -> Option<(Arc<Login>, Standing)> {
        let login = self.open.lock().get(&blake3::hash(cookie.as_bytes())).cloned()?;
        let known = *login.standing.lock();
        let standing = match known {
            _ if login.began.elapsed() >= LASTS => None,
            Some((at, standing)) if at.elapsed() < STANDING_KEPT => return Some((login, standing)),
            _ => match self.standing_of(&login.user, own).await {
                Ok(standing) => standing,
                // People need the console most while the cluster does not answer.
                Err(_) => Some(known.map_or(Standing::User, |(_, before)| before.min(Standing::Viewer))),
            },
        };
        let Some(standing) = standing else {
            self.end(cookie);
            return None;
        };
        *login.standing.lock() = Some((Instant::now(), standing));
        Some((login, standing))
    }

    /// `None`: the user is disabled or removed.
    async fn standing_of(&self, user: &str, own: &Commands) -> Result<Option<Standing>, String> {
        let (users, roles) = (Word::of("user list"), Word::of("role list"));
        let (users, roles) = tokio::try_join!(own.json(&users), own.json(&roles))?;
        let Some(user) = list(&users)
            .iter()
            .find(|it| it["name"] == user && it["disabled"] == false)
        else {
            return Ok(None);
        };
        let counts = |role: &&Value| role["state"] == "enabled" && list(&user["roles"]).contains(&role["name"]);
        let has_any = |names: &[String]| {
            let mut own = list(&roles).iter().filter(counts);
            own.any(|role| names.iter().any(|name| role["name"] == *name))
        };
        Ok(Some(if has_any(&self.roles.operators) {
            Standing::Operator
        } else if has_any(&self.roles.viewers) {
            Standing::Viewer
        } else {
            Standing::User
        }))
    }
}
