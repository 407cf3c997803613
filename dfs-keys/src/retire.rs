//! The leader's task that destroys retiring versions. Every step can be repeated, so a new leader
//! starts with the first one:
//!
//! 1. The mounts of hosts fetch their keys again, and report the files that they made before.
//! 2. The metadata group refuses new keys that a retiring version wraps.
//! 3. One scan finds the files that need such a version. Their keys are wrapped again, or erased.
//! 4. The versions are destroyed, together with the master key.
//! 5. The audit trail records it, and mounts drop those versions.
//!
//! If there are backups, all this waits for one that has the successor. An earlier one would no
//! longer open the files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{
    Destruction, KeyEvent, KeyOfFile, KeyReplacement, KeyServerAnswer, KeyServerRequest, Progress, list_versions,
};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{InodeId, KekVersion, Result, VolumeId, codec};
use dfs_crypto::{KeyBinding, Keyring};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Fate, Vault};

/// Pause before the next attempt, after a step has failed.
const RETRY: Duration = Duration::from_secs(1);

/// Interval between questions whether the mounts have fetched their keys.
const MOUNTS_POLL: Duration = Duration::from_millis(200);

/// A scan rests this many times as long as it works, so that clients hardly notice it.
pub(crate) const REST_TIMES: u32 = 19;

type Fates = BTreeMap<KekVersion, Fate>;

/// Volumes with something to do.
fn unfinished(vault: &Vault) -> impl Iterator<Item = VolumeId> {
    let volumes = vault.volumes.iter().filter(|(_, volume)| {
        !volume.retiring.is_empty() || volume.destroyed.as_ref().is_some_and(|last| !last.is_announced)
    });
    volumes.map(|(&id, _)| id)
}

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let (mut leadership, mut vault) = (service.consensus.leadership(), service.vault.clone());
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        service.progress.lock().clear();
        let work = async {
            while vault.wait_for(|vault| unfinished(vault).next().is_some()).await.is_ok() {
                let volumes: Vec<_> = unfinished(&service.known()).collect();
                let mut is_stuck = false;
                for id in volumes {
                    let outcome = service.advance(id).await;
                    is_stuck |= outcome.is_err();
                    service.waits_for(id, outcome.err().map(|error| error.detail));
                }
                if is_stuck {
                    sleep(RETRY).await;
                }
            }
        };
        tokio::select! {
            () = work => {}
            _ = async { leadership.wait_for(|now| !now.is_self).await.is_ok() } => {}
        }
    }
}

impl KeyService {
    fn waits_for(&self, id: VolumeId, what: Option<String>) {
        let mut all = self.progress.lock();
        let progress: &mut Progress = all.entry(id).or_default();
        if what != progress.waits_for
            && let Some(what) = &what
        {
            info!(volume = %id, "retiring keys waits: {what}");
        }
        progress.needs_backup = what == Some(KeyError::NeedsBackup.to_string());
        progress.waits_for = what;
    }

    async fn advance(&self, id: VolumeId) -> Result<()> {
        let (vault, master) = self.opened().await?;
        let volume = vault.volumes.get(&id).ok_or(KeyError::Changed)?;
        if let Some(last) = volume.destroyed.as_ref().filter(|last| !last.is_announced) {
            return self.announce_destruction(id, last).await;
        }
        let Some(highest) = volume.retiring.keys().next_back() else {
            return Ok(());
        };
        let version = volume.current();
        self.backups.require(&vault, id, version).await?;
        let mut ring = self.ring.clone();
        ring.set(id, volume.open(id, &master)?);
        self.refresh_mounts(id).await?;
        let range = self
            .metadata
            .range(KeyServerRequest::Issued { volume: id, version })
            .await?;
        if range.highest > version {
            return self.catch_up(id, range).await;
        }
        let floor = highest.next();
        self.metadata
            .ask(KeyServerRequest::SetFloor { volume: id, floor })
            .await?;
        self.replace_keys(id, &volume.retiring, &ring).await?;
        // Without this loop, a wrapper that is missing would cause one scan after the other.
        while let Err(error) = self.destroy(id, &volume.retiring).await {
            self.waits_for(id, Some(error.detail));
            sleep(RETRY).await;
        }
        Ok(())
    }

    /// Returns when every mount of a host has the present keys, or has ended.
    pub(crate) async fn refresh_mounts(&self, id: VolumeId) -> Result<()> {
        let announcement = self.metadata.announce().await?;
        while let KeyServerAnswer::Behind(Some((session, label))) =
            self.metadata.ask(KeyServerRequest::Behind(announcement)).await?
        {
            let what = format!("the mount {label} to fetch its keys; if it hangs: dfs session evict {session}");
            self.waits_for(id, Some(what));
            sleep(MOUNTS_POLL).await;
        }
        self.waits_for(id, None);
        Ok(())
    }

    async fn replace_keys(&self, volume: VolumeId, fates: &Fates, ring: &Keyring) -> Result<()> {
        let mut position = Some(InodeId(0)..InodeId(u64::MAX));
        self.progress.lock().entry(volume).or_default().skipped = 0;
        while let Some(inodes) = position {
            let began = Instant::now();
            let versions = fates.keys().copied().collect();
            let scan = self.metadata.ask(KeyServerRequest::Scan {
                volume,
                versions,
                inodes,
            });
            let KeyServerAnswer::Files { files, next } = scan.await? else {
                return Err(KeyError::Unexpected.into());
            };
            let replacement = |file| self.replacement(volume, file, fates, ring);
            let found = files.len() as u64;
            let replacements: Vec<_> = files.into_iter().filter_map(replacement).collect();
            let count = replacements.len() as u64;
            self.progress.lock().entry(volume).or_default().skipped += found - count;
            if count > 0 {
                self.metadata.ask(KeyServerRequest::Replace(replacements)).await?;
                self.progress.lock().entry(volume).or_default().files += count;
            }
            position = next;
            sleep((began.elapsed() * REST_TIMES).min(RETRY)).await;
        }
        Ok(())
    }

    /// `None`: the key does not open. A user can create such a file, and must not stop a rotation
    /// with it.
    fn replacement(
        &self,
        volume: VolumeId,
        KeyOfFile { inode, data, key, .. }: KeyOfFile,
        fates: &Fates,
        ring: &Keyring,
    ) -> Option<KeyReplacement> {
        let (cluster, version) = (self.cluster, key.version());
        let new = match fates.get(&version)? {
            Fate::Erase => None,
            Fate::Rewrap => match ring.rewrap(KeyBinding { cluster, volume, data }, &key, volume) {
                Ok(new) => Some(new),
                Err(error) => {
                    warn!(%inode, %version, "the key of a file is not wrapped again: {error}");
                    return None;
                }
            },
        };
        Some(KeyReplacement { inode, old: key, new })
    }

    /// Does nothing if other versions have been retired since the scan began.
    async fn destroy(&self, id: VolumeId, scanned: &Fates) -> Result<()> {
        let is_done = |vault: &Vault| vault.volumes.get(&id).is_some_and(|volume| volume.retiring == *scanned);
        let (before, _) = self.opened().await?;
        if !is_done(&before) {
            return Ok(());
        }
        let custodians = before.master.and_then(|master| master.custodians);
        let (master, key) = self.next_master(before.master, custodians).await?;
        let (vault, old) = self.opened().await?;
        let Some(volume) = vault.volumes.get(&id).filter(|_| is_done(&vault)) else {
            return Ok(());
        };
        let progress = self.progress.lock().get(&id).cloned().unwrap_or_default();
        let volume = volume.without_retiring((id, &old), (master, &key), (&progress, self.now()))?;
        let command = vault.rekey(Some(&old), (master, &key), Some((id, volume)))?;
        if vault.master != before.master || !self.propose(&command).await? {
            return Err(KeyError::Changed.into());
        }
        self.progress.lock().remove(&id);
        Ok(())
    }

    async fn announce_destruction(&self, id: VolumeId, last: &Destruction) -> Result<()> {
        info!(volume = %id, versions = list_versions(&last.versions), files = last.files, "keys are destroyed");
        self.metadata
            .record(
                (last.by, UpdateId::of(&codec::encode(&(id, last))?)),
                KeyEvent::Destroy(id, last.versions.clone()),
            )
            .await?;
        self.refresh_mounts(id).await?;
        let announced = self.change(id, |volume, _| {
            if let Some(known) = volume.destroyed.as_mut().filter(|known| *known == last) {
                known.is_announced = true;
            }
            Ok(())
        });
        announced.await
    }
}
