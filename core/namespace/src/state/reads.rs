//! Answers questions about the namespace.

use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{ErrorCode, InodeId, SequenceNumber, SessionId, ValidName};

use super::machine::State;
use super::rows::Orphan;
use super::users::Sender;
use super::{users, volumes};
use crate::access::Checker;
use crate::obstacle::{Obstacle, answer_or_obstacle};
use crate::read;
use crate::rows::{Body, InodeRow, LocksRow, OrphanRow};
use crate::store::{self, Rows, Store, StoreError, keys};
use crate::transaction::{is_valid, probe};

impl<S: Store> State<S> {
    /// Answers several reads of one session from one version of the state. `usage` is what the
    /// storage nodes report, for `statfs`.
    ///
    /// # Errors
    /// Only an obstacle that must be removed before one of them can be answered.
    pub fn read(
        &self,
        asker: SessionId,
        reads: &[NamespaceRead],
        usage: StatFs,
    ) -> Result<Vec<dfs_common::Result<NamespaceAnswer>>, Obstacle> {
        self.read_for(asker.into(), reads, usage)
    }

    /// The same, perhaps for the caller of a gateway.
    pub fn read_for(
        &self,
        sender: Sender,
        reads: &[NamespaceRead],
        usage: StatFs,
    ) -> Result<Vec<dfs_common::Result<NamespaceAnswer>>, Obstacle> {
        if reads.iter().any(|read| read.subject().snapshot().is_some()) {
            return reads.iter().map(|read| self.read_one(sender, read, usage)).collect();
        }
        let (cache, asker) = (self.cache.read(), sender.session);
        let user = match answer_or_obstacle(users::user_of(&self.store, &cache.counters, sender))? {
            Ok(user) => user,
            Err(error) => return Ok(reads.iter().map(|_| Err(error.clone())).collect()),
        };
        let (rows, hasher) = (&self.store, self.hasher.as_ref());
        // A user's checks read the same rows many times.
        let cached = store::Overlay::new(rows);
        reads
            .iter()
            .map(|read| {
                answer_or_obstacle(match (&user, read) {
                    (user, NamespaceRead::StatFs { inode }) => {
                        let usage = StatFs {
                            inodes: cache.counters.inodes,
                            ..usage
                        };
                        volumes::stat_fs(rows, hasher, (asker, user.as_ref()), *inode, usage)
                    }
                    (user, NamespaceRead::Access { inode, user: about }) => {
                        users::access(rows, hasher, (asker, user.as_ref()), (*inode, about.as_ref()))
                    }
                    (Some((_, actor)), read) => Checker::new(&cached, hasher, asker, actor).read(read),
                    (None, read) => read::read(rows, hasher, asker, read),
                })
            })
            .collect()
    }

    fn read_one(
        &self,
        sender: Sender,
        read: &NamespaceRead,
        usage: StatFs,
    ) -> Result<dfs_common::Result<NamespaceAnswer>, Obstacle> {
        let inode = read.subject();
        if inode.snapshot().is_none() || matches!(read, NamespaceRead::StatFs { .. }) {
            let inode = self.root_for(inode);
            return Ok(self
                .read_for(sender, &[read.about(inode)], usage)?
                .pop()
                .unwrap_or_else(|| Err(ErrorCode::Internal.into())));
        }
        let user = {
            let cache = self.cache.read();
            users::user_of(&self.store, &cache.counters, sender)
        };
        answer_or_obstacle(user.and_then(|user| self.read_snapshot((sender.session, user.as_ref()), read)))
    }

    /// The inode at a path from `top`, and the session that holds it.
    pub fn locate(&self, top: InodeId, path: &[ValidName]) -> Result<Option<(InodeId, Option<SessionId>)>, StoreError> {
        let _cache = self.cache.read();
        let mut inode = top;
        for name in path {
            let (found, _) = probe(&self.store, self.hasher.as_ref(), inode, name)?;
            let Some(found) = found else {
                return Ok(None);
            };
            inode = found.entry.inode;
        }
        let row = InodeRow::get(&self.store, inode)?;
        let hold = row.and_then(|row| row.hold);
        let holder = match hold {
            Some(hold) if is_valid(&self.store, hold)? => Some(hold.session),
            _ => None,
        };
        Ok(Some((inode, holder)))
    }

    /// The directory that has the inode's name. `None` for a file that has had several names.
    pub fn above(&self, inode: InodeId) -> Result<Option<InodeId>, StoreError> {
        let _cache = self.cache.read();
        let row = InodeRow::get(&self.store, inode)?;
        Ok(row.and_then(|row| row.above()))
    }

    /// See [`crate::names`].
    pub fn names(
        &self,
        directory: InodeId,
        from: Option<&ValidName>,
        limit: usize,
    ) -> Result<Vec<(ValidName, InodeId)>, StoreError> {
        let _cache = self.cache.read();
        read::names(&self.store, self.hasher.as_ref(), directory, from, limit)
    }

    /// See [`crate::find`].
    pub fn find(&self, directory: InodeId, names: &[ValidName]) -> Result<Vec<(ValidName, InodeId)>, StoreError> {
        let _cache = self.cache.read();
        read::find(&self.store, self.hasher.as_ref(), directory, names)
    }

    /// Whether the answer to this change is remembered.
    pub fn is_answered(&self, session: SessionId, sequence: SequenceNumber) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(self.store.get(&keys::answer(session, sequence))?.is_some())
    }

    /// Whether the session decides about the locks of this inode.
    pub fn decides_about_locks(&self, session: SessionId, inode: InodeId) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        let row: Option<LocksRow> = store::get(&self.store, &keys::locks(inode))?;
        Ok(row == Some(LocksRow::Delegated(session)))
    }

    /// Unlinked files after `after`, in order of inodes, at most `limit`.
    pub fn orphans(&self, after: Option<InodeId>, limit: usize) -> Result<Vec<Orphan>, StoreError> {
        let _cache = self.cache.read();
        self.orphan_rows(after, limit)?
            .into_iter()
            .map(|(key, value)| {
                let row: OrphanRow = store::decode(&key, &value)?;
                let broken = || StoreError::Broken("an orphan's row has no file".into());
                let inode = InodeId(keys::first_id(&key).ok_or_else(broken)?);
                let file = InodeRow::get(&self.store, inode)?.ok_or_else(broken)?;
                let Body::Regular {
                    layout, length_bytes, ..
                } = file.body
                else {
                    return Err(broken());
                };
                Ok(Orphan {
                    inode,
                    unlinked_at: row.unlinked_at,
                    layout,
                    length_bytes,
                })
            })
            .collect()
    }

    /// The numbers of [`Self::orphans`], which cost no read of their inodes.
    pub fn orphan_numbers(&self, after: Option<InodeId>, limit: usize) -> Result<Vec<InodeId>, StoreError> {
        let _cache = self.cache.read();
        let rows = self.orphan_rows(after, limit)?;
        Ok(rows
            .iter()
            .filter_map(|(key, _)| keys::first_id(key))
            .map(InodeId)
            .collect())
    }

    fn orphan_rows(&self, after: Option<InodeId>, limit: usize) -> Result<Vec<store::Row>, StoreError> {
        let from = keys::orphan(after.map_or(InodeId(0), InodeId::next));
        self.store.scan(&from, &keys::orphan(InodeId(u64::MAX)), limit)
    }
}
