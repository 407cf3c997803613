//! What the metadata group keeps for the key servers: where they are, which machines they run on,
//! and how far they have come. They cannot be their own witness after a restore.

use std::collections::BTreeMap;

use dfs_common::wire::keys::{KekRange, LogMark, VOLUMES_TOGETHER};
use dfs_common::wire::members::Addresses;
use dfs_common::{KekVersion, MetaId, MetaPlace, NodeName, Role, VolumeId};

use super::applier::Applier;
use super::machine::State;
use super::revoked;
use super::users::raise_epoch;
use crate::command::Outcome;
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::volumes::kek_floor;

/// One command forgets them, with an audit record for each.
const ENDED_TOGETHER: usize = 512;

pub(super) fn moved<R: Rows + ?Sized>(rows: &R) -> Result<Addresses, StoreError> {
    Ok(store::get(rows, &keys::KEY_SERVERS)?.unwrap_or_default())
}

pub(super) fn kek_range<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<KekRange, StoreError> {
    let floor = kek_floor(rows, volume)?;
    let highest: Option<KekVersion> = store::get(rows, &keys::kek_highest(volume))?;
    // Up to format 16 only the floor was kept, and the first version above `files.key` had none.
    let least = if floor == KekVersion::FILES_KEY {
        floor.next()
    } else {
        floor
    };
    Ok(KekRange {
        floor,
        highest: highest.unwrap_or(least).max(least),
    })
}

impl<S: Store> Applier<'_, S> {
    /// The certificates of a replaced machine are revoked like any others.
    pub(super) fn move_keys(&mut self, server: MetaId, place: MetaPlace) -> Result<Outcome, StoreError> {
        let (name, mut revoked) = (NodeName::new(Role::Keys, server.0), revoked::read(&self.rows)?);
        let before = revoked.get(&name).copied().unwrap_or_default();
        if let Err(refusal) = dfs_chain::check_issue(name, before, place) {
            return Ok(Outcome::Administered(Err(refusal)));
        }
        if place.issue > before {
            revoked.insert(name, place.issue);
            self.rows.put(keys::REVOKED, store::encode(&revoked)?);
        }
        let mut all = moved(&self.rows)?;
        let has_moved = all.insert(server, place.address) != Some(place.address) || place.issue > before;
        if has_moved && self.routing.locations.contains_key(&name) {
            self.next_routing().locations.remove(&name);
        }
        self.rows.put(keys::KEY_SERVERS, store::encode(&all)?);
        // That is how servers and mounts notice the change.
        raise_epoch(&mut self.counters);
        Ok(Outcome::Administered(Ok(())))
    }
}

impl<S: Store> State<S> {
    /// It changes only together with [`Self::sessions_version`].
    pub fn moved_key_servers(&self) -> Result<Addresses, StoreError> {
        let _cache = self.cache.read();
        moved(&self.store)
    }

    pub fn key_log(&self) -> Result<LogMark, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get(&self.store, &keys::KEY_LOG)?.unwrap_or_default())
    }

    pub fn kek_range(&self, volume: VolumeId) -> Result<KekRange, StoreError> {
        let _cache = self.cache.read();
        kek_range(&self.store, volume)
    }

    /// Of the first volumes from `first` on that have had keys.
    pub fn kek_ranges(&self, first: VolumeId, limit: usize) -> Result<BTreeMap<VolumeId, KekRange>, StoreError> {
        let volumes = self.volumes_with(keys::kek_floor, first, limit)?.into_iter();
        volumes.map(|volume| Ok((volume, self.kek_range(volume)?))).collect()
    }

    /// Some of the volumes whose keys the key servers may drop.
    pub fn ended_volumes(&self) -> Result<Vec<VolumeId>, StoreError> {
        self.volumes_with(keys::ended_volume, VolumeId(0), ENDED_TOGETHER)
    }

    fn volumes_with(
        &self,
        key: fn(VolumeId) -> Vec<u8>,
        first: VolumeId,
        limit: usize,
    ) -> Result<Vec<VolumeId>, StoreError> {
        let _cache = self.cache.read();
        let found = self
            .store
            .scan(&key(first), &key(VolumeId(u32::MAX)), limit.min(VOLUMES_TOGETHER))?;
        Ok(found.iter().filter_map(|(key, _)| keys::volume_of(key)).collect())
    }
}
