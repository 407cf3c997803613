//! What the rules of access read. The group reads its rows, and a mount the inodes that it holds.

use dfs_common::access::Reason;
use dfs_common::{AccessList, InodeId, Permissions, SessionId, TrashId, User, ValidName};

use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::removed::{self, Passage};
use crate::rows::{InodeRow, TrashRow, XattrRow};
use crate::store::{self, Rows, StoreError, keys};
use crate::transaction::{inspect_directory, inspect_inode, need_inode, probe};

pub(crate) trait View {
    /// The inode as the session may see it. If another session holds it, that is an obstacle: that
    /// session may have changed the permissions without reporting it yet.
    fn inode(&self, inode: InodeId) -> OpResult<InodeRow>;

    /// Runs a check of [`Self::inode`], without a copy.
    fn check(&self, inode: InodeId, check: &dyn Fn(&InodeRow) -> OpResult<()>) -> OpResult<()> {
        check(&self.inode(inode)?)
    }

    /// The inode as it is recorded, whoever holds it.
    fn row(&self, inode: InodeId) -> OpResult<Option<InodeRow>>;

    /// Like [`Self::row`], without a copy.
    fn inspect<T>(&self, inode: InodeId, look: impl FnOnce(&InodeRow) -> T) -> OpResult<Option<T>> {
        Ok(self.row(inode)?.as_ref().map(look))
    }

    fn has_protocol_37(&self) -> OpResult<bool> {
        Ok(false)
    }

    /// A removed directory above a file that may still be open.
    fn removed(&self, _directory: InodeId) -> OpResult<Option<Passage>> {
        Ok(None)
    }

    fn find(&self, parent: InodeId, name: &ValidName) -> OpResult<Option<InodeId>>;

    /// The same as it is recorded, whoever holds the directory.
    fn entry(&self, parent: InodeId, name: &ValidName) -> OpResult<Option<InodeId>> {
        self.find(parent, name)
    }

    fn xattr(&self, inode: InodeId, name: &[u8]) -> OpResult<Option<XattrRow>>;

    /// What the access list that governs the inode grants.
    fn granted(&self, row: &InodeRow, user: &User) -> OpResult<(Permissions, Reason)>;

    fn trash(&self, id: TrashId) -> OpResult<Option<TrashRow>>;
}

/// Rows of one version, for one session.
pub(crate) struct StoredView<'a, R: Rows + ?Sized> {
    pub(super) rows: &'a R,
    pub(super) hasher: &'a dyn NameHash,
    pub(super) session: SessionId,
}

impl<R: Rows + ?Sized> View for StoredView<'_, R> {
    fn inode(&self, inode: InodeId) -> OpResult<InodeRow> {
        need_inode(self.rows, self.session, inode)
    }

    fn check(&self, inode: InodeId, check: &dyn Fn(&InodeRow) -> OpResult<()>) -> OpResult<()> {
        inspect_inode(self.rows, self.session, inode, check)?.ok_or(Refusal::Gone(inode))?
    }

    fn row(&self, inode: InodeId) -> OpResult<Option<InodeRow>> {
        Ok(InodeRow::get(self.rows, inode)?)
    }

    fn inspect<T>(&self, inode: InodeId, look: impl FnOnce(&InodeRow) -> T) -> OpResult<Option<T>> {
        Ok(InodeRow::inspect(self.rows, inode, look)?)
    }

    fn has_protocol_37(&self) -> OpResult<bool> {
        Ok(crate::release::has_protocol_37(self.rows)?)
    }

    fn removed(&self, directory: InodeId) -> OpResult<Option<Passage>> {
        Ok(removed::get(self.rows, directory)?)
    }

    fn find(&self, parent: InodeId, name: &ValidName) -> OpResult<Option<InodeId>> {
        inspect_directory(self.rows, self.session, parent, |_| ())?;
        self.entry(parent, name)
    }

    fn entry(&self, parent: InodeId, name: &ValidName) -> OpResult<Option<InodeId>> {
        let (found, _) = probe(self.rows, self.hasher, parent, name)?;
        Ok(found.map(|found| found.entry.inode))
    }

    fn xattr(&self, inode: InodeId, name: &[u8]) -> OpResult<Option<XattrRow>> {
        Ok(store::get(
            self.rows,
            &keys::xattr(inode, &self.hasher.hash(inode, name)),
        )?)
    }

    fn granted(&self, row: &InodeRow, user: &User) -> OpResult<(Permissions, Reason)> {
        let Some(guard) = row.guard else {
            return Ok((Permissions::ALL, Reason::NoList));
        };
        let key = keys::access(guard);
        let list = self.rows.value(&key)?.ok_or_else(|| list_is_gone(guard))?;
        Ok(store::decode_often::<AccessList>(&key, &list)?.decide(user))
    }

    fn trash(&self, id: TrashId) -> OpResult<Option<TrashRow>> {
        Ok(store::get(self.rows, &keys::trash(id))?)
    }
}

/// The access list that governs an inode, and the inode that it belongs to.
pub(crate) fn governing<R: Rows + ?Sized>(
    rows: &R,
    row: &InodeRow,
) -> Result<Option<(InodeId, AccessList)>, StoreError> {
    let Some(guard) = row.guard else { return Ok(None) };
    let list: Option<AccessList> = store::get_often(rows, &keys::access(guard))?;
    list.map(|list| Some((guard, list))).ok_or_else(|| list_is_gone(guard))
}

fn list_is_gone(guard: InodeId) -> StoreError {
    StoreError::Broken(format!("the access list of inode {guard} is gone"))
}
