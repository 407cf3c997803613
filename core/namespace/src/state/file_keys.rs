//! The wrapped keys of files, as the key service reads and replaces them
//! (docs/internals/access.md).
//!
//! A key that is wrapped again is the same key, so neither times nor leases change. Invariant: once
//! a volume has a floor, no file there gets a key that is wrapped by a lower version. So one scan
//! after that finds every file that needs such a version.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use dfs_common::wire::keys::{Announcement, FILE_KEYS_MAX, KeyOfFile, KeyReplacement};
use dfs_common::{InodeId, KekVersion, KeyRevision, VolumeId};

use super::applier::Applier;
use super::key_servers::kek_range;
use super::machine::State;
use super::snapshots::versions_of;
use crate::command::{KeyCommand, Outcome};
use crate::file_spans;
use crate::refusal::Refusal;
use crate::release::has_indexes;
use crate::rows::{Body, InodeRow};
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::volumes::kek_floor;

/// Inodes that one page of a scan reads. A commit waits for it, for about two milliseconds.
const SCANNED_MAX: usize = 512;

/// The same while a key server may be of protocol 36, which replaces a page's keys in one command.
const EARLY_SCANNED_MAX: usize = 32;
const _: () = assert!(2 * EARLY_SCANNED_MAX <= FILE_KEYS_MAX);

impl<S: Store> Applier<'_, S> {
    pub(super) fn change_keys(&mut self, command: &KeyCommand) -> Result<Outcome, StoreError> {
        match command {
            KeyCommand::Record(_) => {}
            KeyCommand::SetTokenKey(key) => self.rows.put(keys::TOKEN_KEY, store::encode(key)?),
            KeyCommand::Committed(mark) => self.rows.put(keys::KEY_LOG, store::encode(mark)?),
            KeyCommand::Issued { volume, version } => {
                let known = kek_range(&self.rows, *volume)?;
                let floor = known.floor.max(KekVersion::FILES_KEY);
                self.rows.put(keys::kek_floor(*volume), store::encode(&floor)?);
                self.rows
                    .put(keys::kek_highest(*volume), store::encode(&known.highest.max(*version))?);
                // Its first keys were fetched while it ended.
                if known.floor < KekVersion::FILES_KEY
                    && file_spans::is_indexed(&self.rows, *volume)?
                    && *volume < self.counters.next_volume
                    && self.rows.get(&keys::usage(*volume))?.is_none()
                {
                    self.rows.put(keys::ended_volume(*volume), Vec::new());
                }
            }
            KeyCommand::Forget(volumes) => {
                for &volume in volumes {
                    if self.rows.get(&keys::ended_volume(volume))?.is_some() {
                        for key in [keys::ended_volume, keys::kek_floor, keys::kek_highest] {
                            self.rows.delete(key(volume));
                        }
                    }
                }
            }
            KeyCommand::Announce => {
                let next = revision(&self.rows)?.next();
                self.rows.put(keys::KEY_REVISION, store::encode(&next)?);
            }
            KeyCommand::SetFloor { volume, floor } => {
                let floor = kek_floor(&self.rows, *volume)?.max(*floor);
                self.rows.put(keys::kek_floor(*volume), store::encode(&floor)?);
            }
            KeyCommand::Replace(replacements) => {
                let mut outcome = Ok(());
                for replacement in replacements.iter().take(FILE_KEYS_MAX) {
                    outcome = outcome.and(self.replace_key(replacement)?);
                }
                return Ok(Outcome::Administered(outcome));
            }
        }
        Ok(Outcome::Administered(Ok(())))
    }

    /// Replaces it in snapshots too. Does nothing if the key has changed.
    /// A new key below the floor is refused, so that the old
    /// version is not destroyed.
    fn replace_key(
        &mut self,
        KeyReplacement { inode, old, new }: &KeyReplacement,
    ) -> Result<dfs_common::Result<()>, StoreError> {
        let present = InodeRow::get(&self.rows, *inode)?.map(|row| (None, row));
        let mut rows: Vec<(Option<Vec<u8>>, InodeRow)> = present.into_iter().collect();
        // Only saved rows say in which volume a purged file was.
        let volumes: Vec<VolumeId> = rows
            .first()
            .map_or_else(|| self.snapshots.volumes().collect(), |(_, row)| vec![row.volume]);
        for volume in volumes {
            let saved = versions_of(&self.rows, volume, *inode..inode.next(), usize::MAX)?;
            rows.extend(saved.into_iter().filter_map(|(key, _, row)| Some((Some(key), row?))));
        }
        for (saved_as, mut row) in rows {
            let floor = kek_floor(&self.rows, row.volume)?;
            let Body::Regular { key, .. } = &mut row.body else {
                continue;
            };
            match new {
                _ if key != old => continue,
                Some(new) if new.version() < floor => return Ok(Err(Refusal::KekRetired(row.volume, floor).into())),
                Some(new) if new.bytes.len() != old.bytes.len() => return Ok(Err(Refusal::KeyTooLong.into())),
                Some(new) => key.clone_from(new),
                None => key.bytes.clear(),
            }
            match saved_as {
                Some(key) => self.rows.put(key, store::encode(&Some(row.encode()?))?),
                None => self.rows.put(keys::inode(*inode), row.encode()?),
            }
        }
        Ok(Ok(()))
    }
}

fn revision<R: Rows + ?Sized>(rows: &R) -> Result<KeyRevision, StoreError> {
    Ok(store::get(rows, &keys::KEY_REVISION)?.unwrap_or(KeyRevision(0)))
}

fn key_of(inode: InodeId, row: InodeRow) -> Option<KeyOfFile> {
    let data = row.identity()?;
    let Body::Regular { key, .. } = row.body else {
        return None;
    };
    Some(KeyOfFile {
        inode,
        volume: row.volume,
        data,
        key,
    })
}

impl<S: Store> State<S> {
    /// The present revision, and the first session that does not exist yet.
    pub fn key_announcement(&self) -> Result<Announcement, StoreError> {
        let cache = self.cache.read();
        Ok(Announcement {
            revision: revision(&self.store)?,
            later: cache.counters.next_session,
        })
    }

    /// A removed volume counts too, since its files may be in the trash.
    pub fn has_had_volume(&self, volume: VolumeId) -> bool {
        volume < self.cache.read().counters.next_volume
    }

    /// 0: no key of this volume has ever been handed out.
    pub fn kek_floor(&self, volume: VolumeId) -> Result<KekVersion, StoreError> {
        let _cache = self.cache.read();
        kek_floor(&self.store, volume)
    }

    pub fn key_of(&self, inode: InodeId) -> Result<Option<KeyOfFile>, StoreError> {
        Ok(self.row_of(inode)?.and_then(|row| key_of(inode.original(), row)))
    }

    /// One page of the files whose keys these versions wrap, and the inodes that are left. Those
    /// exclude all that are numbered later, or a scan would never end while files are being made.
    pub fn wrapped_by(
        &self,
        volume: VolumeId,
        versions: &BTreeSet<KekVersion>,
        inodes: Range<InodeId>,
    ) -> Result<(Vec<KeyOfFile>, Option<Range<InodeId>>), StoreError> {
        let cache = self.cache.read();
        let end = inodes.end.min(cache.counters.next_inode);
        let from = inodes.start.min(end);
        let page = if has_indexes(&self.store)? {
            SCANNED_MAX
        } else {
            EARLY_SCANNED_MAX
        };
        let (ranges, searched) = file_spans::ranges(&self.store, volume, from..end, page)?;
        let mut present = Vec::new();
        for range in ranges {
            let (from, to) = (keys::inode(range.start), keys::inode(range.end));
            present.extend(self.store.scan(&from, &to, page - present.len())?);
        }
        let saved = versions_of(&self.store, volume, from..searched, page)?;
        // A page ends where the shortest of the three scans does. All versions of a file have one
        // key, but the last one that was read may be an absence.
        let last_present = present.get(page - 1).and_then(|(key, _)| keys::inode_of(key));
        let last = last_present
            .into_iter()
            .chain(saved.get(page - 1).map(|(_, inode, _)| *inode))
            .chain((searched < end).then(|| InodeId(searched.0 - 1)))
            .min();
        let rest = last
            .map(|last| versions_of(&self.store, volume, last..last.next(), usize::MAX))
            .transpose()?;
        drop(cache);
        let mut rows: Vec<(InodeId, InodeRow)> = saved
            .into_iter()
            .chain(rest.into_iter().flatten())
            .filter_map(|(_, inode, row)| Some((inode, row?)))
            .collect();
        for (key, value) in present {
            rows.extend(keys::inode_of(&key).zip(Some(store::decode(&key, &value)?)));
        }
        let is_wanted = |file: &KeyOfFile| {
            let is_in_page = last.is_none_or(|last| file.inode <= last);
            is_in_page && file.volume == volume && !file.key.bytes.is_empty() && versions.contains(&file.key.version())
        };
        let files = rows
            .into_iter()
            .filter_map(|(inode, row)| key_of(inode, row))
            .filter(is_wanted);
        let files: BTreeMap<InodeId, KeyOfFile> = files.map(|file| (file.inode, file)).collect();
        Ok((files.into_values().collect(), last.map(|last| last.next()..end)))
    }
}
