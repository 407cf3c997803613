//! What each change needs.

use dfs_common::wire::namespace::{
    FileKind, NamespaceChange, NamespaceOp, RenameMode, SetAccess, SetAttributes, SetTime,
};
use dfs_common::{InodeId, Permissions, TrashId, ValidName};

use super::refusal::{Lack, Refusal, Rule};
use super::standing::STICKY;
use super::view::View;
use super::{Checker, SET_ID};
use crate::acl::is_acl;
use crate::obstacle::{OpError, OpResult};
use crate::rows::{InodeRow, TrashRow};

/// Permission bits of the group and of everybody else.
const FOR_OTHERS: u32 = 0o077;

const WRITE: Permissions = Permissions::WRITE;

impl<V: View> Checker<'_, V> {
    pub(crate) fn check_change(&self, op: &NamespaceOp) -> OpResult<()> {
        let verdict = self.reach_all(op).and_then(|()| self.check_reachable(op));
        self.or_granted(verdict, &|| self.grants_change(op))
    }

    /// Checks a change of inodes that the user can reach.
    pub(super) fn check_reachable(&self, op: &NamespaceOp) -> OpResult<()> {
        let is_host = self.actor.is_confined_host();
        match op {
            // Without `exclusive`, it may only open what exists.
            NamespaceOp::Create {
                parent,
                name,
                exclusive: false,
                ..
            } if self.view.find(*parent, name)?.is_some() => {
                self.need("search", *parent, Some(|it| it.execute), Permissions::READ)
            }
            NamespaceOp::Mknod {
                kind: FileKind::BlockDevice | FileKind::CharDevice,
                ..
            } if !is_host => Err(self.not_permitted(Rule::Devices)),
            NamespaceOp::Create { mode, .. }
            | NamespaceOp::CreateUnnamed { mode, .. }
            | NamespaceOp::Mknod { mode, .. }
                if mode.mode & SET_ID != 0 && !is_host =>
            {
                Err(self.not_permitted(Rule::SetId))
            }
            NamespaceOp::Create { parent, .. }
            | NamespaceOp::CreateUnnamed { parent, .. }
            | NamespaceOp::Mkdir { parent, .. }
            | NamespaceOp::Mknod { parent, .. }
            | NamespaceOp::Symlink { parent, .. } => self.may_add(*parent),
            NamespaceOp::Link { inode, parent, .. } => {
                self.may_add(*parent)?;
                // As with the protected_hardlinks of Linux: nobody can keep alive files of others
                // by linking to them.
                let row = self.view.inode(*inode)?;
                let posix = self.posix(*inode, &row)?;
                if !(self.owns(&row) || posix.read && posix.write) {
                    return Err(self.not_permitted(Rule::Link));
                }
                self.may_open_up(*inode, &row)?;
                self.need_granted("link", *inode, &row, Permissions::READ.union(WRITE))
            }
            NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } => {
                self.may_add(*parent)?;
                self.may_remove(*parent, name, Permissions::DELETE).map(drop)
            }
            NamespaceOp::Rename {
                parent,
                name,
                new_parent,
                new_name,
                mode,
            } => {
                self.may_add(*parent)?;
                self.may_add(*new_parent)?;
                let is_exchange = *mode == RenameMode::Exchange;
                let leaves = if parent == new_parent {
                    WRITE
                } else {
                    Permissions::DELETE
                };
                let moved = self.may_remove(*parent, name, leaves)?;
                let replaced = if is_exchange { leaves } else { Permissions::DELETE };
                let replaced = self.may_remove(*new_parent, new_name, replaced)?;
                // Moving a directory changes its `..` entry.
                let mut moved = moved.into_iter().chain(replaced.filter(|_| is_exchange));
                moved.try_for_each(|(inode, row)| {
                    if parent == new_parent || !row.is_directory() {
                        return Ok(());
                    }
                    self.need("move", inode, Some(|it| it.write), WRITE)
                })
            }
            _ => self.check_inode(op),
        }
    }

    /// Checks that the user can reach every inode that the change names.
    fn reach_all(&self, op: &NamespaceOp) -> OpResult<()> {
        let locked = match *op {
            NamespaceOp::Lock { inode, .. } => Some(inode),
            NamespaceOp::CreateUnnamed { parent, .. } => Some(parent),
            _ => None,
        };
        op.parents()
            .chain(op.subject())
            .chain(locked)
            .try_for_each(|inode| self.reach(inode))
    }

    /// Checks the permissions for changes of one inode that change no names.
    fn check_inode(&self, op: &NamespaceOp) -> OpResult<()> {
        match op {
            NamespaceOp::SetAttributes { inode, set, commit } => {
                if commit.is_some() {
                    self.need_write(*inode)?;
                }
                self.may_set(*inode, set)
            }
            NamespaceOp::BeginCut { inode, .. }
            | NamespaceOp::SetLength { inode, .. }
            | NamespaceOp::Share { inode, .. }
            | NamespaceOp::Place { inode, .. }
            | NamespaceOp::CommitWrite { inode, .. } => self.need_write(*inode),
            NamespaceOp::SetXattr { inode, name, .. } | NamespaceOp::RemoveXattr { inode, name } => {
                if is_acl(name) {
                    return self.need_owner("change the list of", *inode, Permissions::SHARE);
                }
                if !name.starts_with(b"user.") {
                    let value = if let NamespaceOp::SetXattr { value, .. } = op {
                        &value[..]
                    } else {
                        &[]
                    };
                    return self.may_set_trusted(*inode, name, value);
                }
                self.need("set attributes of", *inode, Some(|it| it.write), WRITE)
            }
            NamespaceOp::SetPolicy { inode, .. } | NamespaceOp::SetClass { inode, .. } => {
                self.need_owner("set the policy of", *inode, WRITE)
            }
            NamespaceOp::SetAccess { inode, access } => {
                if let SetAccess::Inherit(from) | SetAccess::Adopt { from, .. } = access {
                    if self.actor.is_confined_host() {
                        self.reach(*from)?;
                    }
                    self.need("search", *from, Some(|it| it.execute), Permissions::READ)?;
                }
                let row = self.view.inode(*inode)?;
                if row.guard.is_some() {
                    return self.need_granted("change the access list of", *inode, &row, Permissions::SHARE);
                }
                let shares = self.scope.map_or(Permissions::NONE, |_| Permissions::SHARE);
                self.need_owner("set an access list of", *inode, shares)
            }
            NamespaceOp::Lock { inode, .. } => self.need_lock(*inode),
            // These only end what the session has. The steps of a transaction are checked one by
            // one.
            NamespaceOp::Unlock { .. }
            | NamespaceOp::ReturnLocks { .. }
            | NamespaceOp::ReturnHolds { .. }
            | NamespaceOp::Atomic(_) => Ok(()),
            NamespaceOp::Restore { id, parent, .. } => self.may_restore(*id, *parent),

            _ => Err(self.not_permitted(Rule::ForHosts)),
        }
    }

    /// New content for a file needs what a write to it needs. The directory must let the user add
    /// names, since the file is replaced.
    pub(crate) fn may_put(&self, (parent, name): (InodeId, &ValidName), old: Option<InodeId>) -> OpResult<()> {
        let verdict = self.may_add_in_step(parent).and_then(|()| match old {
            Some(old) if !self.rights(old, &self.view.inode(old)?)?.write => {
                Err(self.denied("write to", old, Lack::Writing))
            }
            _ => Ok(()),
        });
        self.or_granted(verdict, &|| self.grants_put(parent, name))
    }

    fn may_add_in_step(&self, directory: InodeId) -> OpResult<()> {
        self.reach_again(directory)?;
        self.may_add(directory)
    }

    /// Whoever may write may also clear away the parts of their own uploads.
    pub(crate) fn may_discard(&self, parent: InodeId, name: &ValidName) -> OpResult<()> {
        let verdict = self
            .may_add_in_step(parent)
            .and_then(|()| match self.may_remove(parent, name, WRITE)? {
                Some((_, row)) if !self.owns(&row) => self.may_remove(parent, name, Permissions::DELETE).map(drop),
                _ => Ok(()),
            });
        self.or_granted(verdict, &|| self.grants_removal(parent, name))
    }

    /// The file loses its name and its permissions.
    pub(crate) fn may_give_content(&self, (parent, name): (InodeId, &ValidName), inode: InodeId) -> OpResult<()> {
        let verdict = self
            .may_add_in_step(parent)
            .and_then(|()| self.need_owner("move", inode, Permissions::READ.union(WRITE)));
        self.or_granted(verdict, &|| {
            Ok(self.grants_move(parent, name)? && self.owns(&self.view.inode(inode)?))
        })
    }

    pub(crate) fn may_list_trash(&self, top: InodeId) -> OpResult<()> {
        self.reach(top)?;
        self.need("list the trash of", top, None, Permissions::READ)
    }

    /// Whether the user may see and restore this entry of the trash. Whoever has removed it could
    /// have moved it anywhere instead.
    pub(crate) fn has_in_trash(&self, entry: &TrashRow, row: &InodeRow) -> OpResult<bool> {
        Ok((self.owns(row) || self.actor.is(entry.removed_by_uid)) && self.is_in_scope(entry.directory)?)
    }

    fn may_restore(&self, id: TrashId, parent: InodeId) -> OpResult<()> {
        self.may_add(parent)?;
        let entry = self.view.trash(id)?;
        match entry.zip(self.view.row(id.inode)?) {
            Some((entry, row)) if !self.has_in_trash(&entry, &row)? => Err(self.not_permitted(Rule::Restore)),
            // As for a move: nobody can put a directory of others in a place of their choice.
            Some((entry, row)) if row.is_directory() && !self.owns(&row) && entry.directory != parent => {
                self.need("restore", id.inode, Some(|it| it.write && it.execute), WRITE)
            }
            _ => Ok(()),
        }
    }

    /// Completes the answer to a user's change.
    pub(crate) fn show_change(&self, change: &mut NamespaceChange) -> OpResult<()> {
        match change {
            NamespaceChange::Entry { attributes, .. } | NamespaceChange::CutBegun { attributes, .. } => {
                self.show(attributes)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn not_permitted(&self, rule: Rule<'_>) -> OpError {
        Refusal::NotPermitted {
            user: &self.user.name,
            rule,
        }
        .into()
    }

    /// Whether names in the directory may change.
    fn may_add(&self, directory: InodeId) -> OpResult<()> {
        self.need("change names in", directory, Some(|it| it.write && it.execute), WRITE)
    }

    /// Checks whether this name may be removed, and returns its inode. `needs` is what the access
    /// lists of the inode and of the directory must grant.
    fn may_remove(
        &self,
        parent: InodeId,
        name: &ValidName,
        needs: Permissions,
    ) -> OpResult<Option<(InodeId, InodeRow)>> {
        let Some(inode) = self.view.find(parent, name)? else {
            return Ok(None);
        };
        let row = self.view.inode(inode)?;
        self.view.check(parent, &|directory| {
            self.need_granted("remove or move names in", parent, directory, needs)?;
            if directory.mode & STICKY != 0 && !self.owns(directory) && !self.owns(&row) {
                return Err(self.not_permitted(Rule::Sticky));
            }
            Ok(())
        })?;
        self.need_granted("remove or move", inode, &row, needs)?;
        Ok(Some((inode, row)))
    }

    pub(super) fn need_owner(&self, what: &str, inode: InodeId, list: Permissions) -> OpResult<()> {
        let row = self.view.inode(inode)?;
        if !self.owns(&row) {
            return Err(self.not_permitted(Rule::ForOwner { what, inode }));
        }
        self.need_granted(what, inode, &row, list)
    }

    fn may_set(&self, inode: InodeId, set: &SetAttributes) -> OpResult<()> {
        if *set == SetAttributes::default() {
            return Ok(());
        }
        let row = self.view.inode(inode)?;
        self.need_granted("change", inode, &row, WRITE)?;
        let is_now = |time: Option<SetTime>| time.is_none_or(|time| time == SetTime::Now);
        let touches = set.mode.is_none() && set.uid.is_none() && set.gid.is_none();
        if touches && is_now(set.atime) && is_now(set.mtime) && self.data(inode, &row)?.1 {
            return Ok(());
        }
        if !self.owns(&row) {
            return Err(self.not_permitted(Rule::ForOwner { what: "change", inode }));
        }
        if set
            .uid
            .is_some_and(|uid| uid != row.uid && !self.actor.is_root_for(uid))
        {
            return Err(self.not_permitted(Rule::Owner));
        }
        if set.gid.is_some_and(|gid| gid != row.gid && !self.actor.is_in(gid)) {
            return Err(self.not_permitted(Rule::ForeignGroup));
        }
        let opens = set.mode.is_some_and(|mode| mode & !row.mode & FOR_OTHERS != 0) || set.gid.is_some();
        if opens {
            self.may_open_up(inode, &row)?;
        }
        self.may_set_mode(&row, set.mode)
    }

    /// The holder of a token without the permission share must not make anything accessible for
    /// longer than the token is valid. Under an access list that cannot happen, since mode bits
    /// alone grant nothing.
    pub(super) fn may_open_up(&self, inode: InodeId, row: &InodeRow) -> OpResult<()> {
        if self.scope.is_none() || row.guard.is_some() {
            return Ok(());
        }
        self.need_granted("open to others", inode, row, Permissions::SHARE)
    }

    fn may_set_mode(&self, row: &InodeRow, mode: Option<u32>) -> OpResult<()> {
        match mode.filter(|_| !self.actor.is_confined_host()) {
            Some(mode) if !row.is_directory() && mode & SET_ID & !row.mode != 0 => Err(self.not_permitted(Rule::SetId)),
            _ => Ok(()),
        }
    }
}
