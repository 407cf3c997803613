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
use crate::store::{self, Row, Rows, Store, StoreError, keys};
use crate::volumes::kek_floor;

/// One command forgets them, with an audit record for each.
const ENDED_TOGETHER: usize = 512;

pub(super) fn moved<R: Rows + ?Sized>(rows: &R) -> Result<Addresses, StoreError> {
    Ok(store::get(rows, &keys::KEY_SERVERS)?.unwrap_or_default())
}

pub(super) fn kek_range<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<KekRange, StoreError> {
    let highest = store::get(rows, &keys::kek_highest(volume))?;
    Ok(range_of(kek_floor(rows, volume)?, highest))
}

fn range_of(floor: KekVersion, highest: Option<KekVersion>) -> KekRange {
    // Up to format 16 only the floor was kept, and the first version above `files.key` had none.
    let least = if floor == KekVersion::FILES_KEY {
        floor.next()
    } else {
        floor
    };
    KekRange {
        floor,
        highest: highest.unwrap_or(least).max(least),
    }
}

/// Rows that each have a version, by their volumes.
fn versions(rows: &[Row]) -> Result<BTreeMap<VolumeId, KekVersion>, StoreError> {
    let decode = |(key, value): &Row| keys::volume_of(key).map(|volume| Ok((volume, store::decode(key, value)?)));
    rows.iter().filter_map(decode).collect()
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

    /// Of the first volumes from `first` on that have had keys. Key servers go through all of them
    /// again and again, so this scans, and leaves the cache of rows alone.
    pub fn kek_ranges(&self, first: VolumeId, limit: usize) -> Result<BTreeMap<VolumeId, KekRange>, StoreError> {
        let _cache = self.cache.read();
        let (from, to) = (keys::kek_floor(first), keys::kek_floor(VolumeId(u32::MAX)));
        let floors = versions(&self.store.scan(&from, &to, limit.min(VOLUMES_TOGETHER))?)?;
        let end = floors.last_key_value().map_or(first, |(last, _)| VolumeId(last.0 + 1));
        let (from, to) = (keys::kek_highest(first), keys::kek_highest(end));
        let highest = versions(&self.store.scan(&from, &to, usize::MAX)?)?;
        let range = |(volume, floor)| (volume, range_of(floor, highest.get(&volume).copied()));
        Ok(floors.into_iter().map(range).collect())
    }

    /// Some of the volumes whose keys the key servers may drop.
    pub fn ended_volumes(&self) -> Result<Vec<VolumeId>, StoreError> {
        let _cache = self.cache.read();
        let [from, to] = [0, u32::MAX].map(|number| keys::ended_volume(VolumeId(number)));
        let found = self.store.scan(&from, &to, ENDED_TOGETHER)?;
        Ok(found.iter().filter_map(|(key, _)| keys::volume_of(key)).collect())
    }
}
