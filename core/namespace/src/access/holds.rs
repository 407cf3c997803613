//! What a user may hold.

use dfs_common::wire::hold::ListGrant;
use dfs_common::{InodeId, Permissions};

use super::Checker;
use super::view::{StoredView, View};
use crate::obstacle::OpResult;
use crate::store::Rows;

impl<R: Rows + ?Sized> Checker<'_, StoredView<'_, R>> {
    /// Checks that the user may list the directory and change its names. Returns those of the files
    /// that are the user's own, under the same access list.
    pub(crate) fn holdable(&self, directory: InodeId, files: &[InodeId]) -> OpResult<Vec<InodeId>> {
        self.reach(directory)?;
        let needed = Permissions::READ.union(Permissions::WRITE);
        self.need("hold", directory, Some(|it| it.read && it.write && it.execute), needed)?;
        let guard = self.view.inode(directory)?.guard;
        let mut own = Vec::new();
        for &file in files {
            let row = self.view.row(file)?;
            if row.is_some_and(|row| self.owns(&row) && row.guard == guard && row.above() == Some(directory)) {
                own.push(file);
            }
        }
        Ok(own)
    }

    pub(crate) fn list_grant(&self, inode: InodeId) -> OpResult<ListGrant> {
        let row = self.view.inode(inode)?;
        Ok(match row.guard {
            Some(_) if self.actor.is_confined_host() => ListGrant::Grants(Permissions::ALL),
            Some(_) => ListGrant::Grants(self.view.granted(&row, self.user)?.0),
            None => ListGrant::NoList,
        })
    }

    /// Whether the session has held the inode, or could change it by an ordinary request.
    pub(crate) fn may_disturb(&self, inode: InodeId) -> OpResult<bool> {
        let Some(row) = self.view.row(inode)? else {
            return Ok(true);
        };
        if row.hold.is_some_and(|hold| hold.session == self.view.session) {
            return Ok(true);
        }
        self.reach(inode)?;
        Ok(self.owns(&row) || self.rights(inode, &row)?.write)
    }
}
