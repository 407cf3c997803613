//! Lists the trash.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use dfs_common::trash::TrashId;
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{InodeId, SessionId, Timestamp};

use super::conflicts::ANSWER_MAX_BYTES;
use super::machine::State;
use super::users;
use crate::access::Checker;
use crate::obstacle::{OpResult, answer_or_obstacle};
use crate::rows::{Body, DentryRow, InodeRow, TrashParentRow, TrashRow};
use crate::store::keys::Slot;
use crate::store::{self, Store, StoreError, keys};

/// Directories that the search for a path climbs.
const DEPTH_MAX: usize = 1_024;

/// Where a directory is, seen from the one that is listed.
#[derive(Clone)]
enum Position {
    Below(Vec<u8>),
    Outside,
    /// A directory on the way has left the trash, or was put there by release 76cfdf84.
    Unknown,
}

impl<S: Store> State<S> {
    /// What was removed below `top` and is in the trash after `after`, in the order in which it is
    /// removed for good. It reads `limit` entries, and returns the one after which to continue.
    /// `None`: there are no more.
    ///
    /// Hosts also get the entries whose place is unknown. Users get only their own.
    pub fn trash(
        &self,
        (session, top): (SessionId, InodeId),
        after: Option<TrashId>,
        limit: usize,
    ) -> dfs_common::Result<(Vec<TrashEntry>, Option<TrashId>)> {
        answer_or_obstacle(self.trash_page((session, top), after, limit))
            .unwrap_or_else(|_| Err(dfs_common::ErrorCode::Overloaded.into()))
    }

    fn position_of(&self, mut directory: InodeId, top: InodeId) -> Result<Position, StoreError> {
        let mut path = Vec::new();
        for _ in 0..DEPTH_MAX {
            if directory == top {
                return Ok(Position::Below(path));
            }
            if directory == InodeId::ROOT {
                return Ok(Position::Outside);
            }
            let _cache = self.cache.read();
            let Some(InodeRow {
                nlink,
                body: Body::Directory { parent, place, .. },
                ..
            }) = InodeRow::get(&self.store, directory)?
            else {
                break;
            };
            let name = if nlink > 0 {
                store::get(&self.store, &keys::dentry(parent, Slot(place)))?.map(|entry: DentryRow| entry.name)
            } else {
                store::get(&self.store, &keys::trash_parent(directory))?.and_then(|row: TrashParentRow| row.name)
            };
            let Some(name) = name else { break };
            (path, directory) = ([b"/", name.as_bytes(), &path].concat(), parent);
        }
        Ok(Position::Unknown)
    }

    fn trash_page(
        &self,
        (session, top): (SessionId, InodeId),
        after: Option<TrashId>,
        limit: usize,
    ) -> OpResult<(Vec<TrashEntry>, Option<TrashId>)> {
        let user = {
            let cache = self.cache.read();
            users::user_of(&self.store, &cache.counters, session)?
        };
        let checker = user
            .as_ref()
            .map(|(_, actor)| Checker::new(&self.store, self.hasher.as_ref(), session, actor));
        if let Some(checker) = &checker {
            let _cache = self.cache.read();
            checker.may_list_trash(top)?;
        }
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
        let mut paths: BTreeMap<InodeId, (Option<Vec<u8>>, Position)> = BTreeMap::new();
        let mut entries = Vec::with_capacity(rows.len());
        for (key, value) in rows {
            let id = keys::trash_id(&key).ok_or_else(|| StoreError::Broken("a key of the trash is short".into()))?;
            let row: TrashRow = store::decode(&key, &value)?;
            let found = {
                let _cache = self.cache.read();
                match (InodeRow::get(&self.store, id.inode)?, &checker) {
                    (Some(found), Some(checker)) => checker.has_in_trash(&row, &found)?.then_some(found),
                    (found, _) => found,
                }
            };
            // It may have been restored meanwhile.
            let Some(found) = found else {
                next = Some(id);
                continue;
            };
            let (directory_path, position) = match paths.entry(row.directory) {
                Entry::Occupied(known) => known.get().clone(),
                Entry::Vacant(unknown) => {
                    // A user may have no right to know the names above `top`.
                    let from_root = self.path_of_directory(row.directory)?.filter(|_| user.is_none());
                    unknown
                        .insert((from_root, self.position_of(row.directory, top)?))
                        .clone()
                }
            };
            let relative_path = match position {
                Position::Below(path) => Some(path),
                Position::Unknown if user.is_none() => None,
                Position::Unknown | Position::Outside => {
                    next = Some(id);
                    continue;
                }
            };
            bytes +=
                directory_path.iter().chain(&relative_path).map(Vec::len).sum::<usize>() + row.name.as_bytes().len();
            if bytes > ANSWER_MAX_BYTES && !entries.is_empty() {
                return Ok((entries, next));
            }
            next = Some(id);
            let attributes = found.attributes(id.inode);
            entries.push(TrashEntry {
                id,
                directory: row.directory,
                directory_path,
                relative_path,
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
