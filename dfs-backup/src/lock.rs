//! One writer at a time. A prune must not remove the packs of a backup that has no manifest yet.
//!
//! A writer stores a lock of its own and then lists all. Of two that begin together, at least one
//! sees the other. Ages come from the store's clock alone.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use dfs_crypto::key::fresh_secret;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::crew::Job;
use crate::error::{Error, Result};
use crate::repository::Repository;

const RENEW_EVERY: Duration = Duration::from_secs(20);
/// Its owner relies on a lock for this long after it began to renew it.
const RELIED_ON: Duration = Duration::from_mins(4);
/// Others remove it after this time. The gap covers a request that is on its way.
const STALE_SECONDS: i64 = 600;
const ATTEMPTS: u32 = 3;

#[derive(Clone, Serialize, Deserialize)]
struct Owner {
    purpose: String,
    host: String,
    /// The boot and the namespace in which `process` is a number.
    machine: Option<String>,
    process: u32,
}

impl Owner {
    fn new(purpose: &str) -> Self {
        let read = |name: &str| std::fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok();
        let namespace = std::fs::read_link("/proc/self/ns/pid").ok();
        Self {
            purpose: purpose.to_owned(),
            host: read("hostname").unwrap_or_default().trim().to_owned(),
            machine: read("random/boot_id")
                .zip(namespace)
                .map(|(boot, namespace)| format!("{boot}{}", namespace.display())),
            process: std::process::id(),
        }
    }

    fn has_ended(&self, seen_by: &Self) -> bool {
        let process = i32::try_from(self.process)
            .ok()
            .and_then(rustix::process::Pid::from_raw);
        let is_gone =
            process.is_some_and(|pid| rustix::process::test_kill_process(pid) == Err(rustix::io::Errno::SRCH));
        self.machine.is_some() && self.machine == seen_by.machine && is_gone
    }
}

#[derive(Debug)]
pub(crate) struct Lock {
    name: String,
    /// The wall clock, because it goes on while a machine is suspended.
    renewed: Arc<Mutex<SystemTime>>,
}

fn is_fresh(renewed: SystemTime) -> bool {
    renewed.elapsed().unwrap_or_default() < RELIED_ON
}

impl Lock {
    /// Runs `work` with the lock.
    pub(crate) async fn with<T>(
        repository: &Arc<Repository>,
        purpose: &str,
        work: impl AsyncFnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let (owner, random) = (Owner::new(purpose), fresh_secret()?);
        let name = format!("locks/{}", hex::encode(&random[..8]));
        let lock = Self {
            name: name.clone(),
            renewed: Arc::new(Mutex::new(SystemTime::now())),
        };
        for attempt in 1..=ATTEMPTS {
            repository.put_sealed(&name, &owner).await?;
            let Some(rival) = find_rival(repository, &name, &owner).await? else {
                break;
            };
            repository.store.remove(&name).await?;
            if attempt == ATTEMPTS {
                return Err(Error::Locked(rival));
            }
            tokio::time::sleep(Duration::from_millis(random[8 + attempt as usize].into())).await;
        }
        let renewing = Job::spawn(renew(
            Arc::clone(repository),
            name.clone(),
            owner,
            Arc::clone(&lock.renewed),
        ));
        let outcome = work(&lock).await;
        drop(renewing);
        // A lock that stays behind becomes stale.
        let _ = repository.store.remove(&name).await;
        outcome
    }

    /// Must precede every write that relies on what was read under the lock.
    pub(crate) fn check(&self) -> Result<()> {
        is_fresh(*self.renewed.lock()).then_some(()).ok_or(Error::LockLost)
    }

    /// Fails if a rival may have taken it for stale at any time so far.
    pub(crate) async fn confirm(&self, repository: &Repository) -> Result<()> {
        if !repository.store.has(&self.name).await? {
            return Err(Error::LockLost);
        }
        self.check()
    }
}

async fn renew(repository: Arc<Repository>, name: String, owner: Owner, renewed: Arc<Mutex<SystemTime>>) -> Result<()> {
    loop {
        tokio::time::sleep(RENEW_EVERY).await;
        let began = SystemTime::now();
        let stored = match repository.store.has(&name).await {
            Ok(true) => repository.put_sealed(&name, &owner).await,
            // Storing it again would hide that a rival has removed it.
            Ok(false) => {
                *renewed.lock() = SystemTime::UNIX_EPOCH;
                return Ok(());
            }
            Err(error) => Err(error),
        };
        let mut renewed = renewed.lock();
        if !is_fresh(*renewed) {
            return Ok(());
        }
        if stored.is_ok() {
            *renewed = began;
        }
    }
}

async fn find_rival(repository: &Repository, own: &str, owner: &Owner) -> Result<Option<String>> {
    let all = repository.store.list("locks").await?;
    let now = all
        .iter()
        .find(|it| it.location.as_ref() == own)
        .ok_or(Error::LockLost)?
        .last_modified
        .timestamp();
    for other in all.iter().filter(|it| it.location.as_ref() != own) {
        let (name, age) = (other.location.as_ref(), now - other.last_modified.timestamp());
        match repository.get_sealed::<Owner>(name).await {
            Ok(rival) if age < STALE_SECONDS && !rival.has_ended(owner) => {
                return Ok(Some(format!(
                    "a {} on {} (process {}, last heard {} s ago)",
                    rival.purpose,
                    rival.host,
                    rival.process,
                    age.max(0)
                )));
            }
            Ok(_) | Err(Error::Damaged { .. }) => repository.store.remove(name).await?,
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}
