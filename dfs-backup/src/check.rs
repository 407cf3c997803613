//! Checks that every backup can be restored, and names the files that cannot.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::error::{Error, Result, unless_damaged};
use crate::format::{BlobRef, Manifest, PackId, Totals};
use crate::pack::{self, Table};
use crate::reachable::{Blobs, Holder, mark};
use crate::repository::{PackInfo, Repository};
use crate::tally::Tally;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Reads directories and the tables of packs.
    Structure,
    Data,
}

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct CheckReport {
    pub backups: usize,
    pub packs: usize,
    pub bytes: u64,
    /// One line for each object.
    pub damage: BTreeSet<String>,
}

/// The blobs of a pack that are needed and cannot be read.
async fn bad_blobs(
    repository: &Repository,
    needed: &Blobs,
    (pack, size): (PackId, u64),
    depth: Depth,
) -> Result<Vec<BlobRef>> {
    let needed = needed.of_pack(pack);
    if depth == Depth::Structure {
        let table = repository.table(pack).await?;
        return Ok(needed
            .filter(|blob| table.range(blob.number).is_none_or(|range| range.end > size))
            .collect());
    }
    let bytes = repository.store.get(&pack.to_string()).await?;
    let table = Table::read(&repository.sealer, pack, &bytes)?;
    let opens = |blob: BlobRef| {
        table
            .slice(&bytes, blob.number)
            .is_some_and(|sealed| pack::open_blob(&repository.sealer, blob, &sealed).is_ok())
    };
    Ok(needed.filter(|&blob| !opens(blob)).collect())
}

/// Whether the packs that a backup needs are there, and those that were written since have its
/// blobs.
pub(crate) async fn is_intact(repository: &Repository, manifest: &Manifest, packs: &[PackInfo]) -> Result<bool> {
    /// The store has a clock of its own.
    const SKEW_MS: i64 = 3_600_000;
    let mut needed = Blobs::default();
    if !mark(repository, manifest, &mut needed, |_, _| {}).await?.is_empty() {
        return Ok(false);
    }
    for &id in needed.0.keys() {
        let Some(pack) = PackInfo::find(packs, id) else {
            return Ok(false);
        };
        if pack.modified_ms + SKEW_MS > manifest.time.nanos / 1_000_000 {
            repository.forget_table(id);
            let lost = bad_blobs(repository, &needed, (id, pack.size), Depth::Structure).await;
            if unless_damaged(lost)?.is_none_or(|lost| !lost.is_empty()) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// The tally gets a problem for each file that a backup has lost.
pub async fn check(repository: &Repository, depth: Depth, tally: &Tally) -> Result<CheckReport> {
    let (manifests, mut errors) = repository.manifests().await?;
    errors.extend(repository.check_configurations().await);
    let (mut needed, mut bad) = (Blobs::default(), Blobs::default());
    for manifest in &manifests {
        errors.extend(mark(repository, manifest, &mut needed, |_, _| {}).await?);
    }
    let packs = repository.packs().await?;
    let mut bytes = 0;
    for &pack in needed.0.keys() {
        let size = PackInfo::find(&packs, pack).map(|it| it.size);
        let found = match size {
            Some(size) => bad_blobs(repository, &needed, (pack, size), depth).await,
            None => Err(Error::missing(&pack)),
        };
        let (lost, error) = match found {
            Ok(lost) if lost.is_empty() => (lost, None),
            Ok(lost) => (lost, Some(Error::unreadable(&pack))),
            Err(error @ Error::Damaged { .. }) => (needed.of_pack(pack).collect(), Some(error)),
            Err(error) => return Err(error),
        };
        for blob in lost {
            bad.insert(blob);
        }
        errors.extend(error);
        let size = size.unwrap_or(0);
        bytes += size;
        tally.advance(Totals {
            entries: 1,
            bytes: size,
        });
    }
    for manifest in manifests.iter().filter(|_| !errors.is_empty()) {
        let mut last = None;
        let report = |holder: Holder<'_>, blob: BlobRef| {
            let what = match holder {
                _ if !bad.contains(blob) => return,
                Holder::File(path) => path.text(),
                Holder::Directory(path) => format!("{}/", path.text()),
                Holder::Other(what) => format!("({what})"),
            };
            if last.replace((what.clone(), blob.pack)) != Some((what.clone(), blob.pack)) {
                tally.report(what, format!("backup {} needs {}", manifest.id, blob.pack));
            }
        };
        mark(repository, manifest, &mut Blobs::default(), report).await?;
    }
    Ok(CheckReport {
        backups: manifests.len(),
        packs: needed.0.len(),
        bytes,
        damage: errors.iter().map(ToString::to_string).collect(),
    })
}
