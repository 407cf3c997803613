//! Each server replaces its automatic backup whenever the vault changes.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::backup::{BackupPlan, BackupRecord};
use dfs_common::wire::keys::{KeyEvent, KeyResponse};
use tracing::warn;

use super::file::{Backup, Header};
use super::known::AutomaticState;
use crate::error::KeyError;
use crate::service::KeyService;
use crate::updates::Requester;
use crate::vault::{Change, Vault};

/// How soon a server notices that addresses have changed, or that its file is gone.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A directory on a network may hang.
const SLOW: Duration = Duration::from_secs(5);

/// The first machine may be lost, and a backup may have the last copy of that key.
const LOSES_ROOT_KEY: KeyError = KeyError::BadBackup(
    "the backups there have the root key, and the new ones would not; name it with --root-key, or another directory",
);

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let (mut changes, mut saved) = (service.vault.clone(), None);
    loop {
        let vault = Arc::clone(&changes.borrow_and_update());
        let revoked = service.reporter.revoked();
        let state = Some((vault.revision, revoked, service.reporter.addresses()));
        let is_ready = service.is_up_to_date() && service.master_of(&vault).is_some();
        if let Some(plan) = vault.backup_plan.as_ref().filter(|_| is_ready) {
            let need = if state == saved { Need::IfMissing } else { Need::Always };
            let mut writing = std::pin::pin!(service.write_backup(&vault, plan, need));
            let written = if let Ok(written) = tokio::time::timeout(SLOW, &mut writing).await {
                written
            } else {
                service.note_automatic(Err(KeyError::BadBackup("its directory does not answer").into()));
                writing.await
            };
            saved = state.filter(|_| written.is_ok());
            service.note_automatic(written);
        }
        let _ = tokio::time::timeout(LOOK_EVERY, changes.changed()).await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Always,
    IfMissing,
}

impl KeyService {
    fn note_automatic(&self, outcome: Result<Option<Header>>) {
        self.backups.automatic.send_modify(|AutomaticState { written, fault }| {
            let before = std::mem::replace(fault, outcome.as_ref().err().map(|error| error.detail.clone()));
            match outcome {
                Ok(header) => *written = header.map(Arc::new).or(written.take()),
                Err(error) if before != *fault => warn!("the automatic backup is not written: {}", error.detail),
                Err(_) => {}
            }
        });
    }

    /// `None`: there was no need.
    async fn write_backup(&self, vault: &Vault, plan: &BackupPlan, need: Need) -> Result<Option<Header>> {
        let directory = Path::new(&plan.directory).to_owned();
        let path = directory.join(format!("keys-{}.backup", self.me));
        if need == Need::IfMissing && tokio::fs::try_exists(&path).await.unwrap_or(false) {
            return Ok(None);
        }
        let (header, bytes) = self.make_backup(vault, plan.lock.clone()).await?;
        let (turn, vault) = (self.backups.turn_at(&path), vault.clone());
        let write = move || {
            let _turn = turn.lock();
            // Not its parents: one of them may be a mount point that is missing.
            let _ = fs::create_dir(&directory);
            match Backup::read(&path).map(|old| old.header) {
                Ok(old) if old.has_more_than(&header, |id| vault.has_ended(id)) => {
                    return Err(KeyError::BetterBackup(path));
                }
                Ok(old) if old.lock.root.is_some() && header.lock.root.is_none() => return Err(LOSES_ROOT_KEY),
                _ => {}
            }
            dfs_crypto::file::replace(&path, &bytes).map_err(|error| KeyError::BackupFile(path, error))?;
            Ok(Some(header))
        };
        Ok(dfs_tasks::spawn_blocking(write)
            .await
            .map_err(|_| KeyError::Unexpected)??)
    }

    pub(crate) async fn automate_backups(&self, by: Requester, plan: Option<BackupPlan>) -> Result<KeyResponse> {
        let (vault, _) = self.opened().await?;
        let directory = plan.as_ref().map(|plan| plan.directory.as_str());
        if directory.is_some_and(|directory| !Path::new(directory).is_absolute()) {
            return Err(KeyError::BadBackup("the directory of automatic backups needs an absolute path").into());
        }
        let what = directory.map_or_else(|| "no longer automatic".to_owned(), |it| format!("automatic, in {it}"));
        let is_same = |old: &BackupPlan| Some(old.directory.as_str()) == directory;
        if let Some((old, new)) = vault.backup_plan.as_ref().zip(plan.as_ref())
            && is_same(old)
            && old.lock.root.is_some()
            && new.lock.root.is_none()
        {
            return Err(LOSES_ROOT_KEY.into());
        }
        self.metadata.record(by, KeyEvent::Backup(what)).await?;
        if let Some(plan) = plan
            .as_ref()
            .filter(|_| !vault.backup_plan.as_ref().is_some_and(is_same))
        {
            // So the administrator hears at once of a directory that does not work.
            let written = self.write_backup(&vault, plan, Need::Always).await;
            written.map_err(|error| KeyError::NotWritten(self.me, error.detail))?;
        }
        let change = |vault: &Vault| {
            // The files that stay behind still open what they have.
            let left = vault.backup_plan.as_ref().filter(|old| !is_same(old)).map(|old| {
                let record = BackupRecord {
                    place: format!("keys:{}", old.directory),
                    at: self.now(),
                    covers: self.backups.written(vault).map_or_default(|it| it.covers.clone()),
                };
                // Only the first piece fits into a command. The rest waits for another backup.
                Change::of_backup(record).take(1)
            });
            let resumed = directory.map(|directory| Change::Backup(format!("keys:{directory}"), None));
            let changes = left
                .into_iter()
                .flatten()
                .chain(resumed)
                .chain([Change::BackupPlan(plan.clone())]);
            Ok((changes.collect(), KeyResponse::Done))
        };
        let answer = self.once(by.1, change).await?;
        if let Some(plan) = &plan {
            let mut automatic = self.backups.automatic.subscribe();
            let is_written = |it: &AutomaticState| it.written.as_ref().is_some_and(|it| it.lock == plan.lock);
            let _ = tokio::time::timeout(SLOW, automatic.wait_for(is_written)).await;
        }
        Ok(answer)
    }
}
