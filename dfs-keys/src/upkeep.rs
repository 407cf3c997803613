//! The tasks of every key server: to have the present master key and no other, and a wrapper that
//! opens it after a restart.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::keys::{KeyRequest, KeyResponse, MasterId};
use dfs_common::wire::meta::UpdateId;
use dfs_crypto::MasterKey;
use tracing::{info, warn};

use crate::error::KeyError;
use crate::service::{KeyService, PEER_DEADLINE};

/// Pause after a failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// Uses the wrapper when the master key has changed, until an earlier use succeeds, and now and
/// then to check it.
pub(crate) async fn keep_master(service: Arc<KeyService>) {
    let (mut vault, mut leadership) = (service.vault.clone(), service.consensus.leadership());
    let (mut pause, mut logged) = (RETRY_MIN, None);
    let mut checks = tokio::time::interval(service.masters.wrapper().check_every());
    checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    checks.reset();
    loop {
        vault.mark_unchanged();
        leadership.mark_unchanged();
        let failure = service.tend_master().await.err();
        match &failure {
            _ if failure == logged => {}
            // At its start, a server usually has to wait for the others.
            Some(error) if logged.is_none() && error.retry_class() != dfs_common::RetryClass::Fatal => {
                info!("the master key is not stored here yet: {}", error.detail);
            }
            Some(error) => warn!("the master key is not stored here; trying again: {}", error.detail),
            None => info!("the master key is stored here"),
        }
        pause = if logged.is_some() {
            (pause * 2).min(RETRY_MAX)
        } else {
            RETRY_MIN
        };
        logged = failure;
        tokio::select! {
            Ok(()) = vault.changed() => {}
            Ok(()) = leadership.changed() => {}
            () = tokio::time::sleep(pause), if logged.is_some() => {}
            _ = checks.tick(), if logged.is_none() => service.check_wrapper().await,
            else => return,
        }
    }
}

/// Keeps the wrapper's token from expiring. Its use must not wait for a wrapper that hangs.
pub(crate) async fn keep_access(service: Arc<KeyService>) {
    let wrapper = service.masters.wrapper().clone();
    loop {
        let wrapper = wrapper.clone();
        let Ok(Some(pause)) = dfs_tasks::spawn_blocking(move || wrapper.renew_access()).await else {
            return std::future::pending().await;
        };
        tokio::time::sleep(pause).await;
    }
}

impl KeyService {
    async fn check_wrapper(&self) {
        if let Some(master) = self.known().master {
            self.masters.check(master.id).await;
        }
    }

    async fn tend_master(&self) -> Result<()> {
        let vault = self.known();
        let Some(master) = vault.master else {
            if self.leads() && !self.import_seed().await? {
                self.rekey(None, UpdateId::fresh()).await?;
            }
            return Ok(());
        };
        let mut loaded = Ok(());
        if self.masters.key(master.id).is_none() {
            loaded = self.masters.load(master.id).await;
        }
        let mut stored = Ok(());
        if !self.masters.is_wrapped(master.id) {
            let key = match self.masters.key(master.id) {
                Some(key) => Some(key),
                None => self.borrow(master.id).await,
            };
            stored = match key {
                Some(key) => self.masters.store(master, key).await,
                None => loaded.and(Err(KeyError::NoMaster.into())),
            };
        }
        stored.and(self.masters.destroy_others(master.id, vault.last_destruction()).await)?;
        self.backups.erase_seed()
    }

    /// Gets a master key from another server.
    async fn borrow(&self, id: MasterId) -> Option<MasterKey> {
        let to = self.recipient.public_key();
        for server in self.peers.ids().into_iter().filter(|&server| server != self.me) {
            let answer = self
                .peers
                .ask_one(server, &KeyRequest::Lend { id, to }, PEER_DEADLINE)
                .await;
            if let Ok(KeyResponse::Lent(envelope)) = answer
                && let Ok(key) = MasterKey::receive(&self.recipient, id, &envelope)
            {
                return Some(key);
            }
        }
        None
    }
}
