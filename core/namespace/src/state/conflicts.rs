//! Lists conflicts, and finds the paths and the data of inodes.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::conflict::{Conflict, ConflictEntry, ConflictId};
use dfs_common::inline::Placement;
use dfs_common::planted::{self, Bug};
use dfs_common::{ChunkId, CutEpoch, DataId, InodeId, Layout, Uncut, VolumeId};

use super::machine::State;
use super::rows::PAGE_ROWS;
use crate::data_ids;
use crate::home::Home;
use crate::rows::{Body, DentryRow, InodeRow};
use crate::store::keys::{self, Slot};
use crate::store::{self, Row, Rows, Store, StoreError};

/// Bytes of rows in one answer. This fits well into a message.
pub(super) const ANSWER_MAX_BYTES: usize = 512 << 10;

/// Directories above a file that the search for its path visits.
const DEPTH_MAX: usize = 1_024;

/// Entries of one directory that are searched for a file's name.
pub(super) const SEARCHED_ENTRIES_MAX: usize = 10_000;

/// Whether a list of conflicts has the paths of their files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paths {
    /// This reads every directory entry there is.
    Searched,
    Omitted,
}

impl<S: Store> State<S> {
    /// Conflicts after `after`, in order of files, at most `limit`, and whether there are no more.
    pub fn conflicts(
        &self,
        after: Option<(InodeId, ConflictId)>,
        limit: usize,
        paths: Paths,
    ) -> Result<(Vec<ConflictEntry>, bool), StoreError> {
        let from = after.map_or_else(
            || keys::conflicts(InodeId(0)).0,
            |(inode, id)| keys::conflict(inode, ConflictId(id.0.saturating_add(1))),
        );
        let rows = self.page(&from, &keys::conflicts(InodeId(u64::MAX)).1, limit)?;
        let mut end = rows.len() < limit;
        let mut found: Vec<Conflict> = Vec::with_capacity(rows.len());
        let mut bytes = 0;
        for (key, value) in rows {
            bytes += value.len();
            if bytes > ANSWER_MAX_BYTES && !found.is_empty() {
                end = false;
                break;
            }
            found.push(store::decode(&key, &value)?);
        }
        let mut names = BTreeMap::new();
        if paths == Paths::Searched && !found.is_empty() {
            let files = found.iter().map(|conflict| conflict.inode);
            names = self.paths(&files.collect())?;
        }
        let entries = found.into_iter().map(|conflict| ConflictEntry {
            path: names.get(&conflict.inode).cloned(),
            conflict,
        });
        Ok((entries.collect(), end))
    }

    /// The bytes of a chunk that no cut after this epoch has touched.
    pub fn uncut(&self, chunk: ChunkId, known: CutEpoch) -> Result<Uncut, StoreError> {
        let _cache = self.cache.read();
        let Some(inode) = data_ids::owner(&self.store, chunk.data)? else {
            return Ok(Uncut::default());
        };
        Ok(match InodeRow::get(&self.store, inode)?.map(|row| row.body) {
            Some(Body::Regular { cuts, layout, .. }) => cuts.uncut(known, layout.chunk_start(chunk.index)),
            _ => Uncut::default(),
        })
    }

    /// For each data id, the inode that points to it, or that shows it as its cold base.
    pub fn data_owners(&self, data: &[DataId]) -> Result<Vec<Option<InodeId>>, StoreError> {
        let owner = |&data| {
            let _cache = self.cache.read();
            data_ids::user(&self.store, data)
        };
        data.iter().map(owner).collect()
    }

    /// The data ids of those inodes that are regular files.
    pub fn data_of(&self, inodes: &[InodeId]) -> Result<Vec<DataId>, StoreError> {
        Ok(self.layouts_of(inodes)?.into_iter().map(|(data, ..)| data).collect())
    }

    /// Like [`Self::data_of`], with the layouts. Both leave out what no chain can have.
    pub fn layouts_of(&self, inodes: &[InodeId]) -> Result<Vec<(DataId, Layout, VolumeId)>, StoreError> {
        let mut found = Vec::new();
        for &inode in inodes {
            let _cache = self.cache.read();
            if let Some(InodeRow {
                body: Body::Regular {
                    data, layout, backing, ..
                },
                volume,
                ..
            }) = InodeRow::get(&self.store, inode)?
                && backing.placement != Placement::Inline
                && !(planted::is(Bug::MoveUnannounced) && backing.placement == Placement::Moving)
            {
                found.push((data, layout, volume));
            }
        }
        Ok(found)
    }

    /// Reads one page of rows, so that commits wait for one page at most.
    pub(super) fn page(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let _cache = self.cache.read();
        self.store.scan(from, to, limit)
    }

    /// Calls `each` for the entries of a range until it returns `false`.
    pub(super) fn entries(
        &self,
        (mut from, to): (Vec<u8>, Vec<u8>),
        mut each: impl FnMut(InodeId, DentryRow) -> bool,
    ) -> Result<(), StoreError> {
        loop {
            let rows = self.page(&from, &to, PAGE_ROWS)?;
            let more = rows.len() == PAGE_ROWS;
            if let Some((last, _)) = rows.last() {
                from.clone_from(last);
                from.push(0);
            }
            for (key, value) in rows {
                let directory = keys::first_id(&key).map_or(InodeId::ROOT, InodeId);
                if !each(directory, store::decode(&key, &value)?) {
                    return Ok(());
                }
            }
            if !more {
                return Ok(());
            }
        }
    }

    /// One path of each of these files that has a name. Names may change meanwhile, so whoever uses
    /// a path must check that it still leads to the file.
    fn paths(&self, files: &BTreeSet<InodeId>) -> Result<BTreeMap<InodeId, Vec<u8>>, StoreError> {
        let all = (keys::dentries(InodeId(0)).0, keys::dentries(InodeId(u64::MAX)).1);
        let mut found: BTreeMap<InodeId, (InodeId, Vec<u8>)> = BTreeMap::new();
        self.entries(all, |directory, entry| {
            if files.contains(&entry.inode) {
                let name = entry.name.as_bytes().to_vec();
                found.entry(entry.inode).or_insert((directory, name));
            }
            found.len() < files.len()
        })?;
        let mut paths = BTreeMap::new();
        for (file, (directory, name)) in found {
            if let Some(mut path) = self.path_of_directory(directory)? {
                path.push(b'/');
                path.extend(name);
                paths.insert(file, path);
            }
        }
        Ok(paths)
    }

    /// The present path of each inode that has one. Of a file, only the name that it has always had
    /// is found, and only in a directory that is not too large.
    pub fn paths_of(&self, inodes: &[InodeId]) -> Result<Vec<Option<Vec<u8>>>, StoreError> {
        let mut paths: BTreeMap<InodeId, Vec<u8>> = BTreeMap::new();
        let mut files: BTreeMap<InodeId, BTreeSet<InodeId>> = BTreeMap::new();
        for &inode in inodes {
            let row: Option<InodeRow> = {
                let _cache = self.cache.read();
                InodeRow::get(&self.store, inode)?
            };
            match row {
                Some(row) if row.is_directory() => {
                    paths.extend(self.path_of_directory(inode)?.map(|path| (inode, path)));
                }
                Some(InodeRow {
                    home: Home::In(home) | Home::At(home, _),
                    ..
                }) => {
                    files.entry(home).or_default().insert(inode);
                }
                _ => {}
            }
        }
        for (directory, mut wanted) in files {
            let Some(above) = self.path_of_directory(directory)? else {
                continue;
            };
            let mut left = SEARCHED_ENTRIES_MAX;
            self.entries(keys::dentries(directory), |_, entry| {
                if wanted.remove(&entry.inode) {
                    paths.insert(entry.inode, [&above[..], b"/", entry.name.as_bytes()].concat());
                }
                left -= 1;
                !wanted.is_empty() && left > 0
            })?;
        }
        Ok(inodes.iter().map(|inode| paths.get(inode).cloned()).collect())
    }

    /// The path without a slash at the end; empty for the root. `None` if the directory was moved
    /// or removed during the search.
    pub(super) fn path_of_directory(&self, mut directory: InodeId) -> Result<Option<Vec<u8>>, StoreError> {
        let mut names = Vec::new();
        while directory != InodeId::ROOT {
            let _cache = self.cache.read();
            let row = InodeRow::get(&self.store, directory)?;
            let Some(Body::Directory { parent, place, .. }) = row.map(|row| row.body) else {
                return Ok(None);
            };
            let entry: Option<DentryRow> = store::get(&self.store, &keys::dentry(parent, Slot(place)))?;
            let Some(entry) = entry.filter(|entry| entry.inode == directory && names.len() < DEPTH_MAX) else {
                return Ok(None);
            };
            names.push(entry.name);
            directory = parent;
        }
        let mut path = Vec::new();
        for name in names.iter().rev() {
            path.push(b'/');
            path.extend(name.as_bytes());
        }
        Ok(Some(path))
    }
}
