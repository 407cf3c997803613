//! Keeps the bases of clones, and releases those that no file shows any more.
//!
//! A file gets a *claim* on each base before it shows it. Truncations, purges and the removal of
//! snapshots leave claims alone; the leader looks for those that nothing needs.
//!
//! There may be as many cold bases as files, so the search reads only the claims that have a
//! *note*. A claim gets one when it is made for a clone, and when a row stops showing its base.
//!
//! Invariant: a base exists as long as a row of an inode or a saved row names it.

use std::collections::BTreeSet;

use dfs_common::clone::{BASES_MAX, BaseId, LAYERS_MAX};
use dfs_common::id::SnapshotId;
use dfs_common::inline::Placement;
use dfs_common::wire::clones::BaseAge;
use dfs_common::wire::snapshots::CLONES_LISTED_MAX;
use dfs_common::{DataId, InodeId, Timestamp, VolumeId};

use super::catalog::Phase;
use super::saved::versions_of;
use crate::command::{NewBase, Outcome};
use crate::data_ids;
use crate::obstacle::{OpError, OpResult};
use crate::ops::tiering::add_detached;
use crate::refusal::Refusal;
use crate::release::has_protocol_37;
use crate::rows::{BaseRow, CloneRow, InodeRow};
use crate::state::applier::Applier;
use crate::state::machine::State;
use crate::store::{self, Rows, Store, StoreError, keys};

/// A new claim stays this long for the change that makes the clone. A later one is refused.
const CLAIM_NANOS: i64 = 5_000_000_000;
/// Claims that one search reads.
const SEARCHED_CLAIMS: usize = 256;

type Claim = (BaseId, InodeId);

/// The last bases go to the files for which they save most: each quarter of the list after the
/// first needs sources that are sixteen times as long, from 16 MiB on.
const fn shortest_source(bases: usize) -> u64 {
    match bases / (BASES_MAX / 4) {
        0 => 0,
        quarter @ 1..4 => 1 << (20 + 4 * quarter),
        _ => u64::MAX,
    }
}

/// Whether a volume that has `own` of `all` bases may have another. It may always have a sixteenth
/// of the free ones, and it must leave a quarter as many as it has.
const fn has_share(own: usize, all: usize, length_bytes: u64) -> bool {
    let free = BASES_MAX.saturating_sub(all);
    own < free / 16 || (own < 4 * free && length_bytes >= shortest_source(all))
}

fn all_of(data: DataId) -> [BaseId; 2] {
    [1, u32::MAX].map(|id| BaseId {
        data,
        snapshot: SnapshotId(id),
    })
}

/// Whether the file shows the base, now or in a snapshot.
fn is_shown<R: Rows + ?Sized>(rows: &R, (base, inode): Claim, claim: CloneRow) -> Result<bool, StoreError> {
    let shows = |row: &InodeRow| row.layers().is_some_and(|layers| layers.bases().any(|it| it == base));
    let present = InodeRow::get(rows, inode)?;
    if present.as_ref().is_some_and(shows) {
        return Ok(true);
    }
    let saved = versions_of(rows, claim.volume, inode..inode.next(), usize::MAX)?;
    Ok(saved.iter().any(|(.., row)| row.as_ref().is_some_and(shows)))
}

/// The claim, unless the change that it was made for may still come.
fn old_claim<R: Rows + ?Sized>(rows: &R, (base, inode): Claim, now: Timestamp) -> Result<Option<CloneRow>, StoreError> {
    let claim: Option<CloneRow> = store::get(rows, &keys::clone(base, inode))?;
    Ok(claim.filter(|claim| now.nanos.abs_diff(claim.since.nanos) > CLAIM_NANOS.unsigned_abs()))
}

/// Whether `ReleaseBases` has anything to do about it. A note goes in any case.
fn is_unused<R: Rows + ?Sized>(rows: &R, which: Claim, now: Timestamp) -> Result<bool, StoreError> {
    old_claim(rows, which, now)?.map_or(Ok(false), |claim| {
        Ok(which.0.is_cold() || !is_shown(rows, which, claim)?)
    })
}

impl<S: Store> Applier<'_, S> {
    pub(in crate::state) fn keep_base(&mut self, new: &NewBase, now: Timestamp) -> Result<Outcome, StoreError> {
        match self.claim_base(new, now) {
            Ok(base) => Ok(Outcome::Base(Ok(base))),
            Err(OpError::Answer(error)) => Ok(Outcome::Base(Err(error))),
            Err(OpError::Obstructed(obstacle)) => Ok(Outcome::Obstructed(obstacle)),
            Err(OpError::Store(error)) => Err(error),
        }
    }

    /// The number that the base has or will have.
    fn choose_base(&self, new: &NewBase) -> OpResult<(SnapshotId, BaseAge)> {
        if let Some(slot) = new.source.snapshot() {
            let snapshot = self
                .snapshots
                .all(Phase::Complete, SnapshotId(0))
                .find(|it| it.id.slot() == slot);
            return Ok((snapshot.ok_or(Refusal::Gone(new.source))?.id, BaseAge::New));
        }
        let [first, last] = all_of(new.row.layer.base.data);
        if let Some(&newest) = self
            .snapshots
            .bases
            .range(first..=last)
            .next_back()
            .filter(|_| new.age == BaseAge::Earlier)
            && store::get::<BaseRow, _>(&self.rows, &keys::base(newest))?.is_some_and(|row| row.stamp == new.row.stamp)
        {
            return Ok((newest.snapshot, BaseAge::Earlier));
        }
        Ok((self.snapshots.next_id(), BaseAge::New))
    }

    // The catalog is not rolled back with the rows, so everything is checked first.
    fn claim_base(&mut self, new: &NewBase, now: Timestamp) -> OpResult<(BaseId, BaseAge)> {
        let refused = |why| Err(Refusal::NotShared(new.target, why).into());
        if new.row.below.0.len() >= LAYERS_MAX {
            return refused("the source is a clone of too many clones");
        }
        for base in new.row.below.bases() {
            if self.rows.get(&keys::base(base))?.is_none() {
                return refused("the source has changed");
            }
        }
        let ((snapshot, age), mut row) = (self.choose_base(new)?, new.row.clone());
        row.layer.base.snapshot = snapshot;
        let id = row.layer.base;
        if !self.snapshots.bases.contains(&id) {
            let (all, has_shares) = (self.snapshots.bases.len(), has_protocol_37(&self.rows)?);
            let has_room = if has_shares {
                let own = self.snapshots.base_volumes.values().filter(|&&it| it == new.volume);
                has_share(own.count(), all, row.layer.length_bytes)
            } else {
                row.layer.length_bytes >= shortest_source(all)
            };
            if !has_room || snapshot.0 > u32::MAX / 4 {
                return refused("the cluster keeps too many sources of clones");
            }
            self.rows.put(keys::base(id), store::encode(&row)?);
            self.snapshots.to_mut().bases.insert(id);
            if has_shares {
                self.rows.put(keys::base_volume(id), store::encode(&new.volume)?);
                self.snapshots.to_mut().base_volumes.insert(id, new.volume);
            }
            self.snapshots.to_mut().revise(&mut self.rows, snapshot)?;
        }
        // A snapshot's state of a file that has moved since.
        if data_ids::of_inode(&self.rows, new.source.original())?.is_some_and(|data| data != id.data) {
            data_ids::note_former(&mut self.rows, id.data, new.source.original())?;
        }
        let claim = store::encode(&CloneRow {
            volume: new.volume,
            since: now,
        })?;
        for base in row.below.bases().chain([id]) {
            self.rows.put(keys::clone(base, new.target), claim.clone());
            if base.is_cold() {
                self.rows.put(keys::searched_claim(base, new.target), Vec::new());
            }
        }
        Ok((id, age))
    }

    pub(in crate::state) fn release_bases(&mut self, claims: &[Claim], now: Timestamp) -> Result<Outcome, StoreError> {
        for &(base, inode) in claims {
            let Some(claim) = old_claim(&self.rows, (base, inode), now)? else {
                continue;
            };
            if base.is_cold() {
                self.rows.delete(keys::searched_claim(base, inode));
            }
            if is_shown(&self.rows, (base, inode), claim)? {
                continue;
            }
            self.rows.delete(keys::clone(base, inode));
            let [from, to] = [0, u64::MAX].map(|inode| keys::clone(base, InodeId(inode)));
            if !self.rows.scan(&from, &to, 1)?.is_empty() {
                continue;
            }
            if base.is_cold() {
                self.release_cold(base, claim.volume, now)?;
            } else {
                self.rows.delete(keys::base(base));
                self.snapshots.to_mut().bases.remove(&base);
                if self.snapshots.to_mut().base_volumes.remove(&base).is_some() {
                    self.rows.delete(keys::base_volume(base));
                }
                data_ids::forget_former(&mut self.rows, base.data)?;
                self.snapshots.to_mut().revise(&mut self.rows, base.snapshot)?;
            }
        }
        Ok(Outcome::Done)
    }

    /// Hands the shards to the purge.
    fn release_cold(&mut self, base: BaseId, volume: VolumeId, now: Timestamp) -> Result<(), StoreError> {
        if let Some(row) = store::get::<BaseRow, _>(&self.rows, &keys::base(base))? {
            let data = (Some(base.data), row.layer.layout.table);
            add_detached((&mut self.rows, &mut self.counters), data, volume, now)?;
            self.rows.delete(keys::base(base));
        }
        Ok(())
    }
}

impl<S: Store> State<S> {
    pub fn has_bases(&self) -> bool {
        !self.cache.read().snapshots.bases.is_empty() || self.page(b"W", b"X", 1).is_ok_and(|notes| !notes.is_empty())
    }

    /// The unused claims in one page, and the claim after which the next page begins.
    pub fn unused_claims(
        &self,
        after: Option<Claim>,
        now: Timestamp,
    ) -> Result<(Vec<Claim>, Option<Claim>), StoreError> {
        let from = after.map_or_else(|| b"C".to_vec(), |(base, inode)| keys::clone(base, inode.next()));
        let page = self.page(&from, b"D", SEARCHED_CLAIMS)?;
        // Each note is removed once it is examined, so they need no cursor.
        let notes = self.page(b"W", b"X", SEARCHED_CLAIMS)?;
        let mut unused = Vec::new();
        for claim in page.iter().chain(&notes).filter_map(|(key, _)| keys::clone_of(key)) {
            let _cache = self.cache.read();
            unused.extend(is_unused(&self.store, claim, now)?.then_some(claim));
        }
        Ok((
            unused,
            page.get(SEARCHED_CLAIMS - 1).and_then(|(key, _)| keys::clone_of(key)),
        ))
    }

    /// Earlier states of the file count too, since shredding reaches them.
    pub(in crate::state) fn clones_of(&self, inode: InodeId) -> OpResult<Vec<InodeId>> {
        let (row, inode) = (self.row_of(inode)?.ok_or(Refusal::Gone(inode))?, inode.original());
        let (saved, former) = {
            let _cache = self.cache.read();
            (
                versions_of(&self.store, row.volume, inode..inode.next(), usize::MAX)?,
                data_ids::former(&self.store, inode)?,
            )
        };
        let states = saved.iter().filter_map(|(.., row)| row.as_ref()).chain([&row]);
        let bases = states
            .filter_map(InodeRow::layers)
            .flat_map(|layers| layers.bases().map(|base| base.data));
        let mut found = BTreeSet::new();
        let own = saved.iter().filter_map(|(.., row)| row.as_ref()?.data());
        for data in bases
            .chain(own)
            .chain(row.data())
            .chain(former)
            .collect::<BTreeSet<_>>()
        {
            let [from, to] = all_of(data).map(|base| keys::clone(base, InodeId(0)));
            let [first, last] = [0, u64::MAX].map(|inode| keys::clone(BaseId::cold(data), InodeId(inode)));
            let cold = self.page(&first, &last, 2 * CLONES_LISTED_MAX)?;
            for (key, value) in self.page(&from, &to, 2 * CLONES_LISTED_MAX)?.into_iter().chain(cold) {
                let (_cache, row) = (self.cache.read(), store::decode(&key, &value)?);
                if let Some(claim) = keys::clone_of(&key)
                    && is_shown(&self.store, claim, row)?
                {
                    found.insert(claim.1);
                }
            }
            let _cache = self.cache.read();
            if let Some(mover) = store::get(&self.store, &keys::former_owner(data))?
                && data_ids::of_inode(&self.store, mover)?.is_some()
            {
                found.insert(mover);
            }
            // After a move, old data belongs to a detached inode until its purge.
            if let Some(owner) = data_ids::owner(&self.store, data)?
                && InodeRow::inspect(&self.store, owner, InodeRow::placement)? != Some(Placement::Detached)
            {
                found.insert(owner);
            }
        }
        Ok(found
            .into_iter()
            .filter(|&other| other != inode)
            .take(CLONES_LISTED_MAX)
            .collect())
    }
}
