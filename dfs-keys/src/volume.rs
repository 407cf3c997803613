//! The keys of one volume, all of them sealed.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::keys::{Destruction, KEK_VERSIONS_MAX, Master, Progress, VolumeKeyStatus};
use dfs_common::{KekVersion, NodeName, Result, Timestamp, VolumeId};
use dfs_crypto::{Kek, Keks, MasterKey, VolumeKey};
use serde::{Deserialize, Serialize};

use crate::error::KeyError;

/// Versions that daily changes leave free for rotations.
const VERSIONS_SPARE: usize = 64;

/// How long one version wraps the keys of new files. Shredding a file wraps the keys of all others
/// of its version again.
pub(crate) const VERSION_S: i64 = 24 * 60 * 60;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Volume {
    /// Sealed by the master key.
    pub(crate) key: Vec<u8>,
    /// Sealed by `key`. The last one is current, and is never retiring.
    pub(crate) versions: BTreeMap<KekVersion, Vec<u8>>,
    current_since: Timestamp,
    pub(crate) retiring: BTreeMap<KekVersion, Fate>,
    /// Who has retired a version last.
    retired_by: Option<NodeName>,
    pub(crate) destroyed: Option<Destruction>,
}

/// What becomes of the file keys that a retiring version wraps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Fate {
    Rewrap,
    Erase,
}

impl Volume {
    /// With one version, which is at least `least`.
    pub(crate) fn new(least: KekVersion, (id, master): (VolumeId, &MasterKey), now: Timestamp) -> Result<Self> {
        let mut volume = Self {
            key: master.seal(id, &VolumeKey::generate()?)?,
            versions: BTreeMap::new(),
            current_since: now,
            retiring: BTreeMap::new(),
            retired_by: None,
            destroyed: None,
        };
        volume.begin_from(least, (id, master), now)?;
        Ok(volume)
    }

    /// Whether versions wait for their destruction, or a destruction for its announcement.
    pub(crate) fn is_unfinished(&self) -> bool {
        !self.retiring.is_empty() || self.destroyed.as_ref().is_some_and(|last| !last.is_announced)
    }

    pub(crate) fn current(&self) -> KekVersion {
        self.versions
            .keys()
            .next_back()
            .copied()
            .unwrap_or(KekVersion::FILES_KEY)
    }

    /// Seconds until the next daily version is due.
    pub(crate) fn current_for_s(&self, now: Timestamp) -> u32 {
        let age_s = now.nanos.saturating_sub(self.current_since.nanos) / 1_000_000_000;
        let is_full = self.versions.len() + VERSIONS_SPARE >= KEK_VERSIONS_MAX;
        let left_s = if is_full { VERSION_S } else { VERSION_S - age_s };
        u32::try_from(left_s.min(VERSION_S)).unwrap_or(0)
    }

    pub(crate) fn begin_version(&mut self, id: VolumeId, master: &MasterKey, now: Timestamp) -> Result<()> {
        self.begin_from(KekVersion::FILES_KEY, (id, master), now)
    }

    /// Begins a version that is at least `least`.
    pub(crate) fn begin_from(
        &mut self,
        least: KekVersion,
        (id, master): (VolumeId, &MasterKey),
        now: Timestamp,
    ) -> Result<()> {
        if self.versions.len() >= KEK_VERSIONS_MAX {
            return Err(KeyError::TooManyVersions(id).into());
        }
        let version = self.current().next().max(least);
        let sealed = master.open(id, &self.key)?.seal(version, &Kek::generate()?)?;
        self.versions.insert(version, sealed);
        self.current_since = now;
        Ok(())
    }

    pub(crate) fn open(&self, id: VolumeId, master: &MasterKey) -> Result<Keks> {
        let key = master.open(id, &self.key)?;
        let mut keks = Keks::default();
        for (&version, sealed) in &self.versions {
            keks.0.insert(version, key.open(version, sealed)?);
        }
        Ok(keks)
    }

    pub(crate) fn versions(&self) -> BTreeSet<KekVersion> {
        self.versions.keys().copied().collect()
    }

    /// Marks versions for destruction, and begins a new one if the current one is among them.
    pub(crate) fn retire(
        &mut self,
        (id, master): (VolumeId, &MasterKey),
        (versions, fate): (&BTreeSet<KekVersion>, Fate),
        (by, now): (NodeName, Timestamp),
    ) -> Result<()> {
        if versions.contains(&self.current()) {
            self.begin_version(id, master, now)?;
        }
        for &version in versions {
            let known = self.retiring.entry(version).or_insert(fate);
            *known = fate.max(*known);
            self.retired_by = Some(by);
        }
        Ok(())
    }

    /// The volume without its retiring versions. It has a new key, because the old one would open
    /// them in the log.
    pub(crate) fn without_retiring(
        &self,
        (id, old): (VolumeId, &MasterKey),
        (master, new): (Master, &MasterKey),
        (progress, now): (&Progress, Timestamp),
    ) -> Result<Self> {
        let key = VolumeKey::generate()?;
        let mut versions = BTreeMap::new();
        for (version, kek) in self.open(id, old)?.0 {
            if !self.retiring.contains_key(&version) {
                versions.insert(version, key.seal(version, &kek)?);
            }
        }
        let gone = self.versions.keys().filter(|version| !versions.contains_key(version));
        let destroyed = Destruction {
            versions: gone.copied().collect(),
            at: now,
            by: self.retired_by.ok_or(KeyError::Changed)?,
            generation: master.id.generation,
            files: progress.files,
            skipped: progress.skipped,
            is_announced: false,
        };
        Ok(Self {
            key: new.seal(id, &key)?,
            versions,
            current_since: self.current_since,
            retiring: BTreeMap::new(),
            retired_by: None,
            destroyed: Some(destroyed),
        })
    }

    pub(crate) fn status(&self) -> VolumeKeyStatus {
        VolumeKeyStatus {
            current: self.current(),
            current_since: self.current_since,
            versions: self.versions.len() as u32,
            retiring: self.retiring.keys().copied().collect(),
            destroyed: self.destroyed.clone(),
            progress: None,
        }
    }
}
