//! What the last run for a path has left for the next one. Losing it costs only time.

use std::collections::BTreeSet;

use dfs_common::{ClusterId, VolumeId};
use serde::{Deserialize, Serialize};

use crate::error::{Result, unless_damaged};
use crate::packer::RunTag;
use crate::repository::{PackInfo, Repository};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// It is cleared before the manifest is written. So a backup that was removed is never taken
    /// for an interrupted one.
    pub(super) unfinished: Option<RunTag>,
    /// The last backup, and the packs of the repository when that was known to be whole.
    pub(super) whole: Option<(String, Inventory)>,
    /// The volumes in which that backup found strays. See `Scope::has_strays`.
    pub(super) with_strays: BTreeSet<VolumeId>,
}

/// A digest of the names and sizes of all packs up to a time of the store's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Inventory {
    until_ms: i64,
    digest: [u8; 32],
}

impl Inventory {
    pub(super) fn of(packs: &[PackInfo]) -> Self {
        Self::until(packs, packs.iter().map(|pack| pack.modified_ms).max().unwrap_or(0))
    }

    fn until(packs: &[PackInfo], until_ms: i64) -> Self {
        let mut hasher = blake3::Hasher::new();
        for pack in packs.iter().filter(|pack| pack.modified_ms <= until_ms) {
            hasher.update(&pack.id.0).update(&pack.size.to_le_bytes());
        }
        let digest = hasher.finalize().into();
        Self { until_ms, digest }
    }
}

impl Journal {
    pub(super) fn name(cluster: ClusterId, path: &str) -> String {
        let hash = blake3::hash(&[&cluster.0, path.as_bytes()].concat());
        format!("journals/{}", &hash.to_hex()[..32])
    }

    pub(super) async fn read(repository: &Repository, name: &str) -> Result<Self> {
        Ok(unless_damaged(repository.get_sealed(name).await)?.unwrap_or_default())
    }

    pub(super) fn rules_out_strays(&self, id: &str, volume: VolumeId) -> bool {
        self.whole.as_ref().is_some_and(|(known, _)| known == id) && !self.with_strays.contains(&volume)
    }

    /// Whether no pack was removed or replaced since this backup was whole.
    pub(super) fn vouches_for(&self, id: &str, packs: &[PackInfo]) -> bool {
        let whole = self.whole.as_ref().filter(|(known, _)| known == id);
        whole.is_some_and(|(_, then)| Inventory::until(packs, then.until_ms) == *then)
    }
}
