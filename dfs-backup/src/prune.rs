//! Removes backups, and then what no backup needs.
//!
//! Manifests go first, and a pack is replaced in one step. So an interruption leaves only garbage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::{ClusterId, Retention, Timestamp};
use serde::Serialize;

use crate::error::{Error, Result, unless_damaged};
use crate::format::{BlobRef, Manifest, PackId};
use crate::lock::Lock;
use crate::pack::{self, Table};
use crate::reachable::{Blobs, mark};
use crate::repository::{PackInfo, Repository};

/// A pack is written again if less of it is needed.
const NEEDED_PERCENT: u64 = 70;
/// Less is not worth a download and an upload.
const WASTE_MIN_BYTES: u64 = 64 << 10;

#[derive(Debug, Default)]
pub struct Pruning {
    /// It applies to each path by itself. `None`: all are kept.
    pub keep: Option<Retention>,
    /// `keep` concerns only the backups of this cluster and path.
    pub only: Option<(ClusterId, String)>,
    pub remove: BTreeSet<String>,
    pub is_dry_run: bool,
}

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct PruneReport {
    pub removed: BTreeSet<String>,
    pub kept: usize,
    pub freed_bytes: u64,
}

fn outdated(manifests: &[Manifest], keep: &Retention, only: Option<&(ClusterId, String)>) -> Vec<String> {
    let manifests: Vec<&Manifest> = manifests
        .iter()
        .filter(|it| only.is_none_or(|(cluster, path)| (it.cluster, &it.path) == (*cluster, path)))
        .collect();
    let mut times: BTreeMap<_, BTreeSet<Timestamp>> = BTreeMap::new();
    for manifest in &manifests {
        times
            .entry((manifest.cluster, &manifest.path))
            .or_default()
            .insert(manifest.time);
    }
    let kept: BTreeMap<_, _> = times
        .into_iter()
        .map(|(source, times)| (source, keep.kept(&times)))
        .collect();
    // The last backup that lacks no file may have the only copies of those that later ones lack.
    let whole = manifests.iter().filter(|it| it.skipped == 0);
    let whole: BTreeMap<_, _> = whole.map(|it| ((it.cluster, &it.path), &it.id)).collect();
    manifests
        .iter()
        .filter(|it| whole.get(&(it.cluster, &it.path)) != Some(&&it.id))
        .filter(|it| !kept[&(it.cluster, &it.path)].contains(&it.time))
        .map(|it| it.id.clone())
        .collect()
}

pub async fn prune(repository: &Arc<Repository>, pruning: &Pruning) -> Result<PruneReport> {
    Lock::with(repository, "prune", async |lock| {
        let ids = repository.backup_ids().await?;
        if let Some(unknown) = pruning.remove.iter().find(|id| !ids.contains(id)) {
            return Err(Error::Usage(format!(
                "there is no backup {unknown}; give a whole ID of: dfs backup list"
            )));
        }
        // What a damaged backup needs is unknown, so nothing may be removed beside it.
        let unsure = |id: &str, error: &Error| {
            Error::Unrestorable(format!(
                "{error}; nothing is pruned until backup {id} is removed: --remove {id}"
            ))
        };
        let mut manifests = Vec::new();
        for id in ids.iter().filter(|id| !pruning.remove.contains(*id)) {
            manifests.push(
                repository
                    .manifest(id)
                    .await
                    .map_err(|error| if error.is_local() { unsure(id, &error) } else { error })?,
            );
        }
        let mut report = PruneReport {
            removed: pruning.remove.clone(),
            ..PruneReport::default()
        };
        report.removed.extend(
            pruning
                .keep
                .iter()
                .flat_map(|keep| outdated(&manifests, keep, pruning.only.as_ref())),
        );
        let mut needed = Blobs::default();
        for manifest in manifests.iter().filter(|it| !report.removed.contains(&it.id)) {
            if let Some(error) = mark(repository, manifest, &mut needed, |_, _| {}).await?.first() {
                return Err(unsure(&manifest.id, error));
            }
            report.kept += 1;
        }
        let sweep = Sweep {
            repository,
            needed,
            lock: (!pruning.is_dry_run).then_some(lock),
        };
        for id in &report.removed {
            sweep.remove(&format!("backups/{id}")).await?;
        }
        for PackInfo { id: pack, size, .. } in repository.packs().await? {
            report.freed_bytes += unless_damaged(sweep.pack(pack, size).await)?.unwrap_or(0);
        }
        if !pruning.is_dry_run {
            repository.store.remove_leftovers()?;
        }
        Ok(report)
    })
    .await
}

struct Sweep<'a> {
    repository: &'a Repository,
    needed: Blobs,
    /// `None`: nothing is changed.
    lock: Option<&'a Lock>,
}

impl Sweep<'_> {
    async fn remove(&self, name: &str) -> Result<()> {
        let Some(lock) = self.lock else { return Ok(()) };
        lock.check()?;
        self.repository.store.remove(name).await
    }

    /// Returns how many bytes that frees.
    async fn pack(&self, pack: PackId, size: u64) -> Result<u64> {
        let (repository, name) = (self.repository, pack.to_string());
        if !self.needed.0.contains_key(&pack) {
            return self.remove(&name).await.map(|()| size);
        }
        let table = repository.table(pack).await?;
        let needed: u64 = self
            .needed
            .of_pack(pack)
            .filter_map(|blob| table.range(blob.number))
            .map(|range| range.end - range.start)
            .sum();
        let waste = size.saturating_sub(needed);
        if needed * 100 >= size * NEEDED_PERCENT || waste < WASTE_MIN_BYTES {
            return Ok(0);
        }
        let Some(lock) = self.lock else { return Ok(waste) };
        let bytes = repository.store.get(&name).await?;
        let table = Table::read(&repository.sealer, pack, &bytes)?;
        let blob = |number| {
            if !self.needed.contains(BlobRef { pack, number }) {
                return Ok(Bytes::new());
            }
            // A download that went wrong must not replace a sound pack.
            let sealed = table.slice(&bytes, number).ok_or_else(|| Error::unreadable(&pack))?;
            pack::open_blob(&repository.sealer, BlobRef { pack, number }, &sealed).map(|_| sealed)
        };
        let parts = pack::assemble(
            &repository.sealer,
            pack,
            (0..table.count()).map(blob).collect::<Result<_>>()?,
        )?;
        let left: u64 = parts.iter().map(|part| part.len() as u64).sum();
        lock.check()?;
        repository.store.put(&name, parts).await?;
        Ok(size.saturating_sub(left))
    }
}
