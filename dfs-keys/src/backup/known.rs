//! Which versions the backups have.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::backup::BackupState;
use dfs_common::wire::keys::VOLUMES_TOGETHER;
use dfs_common::wire::meta::UpdateId;
use dfs_common::{KekVersion, Result, VolumeId};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::file::Header;
use crate::error::KeyError;
use crate::vault::Vault;

/// An automatic backup usually takes milliseconds.
const AUTOMATIC_WAIT: Duration = Duration::from_secs(1);

/// This server's automatic backup.
#[derive(Clone, Debug, Default)]
pub(super) struct AutomaticState {
    pub(super) written: Option<Arc<Header>>,
    pub(super) fault: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Backups {
    pub(crate) credentials: PathBuf,
    pub(super) automatic: watch::Sender<AutomaticState>,
    pub(super) fetched: Mutex<VecDeque<(UpdateId, Vec<u8>)>>,
    turns: Mutex<BTreeMap<PathBuf, Arc<Mutex<()>>>>,
}

impl Backups {
    pub(crate) fn new(credentials: PathBuf) -> Self {
        Self {
            credentials,
            automatic: watch::Sender::default(),
            fetched: Mutex::default(),
            turns: Mutex::default(),
        }
    }

    /// Two writers of one file would remove each other's temporary file. Each file has its own
    /// lock, so that a directory that hangs does not keep backups from another.
    pub(super) fn turn_at(&self, file: &Path) -> Arc<Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(turns.entry(file.to_owned()).or_default())
    }

    pub(super) fn written(&self, vault: &Vault) -> Option<Arc<Header>> {
        vault
            .backup_plan
            .as_ref()
            .and_then(|_| self.automatic.borrow().written.clone())
    }

    /// The generation of the master key in the automatic backup.
    pub(crate) fn generation(&self, vault: &Vault) -> Option<u64> {
        Some(self.written(vault)?.master.id.generation)
    }

    pub(super) fn covers(&self, vault: &Vault, id: VolumeId, version: KekVersion) -> bool {
        let automatic = self.automatic.borrow();
        let automatic = automatic.written.iter().filter(|_| vault.backup_plan.is_some());
        let mut all = vault
            .backups
            .values()
            .map(|it| &it.covers)
            .chain(automatic.map(|it| &it.covers));
        all.any(|covers| covers.get(&id) >= Some(&version))
    }

    pub(crate) async fn await_automatic(&self, vault: &Vault, id: VolumeId, version: KekVersion) {
        let mut automatic = self.automatic.subscribe();
        let is_settled = |it: &AutomaticState| {
            it.fault.is_some()
                || it
                    .written
                    .as_ref()
                    .is_some_and(|it| it.covers.get(&id) >= Some(&version))
        };
        if vault.backup_plan.is_some() {
            let _ = tokio::time::timeout(AUTOMATIC_WAIT, automatic.wait_for(is_settled)).await;
        }
    }

    /// # Errors
    /// If there are backups, and none has this version.
    pub(crate) async fn require(&self, vault: &Vault, id: VolumeId, version: KekVersion) -> Result<(), KeyError> {
        self.await_automatic(vault, id, version).await;
        match (&vault.backup_plan, vault.backups.size()) {
            (None, 0) => Ok(()),
            _ if self.covers(vault, id, version) => Ok(()),
            (Some(_), _) if self.automatic.borrow().fault.is_none() => Err(KeyError::AwaitsBackup),
            _ => Err(KeyError::NeedsBackup),
        }
    }

    pub(crate) fn state(&self, vault: &Vault) -> BackupState {
        let is_automatic = vault.backup_plan.is_some();
        let times = vault.backups.values().map(|it| it.at);
        let last = times.chain(self.written(vault).map(|it| it.at)).max();
        let fault = self.automatic.borrow().fault.clone().filter(|_| is_automatic);
        // A working automatic backup lags only by the time that it takes to write it.
        let may_lag = if is_automatic { fault.is_some() } else { last.is_some() };
        let volumes = vault.volumes.iter().take_while(|_| may_lag);
        let uncovered = volumes.filter(|(id, volume)| !self.covers(vault, **id, volume.current()));
        BackupState {
            last,
            is_automatic,
            uncovered: uncovered.map(|(&id, _)| id).take(VOLUMES_TOGETHER).collect(),
            fault,
        }
    }
}
