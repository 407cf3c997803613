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
//!
//! Many volumes take steps 1, 4 and 5 together, because a new master key seals the keys of all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{
    Destruction, FILE_KEYS_MAX, KeyEvent, KeyOfFile, KeyReplacement, KeyServerAnswer, KeyServerRequest, Progress,
    list_versions,
};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{InodeId, KekVersion, Result, VolumeId, codec};
use dfs_crypto::{KeyBinding, Keyring, MasterKey};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Change, Vault};
use crate::volume::{Fate, Volume};

/// Pause before the next attempt, after a step has failed.
const RETRY: Duration = Duration::from_secs(1);

/// Interval between questions whether the mounts have fetched their keys.
const MOUNTS_POLL: Duration = Duration::from_millis(200);

/// Volumes that take their steps together.
const TOGETHER: usize = 256;

/// Keys in one command. Commands go one at a time, because a client's change waits for all that
/// are ahead of it in the log.
const KEYS_AT_ONCE: usize = 64;
const _: () = assert!(KEYS_AT_ONCE <= FILE_KEYS_MAX);

/// What is scanned waits for no further volume after this long.
const SCANNING_MAX: Duration = Duration::from_secs(10);

type Fates = BTreeMap<KekVersion, Fate>;

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let (mut leadership, mut vault) = (service.consensus.leadership(), service.vault.clone());
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        service.progress.lock().clear();
        let work = async {
            while vault.wait_for(|vault| !vault.unfinished.is_empty()).await.is_ok() {
                let all: Vec<_> = service.known().unfinished.iter().copied().collect();
                let (mut left, mut is_stuck) = (&all[..], false);
                while !left.is_empty() {
                    // Under protocol 36, the keys of all other volumes are in the same command.
                    let vault = service.known();
                    let most = if vault.is_finalized { TOGETHER } else { 1 };
                    let (now, later) = left.split_at(vault.fitting(left, most));
                    match service.advance(now).await {
                        Ok(failed) => is_stuck |= failed > 0,
                        Err(error) => {
                            is_stuck = true;
                            service.waits_for(now, Some(&error.detail));
                        }
                    }
                    left = later;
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
    fn waits_for(&self, ids: &[VolumeId], what: Option<&str>) {
        let mut all = self.progress.lock();
        let is_news = |id: &&VolumeId| all.get(id).is_none_or(|it| it.waits_for.as_deref() != what);
        if let Some((id, what)) = ids.iter().find(is_news).zip(what) {
            info!(volume = %id, "retiring keys waits: {what}");
        }
        let needs_backup = what == Some(&KeyError::NeedsBackup.to_string());
        for &id in ids {
            let progress: &mut Progress = all.entry(id).or_default();
            (progress.needs_backup, progress.waits_for) = (needs_backup, what.map(str::to_owned));
        }
    }

    /// Takes the next steps for these volumes. Returns how many of them cannot go on.
    async fn advance(&self, ids: &[VolumeId]) -> Result<usize> {
        let (vault, master) = self.opened().await?;
        let (mut destroyed, mut ready, mut failed) = (Vec::new(), Vec::new(), 0);
        for (id, volume) in ids.iter().filter_map(|id| Some((*id, vault.volumes.get(id)?))) {
            if let Some(last) = volume.destroyed.as_ref().filter(|last| !last.is_announced) {
                destroyed.push((id, last));
            } else if let Err(error) = self.backups.require(&vault, id, volume.current()).await {
                self.waits_for(&[id], Some(&error.to_string()));
                failed += 1;
            } else if !volume.retiring.is_empty() {
                ready.push(id);
            }
        }
        if !destroyed.is_empty() {
            self.announce_destructions(&destroyed).await?;
        }
        if !ready.is_empty() {
            self.refresh_mounts(&ready).await?;
        }
        let (mut scanned, mut began) = (BTreeMap::new(), Instant::now());
        for (id, volume) in ready.iter().filter_map(|id| Some((*id, vault.volumes.get(id)?))) {
            match self.scan(id, volume, &master).await {
                Ok(fates) => scanned.extend(fates.map(|fates| (id, fates))),
                Err(error) => {
                    self.waits_for(&[id], Some(&error.detail));
                    failed += 1;
                }
            }
            if began.elapsed() >= SCANNING_MAX || Some(&id) == ready.last() {
                // Without this loop, a missing wrapper would cause one scan after the other.
                while let Err(error) = self.destroy(&scanned).await {
                    let volumes: Vec<VolumeId> = scanned.keys().copied().collect();
                    self.waits_for(&volumes, Some(&error.detail));
                    sleep(RETRY).await;
                }
                (scanned, began) = (BTreeMap::new(), Instant::now());
            }
        }
        Ok(failed)
    }

    /// Steps 2 and 3. Returns the versions that no file needs any more. `None`: the volume has to
    /// begin again.
    async fn scan(&self, id: VolumeId, volume: &Volume, master: &MasterKey) -> Result<Option<Fates>> {
        let Some(highest) = volume.retiring.keys().next_back() else {
            return Ok(None);
        };
        let (version, mut ring) = (volume.current(), self.ring.clone());
        ring.set(id, volume.open(id, master)?);
        let issued = KeyServerRequest::Issued { volume: id, version };
        let range = self.metadata.range(issued).await?;
        if range.highest > version {
            return self.catch_up(id, range).await.map(|()| None);
        }
        let floor = highest.next();
        self.metadata
            .ask(KeyServerRequest::SetFloor { volume: id, floor })
            .await?;
        self.replace_keys(id, &volume.retiring, &ring).await?;
        Ok(Some(volume.retiring.clone()))
    }

    /// Returns when every mount of a host has the present keys, or has ended.
    pub(crate) async fn refresh_mounts(&self, ids: &[VolumeId]) -> Result<()> {
        let announcement = self.metadata.announce().await?;
        while let KeyServerAnswer::Behind(Some((session, label))) =
            self.metadata.ask(KeyServerRequest::Behind(announcement)).await?
        {
            let what = format!("the mount {label} to fetch its keys; if it hangs: dfs session evict {session}");
            self.waits_for(ids, Some(&what));
            sleep(MOUNTS_POLL).await;
        }
        self.waits_for(ids, None);
        Ok(())
    }

    async fn replace_keys(&self, volume: VolumeId, fates: &Fates, ring: &Keyring) -> Result<()> {
        let mut position = Some(InodeId(0)..InodeId(u64::MAX));
        self.progress.lock().entry(volume).or_default().skipped = 0;
        while let Some(inodes) = position {
            let mut began = Instant::now();
            let versions = fates.keys().copied().collect();
            let scan = self.metadata.ask(KeyServerRequest::Scan {
                volume,
                versions,
                inodes,
            });
            let KeyServerAnswer::Files { files, next } = scan.await? else {
                return Err(KeyError::Unexpected.into());
            };
            let mut files = files.into_iter();
            position = next;
            loop {
                let some: Vec<_> = files.by_ref().take(KEYS_AT_ONCE).collect();
                self.replace_some(volume, some, fates, ring).await?;
                let is_page_done = files.as_slice().is_empty();
                // The rest leaves the servers to their clients, and grows when they are busy.
                if !is_page_done || position.is_some() {
                    sleep((began.elapsed() / 2).min(RETRY)).await;
                }
                if is_page_done {
                    break;
                }
                began = Instant::now();
            }
        }
        Ok(())
    }

    async fn replace_some(&self, volume: VolumeId, files: Vec<KeyOfFile>, fates: &Fates, ring: &Keyring) -> Result<()> {
        let found = files.len() as u64;
        let replacement = |file| self.replacement(volume, file, fates, ring);
        let replacements: Vec<_> = files.into_iter().filter_map(replacement).collect();
        let count = replacements.len() as u64;
        self.progress.lock().entry(volume).or_default().skipped += found - count;
        if count > 0 {
            self.metadata.ask(KeyServerRequest::Replace(replacements)).await?;
        }
        self.progress.lock().entry(volume).or_default().files += count;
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

    /// Leaves out a volume in which other versions have been retired since its scan began.
    async fn destroy(&self, scanned: &BTreeMap<VolumeId, Fates>) -> Result<()> {
        let done = |vault: &Vault| -> Vec<VolumeId> {
            let is_done =
                |id: &VolumeId, fates: &Fates| vault.volumes.get(id).is_some_and(|it: &Volume| it.retiring == *fates);
            scanned
                .iter()
                .filter(|&(id, fates)| is_done(id, fates))
                .map(|(&id, _)| id)
                .collect()
        };
        let (before, old) = self.opened().await?;
        let ids = done(&before);
        if ids.is_empty() {
            return Ok(());
        }
        let custodians = before.master.and_then(|master| master.custodians);
        let (master, key) = self.next_master(before.master, custodians).await?;
        self.switch_master(|vault| {
            if vault.master != before.master || done(vault) != ids {
                return Err(KeyError::Changed.into());
            }
            let mut changed = BTreeMap::new();
            for (id, volume) in ids.iter().filter_map(|id| Some((*id, vault.volumes.get(id)?))) {
                let progress = self.progress.lock().get(&id).cloned().unwrap_or_default();
                changed.insert(
                    id,
                    volume.without_retiring((id, &old), (master, &key), (&progress, self.now()))?,
                );
            }
            vault.rekey(Some(&old), (master, &key), &changed)
        })
        .await?;
        self.progress.lock().retain(|id, _| !ids.contains(id));
        Ok(())
    }

    async fn announce_destructions(&self, all: &[(VolumeId, &Destruction)]) -> Result<()> {
        let ids: Vec<_> = all.iter().map(|&(id, _)| id).collect();
        for &(id, last) in all {
            info!(volume = %id, versions = list_versions(&last.versions), files = last.files, "keys are destroyed");
            let by = (last.by, UpdateId::of(&codec::encode(&(id, last))?));
            self.metadata
                .record(by, KeyEvent::Destroy(id, last.versions.clone()))
                .await?;
        }
        self.refresh_mounts(&ids).await?;
        self.commit(|vault| {
            let announced = all.iter().filter_map(|&(id, last)| {
                let mut volume = vault.volumes.get(&id)?.clone();
                volume.destroyed.as_mut().filter(|known| *known == last)?.is_announced = true;
                Some(Change::Volume(id, volume))
            });
            Ok(announced.collect())
        })
        .await?;
        self.progress.lock().retain(|id, _| !ids.contains(id));
        Ok(())
    }
}
