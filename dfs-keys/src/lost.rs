//! Notices that the key servers lack versions which they have handed out, as they do after the
//! restore of an old backup, and counts the files that need those.
//!
//! Invariant: the number of a lost version is never used again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{KekRange, KeyServerAnswer, KeyServerRequest, VOLUMES_TOGETHER};
use dfs_common::{InodeId, KekVersion, Result, VolumeId};
use tokio::time::{Instant, sleep};
use tracing::{debug, error};

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Change, Vault};
use crate::volume::Volume;

/// Between two comparisons, which count the files again.
const EVERY: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(250);

/// This never ends, so it rests this many times as long as it works.
const REST_TIMES: u32 = 19;

/// Volumes that are compared at a time. Under protocol 36 each page costs as much as all.
const PAGE_VOLUMES: usize = 1_024;

/// The versions that files may need and the vault lacks, by volume.
type Doubts = BTreeMap<VolumeId, (KekRange, BTreeSet<KekVersion>)>;

/// The versions that were handed out after the last one that the vault has.
fn missing(vault: &Vault, id: VolumeId, range: KekRange) -> BTreeSet<KekVersion> {
    if vault.has_ended(id) {
        return BTreeSet::new();
    }
    let last = vault.volumes.get(&id).map_or(KekVersion::FILES_KEY, Volume::current);
    (last.next().0..=range.highest.0).map(KekVersion).collect()
}

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let mut leadership = service.consensus.leadership();
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        let work = async {
            loop {
                let compared = service.compare().await;
                let compared = compared.inspect_err(|error| debug!(%error, "the versions are not compared yet"));
                sleep(if compared.is_ok() { EVERY } else { RETRY }).await;
            }
        };
        tokio::select! {
            () = work => {}
            _ = async { leadership.wait_for(|now| !now.is_self).await.is_ok() } => {}
        }
        *service.lost.lock() = None;
    }
}

impl KeyService {
    /// Goes on with a version above all that were handed out. `range` must be older than this call.
    pub(crate) async fn catch_up(&self, id: VolumeId, range: KekRange) -> Result<()> {
        loop {
            let (vault, master) = self.opened().await?;
            let mut lost = missing(&vault, id, range);
            if lost.is_empty() {
                return Ok(());
            }
            error!(volume = %id, versions = ?lost, "the key servers have lost versions that were handed out");
            lost.extend(vault.lost.get(&id).into_iter().flatten());
            let volume = vault.volume_from(range.highest.next(), (id, &master), self.now())?;
            self.propose(&vault.put(id, volume).and(Change::Lost(id, lost))).await?;
        }
    }

    async fn compare_page(&self, ranges: &BTreeMap<VolumeId, KekRange>, doubted: &mut Doubts) -> Result<()> {
        let (vault, _) = self.opened().await?;
        for (&id, &range) in ranges {
            // Up to format 16, the metadata group did not note what was handed out.
            if let Some(version) = vault
                .volumes
                .get(&id)
                .map(Volume::current)
                .filter(|&it| it > range.highest)
            {
                self.metadata
                    .ask(KeyServerRequest::Issued { volume: id, version })
                    .await?;
            }
            let mut versions = missing(&vault, id, range);
            // A volume without any key waits for an administrator, who may still find the disks.
            if !versions.is_empty() && vault.volumes.contains_key(&id) {
                self.catch_up(id, range).await?;
            }
            versions.extend(vault.lost.get(&id).into_iter().flatten());
            // A report has room for no more.
            if !versions.is_empty() && doubted.len() < VOLUMES_TOGETHER {
                doubted.insert(id, (range, versions));
            }
        }
        Ok(())
    }

    async fn compare(&self) -> Result<()> {
        let (mut doubted, mut first) = (Doubts::new(), VolumeId(0));
        loop {
            let began = Instant::now();
            let ranges = self.metadata.ranges(first, PAGE_VOLUMES).await?;
            self.compare_page(&ranges, &mut doubted).await?;
            match ranges.keys().nth(PAGE_VOLUMES - 1) {
                Some(last) => first = VolumeId(last.0 + 1),
                None => break,
            }
            sleep((began.elapsed() * REST_TIMES).min(EVERY)).await;
        }
        let (vault, _) = self.opened().await?;
        self.lost
            .lock()
            .get_or_insert_with(|| doubted.keys().map(|&id| (id, None)).collect());
        let mut found = BTreeMap::new();
        for (id, (range, versions)) in doubted {
            let has_keys = vault.volumes.contains_key(&id);
            // Mounts must not go on making files that nobody can read after them.
            if let Some(last) = versions.last().filter(|last| has_keys && range.floor <= **last) {
                self.refresh_mounts(&[id]).await?;
                self.metadata
                    .ask(KeyServerRequest::SetFloor {
                        volume: id,
                        floor: last.next(),
                    })
                    .await?;
            }
            match self.count_files(id, &versions).await? {
                0 if has_keys => {
                    let vault = self.current().await?;
                    if vault.lost.get(&id) == Some(&versions) {
                        self.propose(&vault.command(Change::Lost(id, BTreeSet::new()))).await?;
                    }
                }
                files => drop(found.insert(id, Some(files))),
            }
        }
        *self.lost.lock() = Some(found);
        Ok(())
    }

    async fn count_files(&self, volume: VolumeId, versions: &BTreeSet<KekVersion>) -> Result<u64> {
        let (mut count, mut position) = (0, Some(InodeId(0)..InodeId(u64::MAX)));
        while let Some(inodes) = position {
            let (began, versions) = (Instant::now(), versions.clone());
            let scan = self.metadata.ask(KeyServerRequest::Scan {
                volume,
                versions,
                inodes,
            });
            let KeyServerAnswer::Files { files, next } = scan.await? else {
                return Err(KeyError::Unexpected.into());
            };
            count += files.iter().filter(|file| !file.key.bytes.is_empty()).count() as u64;
            position = next;
            sleep((began.elapsed() * REST_TIMES).min(EVERY)).await;
        }
        Ok(count)
    }
}
