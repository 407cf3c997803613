//! Lists the trash.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use dfs_common::trash::TrashId;
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{InodeId, Timestamp};

use super::conflicts::ANSWER_MAX_BYTES;
use super::machine::State;
use crate::rows::{InodeRow, TrashRow};
use crate::store::{self, Store, StoreError, keys};

impl<S: Store> State<S> {
    /// What is in the trash after `after`, in the order in which it is removed for good, at most
    /// `limit`, and the entry after which to continue. `None`: there are no more.
    pub fn trash(
        &self,
        after: Option<TrashId>,
        limit: usize,
    ) -> Result<(Vec<TrashEntry>, Option<TrashId>), StoreError> {
        let first = TrashId {
            until: Timestamp::default(),
            inode: InodeId(0),
        };
        let from = after.map_or_else(
            || keys::trash(first),
            |id| {
                let inode = id.inode.next();
                keys::trash(TrashId { inode, ..id })
            },
        );
        let rows = self.page(&from, &keys::trash_end(), limit)?;
        let mut next = None;
        let (mut bytes, is_last_page) = (0, rows.len() < limit);
        let mut paths: BTreeMap<InodeId, Option<Vec<u8>>> = BTreeMap::new();
        let mut entries = Vec::with_capacity(rows.len());
        for (key, value) in rows {
            let id = keys::trash_id(&key).ok_or_else(|| StoreError::Broken("a key of the trash is short".into()))?;
            let row: TrashRow = store::decode(&key, &value)?;
            let found = {
                let _cache = self.cache.read();
                InodeRow::get(&self.store, id.inode)?
            };
            // It may have been restored meanwhile.
            let Some(found) = found else {
                next = Some(id);
                continue;
            };
            let directory_path = match paths.entry(row.directory) {
                Entry::Occupied(known) => known.get().clone(),
                Entry::Vacant(unknown) => unknown.insert(self.path_of_directory(row.directory)?).clone(),
            };
            bytes += directory_path.as_ref().map_or(0, Vec::len) + row.name.as_bytes().len();
            if bytes > ANSWER_MAX_BYTES && !entries.is_empty() {
                return Ok((entries, next));
            }
            next = Some(id);
            let attributes = found.attributes(id.inode);
            entries.push(TrashEntry {
                id,
                directory: row.directory,
                directory_path,
                name: row.name,
                kind: attributes.kind,
                length_bytes: attributes.length_bytes,
                uid: attributes.uid,
                removed_at: row.removed_at,
                removed_by_uid: row.removed_by_uid,
            });
        }
        Ok((entries, next.filter(|_| !is_last_page)))
    }

    /// What must leave the trash by now, at most `limit`.
    pub fn outdated_trash(&self, now: Timestamp, limit: usize) -> Result<Vec<TrashId>, StoreError> {
        let first = keys::trash(TrashId {
            until: Timestamp::default(),
            inode: InodeId(0),
        });
        let end = keys::trash(TrashId {
            until: now,
            inode: InodeId(0),
        });
        let rows = self.page(&first, &end, limit)?;
        Ok(rows.iter().filter_map(|(key, _)| keys::trash_id(key)).collect())
    }
}
