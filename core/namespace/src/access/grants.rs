//! What grants allow. They are asked only after modes and lists have refused.
//!
//! Invariant: the two are never mixed. Whoever passes a closed directory by a grant gets nothing
//! from the modes behind it.

use dfs_common::grants::{Actions, GRANTS_ATTRIBUTE, Grants, LIFECYCLE_ATTRIBUTE, Mark};
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, RenameMode, SetAttributes};
use dfs_common::{ErrorCode, InodeId, Permissions, Rights, ValidName};

use super::refusal::Rule;
use super::standing::{self, Level, Standing, Trail};
use super::view::View;
use super::{Checker, DEPTH_MAX, SET_ID};
use crate::acl::is_acl;
use crate::obstacle::{OpError, OpResult};
use crate::removed::Passage;
use crate::route::Route;
use crate::rows::InodeRow;

/// Inodes with grants on one path. Further ones count as private, which bounds the work of a check.
const NESTED_MAX: usize = 4;

impl<V: View> Checker<'_, V> {
    /// The kernel of a mapped host would refuse what they allow.
    fn has_grants(&self) -> OpResult<bool> {
        Ok(self.obeys_grants && !self.actor.is_many() && self.view.has_protocol_37()?)
    }

    /// Lets a grant overrule a denial.
    pub(super) fn or_granted(&self, verdict: OpResult<()>, allows: &dyn Fn() -> OpResult<bool>) -> OpResult<()> {
        let is_denied = matches!(&verdict, Err(OpError::Answer(it)) if matches!(it.code, ErrorCode::AccessDenied | ErrorCode::NotPermitted));
        if !is_denied || !self.has_grants()? {
            return verdict;
        }
        let before = self.route.replace(Route::Grant);
        match allows() {
            Ok(false) | Err(OpError::Answer(_)) => {
                self.route.set(before);
                verdict
            }
            other => other.map(drop),
        }
    }

    /// For a step of a transaction, whose path a grant may have opened.
    pub(super) fn reach_again(&self, directory: InodeId) -> OpResult<()> {
        if self.has_grants()? || self.actor.is_confined_host() {
            self.reach(directory)
        } else {
            Ok(())
        }
    }

    fn descend(&self, (parent, above): (InodeId, &Standing), inode: InodeId, passage: &Passage) -> OpResult<Standing> {
        let row = &passage.row;
        let level = Level {
            row,
            posix: self.posix_with(row, passage.posix_list.as_ref())?,
            list: self.view.granted(row, self.user)?,
        };
        let mut here = Standing {
            is_reached: above.is_passed,
            is_passed: above.is_passed && level.is_open(),
            is_shown: above.is_covered(),
            trails: Vec::new(),
            marks: above.marks.clone(),
            ..*above
        };
        for trail in &above.trails {
            self.climb();
            match trail.next() {
                Some(name) if self.view.entry(parent, name)? != Some(inode) => {}
                _ => here.trails.extend(trail.enter(&level)),
            }
        }
        // Only their modes protect unfinished uploads.
        if row.is_directory()
            && here.trails.iter().any(|it| it.passes_modes)
            && let Some(uploads) = standing::uploads_of(row.uid)
            && self.view.entry(parent, &uploads)? == Some(inode)
        {
            here.trails.retain(|it| !it.passes_modes);
        }
        if let Some(stored) = self.xattr(inode, row, GRANTS_ATTRIBUTE)? {
            here.nested += 1;
            let grants = if here.nested > NESTED_MAX {
                Grants::private()
            } else {
                Grants::stored(&stored.value)
            };
            grants.entries.iter().for_each(|_| self.climb());
            here.marks.extend(&grants.marks);
            // Only a directory's grants pass its own mode, so `chmod` closes a public file.
            let counts = if row.is_directory() {
                here.is_reached || here.may_search()
            } else {
                here.may_search() && level.posix.read
            };
            if grants.marks.contains(&Mark::Private) && !self.owns(row) {
                here.trails.clear();
            }
            if counts {
                here.add(
                    &grants,
                    &level,
                    self.user,
                    self.scope.map_or(Permissions::ALL, |it| it.permissions),
                );
            }
        }
        if here.may_stage && row.nlink == 0 && row.data().is_some() && self.owns(row) {
            here.trails.push(standing::whole(row, Actions::PUT));
        }
        Ok(here)
    }

    /// A file that has had several names has no path, so no grant reaches it.
    fn standing(&self, inode: InodeId) -> OpResult<Standing> {
        let mut known = self.last_directory.borrow_mut();
        let (mut path, mut at) = (Vec::new(), Some(inode));
        let mut above = loop {
            if let Some(known) = known.as_ref().filter(|known| Some(known.0) == at) {
                break known.clone();
            }
            let passage = at
                .filter(|_| path.len() <= DEPTH_MAX)
                .map(|at| self.passage(at))
                .transpose()?;
            let Some((next, passage)) = at.zip(passage.flatten()) else {
                return Ok(Standing::default());
            };
            self.climb();
            at = passage.row.above();
            path.push((next, passage));
            if next == InodeId::ROOT {
                break (
                    next,
                    Standing {
                        is_passed: true,
                        ..Standing::default()
                    },
                );
            }
        };
        while let Some((next, passage)) = path.pop() {
            above = (next, self.descend((above.0, &above.1), next, &passage)?);
            if path.len() == 1 {
                *known = Some(above.clone());
            }
        }
        let matters = self.route.get() != Route::Ordinary || !above.1.trails.is_empty();
        Ok(if matters && self.is_in_scope(inode)? {
            above.1
        } else {
            Standing::default()
        })
    }

    /// As always, bits do not limit the owner, who may have created the file without them.
    fn may_replace(&self, standing: &Standing, row: &InodeRow) -> bool {
        standing.may_write(row)
            || !row.is_directory() && self.owns(row) && standing.giving(Actions::PUT).next().is_some()
    }

    /// What grants let `open(2)` do.
    pub(super) fn granted_rights(&self, inode: InodeId, row: &InodeRow) -> OpResult<Rights> {
        let standing = if self.has_grants()? {
            self.standing(inode)?
        } else {
            Standing::default()
        };
        let read = standing.may_read(row);
        // Storage nodes let a writer read, so `put` alone can replace a file, but not open it.
        let write = self.may_replace(&standing, row) && (read || row.is_directory() || self.owns(row));
        let rights = Rights {
            read,
            write,
            execute: row.is_directory() && !standing.trails.is_empty(),
            uid: self.user.uid,
            gid: self.user.gid,
        };
        self.both(inode, row, rights, Permissions::ALL)
    }

    pub(super) fn grants_read(&self, read: &NamespaceRead) -> OpResult<bool> {
        let inode = read.subject();
        let here = self.standing(inode)?;
        // A user who is refused anyway must not make a mount give up its holds.
        if !self.view.row(inode)?.is_some_and(|row| here.may_see(&row)) || !self.user.is_anonymous() && here.nested == 0
        {
            return Ok(false);
        }
        let row = self.view.inode(inode)?;
        Ok(match read {
            NamespaceRead::Lookup { name, .. } => {
                here.toward(Actions::NONE).any(|it| it.concerns(name))
                    || here.may_search() && self.shows(inode, name)?
            }
            NamespaceRead::Parent { .. } => !here.trails.is_empty(),
            NamespaceRead::GetAttributes { .. } | NamespaceRead::ListXattr { .. } | NamespaceRead::StatFs { .. } => {
                true
            }
            NamespaceRead::GetXattr { name, .. } if is_acl(name) || name.starts_with(b"security.") => true,
            NamespaceRead::GetXattr { name, .. } => name.starts_with(b"user.") && here.may_read(&row),
            NamespaceRead::Access { .. } => false,
            _ => here.may_read(&row),
        })
    }

    fn shows(&self, parent: InodeId, name: &ValidName) -> OpResult<bool> {
        let Some(inode) = self.view.find(parent, name)? else {
            return Ok(false);
        };
        Ok(self.standing(inode)?.may_see(&self.view.inode(inode)?))
    }

    /// `admits` says whether a grant is for what the name gets.
    fn grants_name(&self, parent: InodeId, name: &ValidName, admits: fn(&Trail) -> bool) -> OpResult<bool> {
        let here = self.standing(parent)?;
        let Some(trail) = here
            .toward(Actions::PUT)
            .find(|it| it.may_write && it.concerns(name) && admits(it))
        else {
            return Ok(false);
        };
        if !self.posix(parent, &self.view.inode(parent)?)?.write {
            self.route.set(Route::ForOwner {
                passes_modes: trail.passes_modes,
            });
        }
        Ok(true)
    }

    fn grants_writing(&self, inode: InodeId) -> OpResult<bool> {
        let Some(row) = self.view.row(inode)? else {
            return Ok(false);
        };
        let rights = Rights {
            write: !row.is_directory() && self.may_replace(&self.standing(inode)?, &row),
            ..Rights::default()
        };
        Ok(self.both(inode, &row, rights, Permissions::ALL)?.write)
    }

    pub(super) fn grants_put(&self, parent: InodeId, name: &ValidName) -> OpResult<bool> {
        Ok(self.grants_name(parent, name, Trail::admits_file)?
            && self
                .view
                .find(parent, name)?
                .map_or(Ok(true), |old| self.grants_writing(old))?)
    }

    pub(super) fn grants_removal(&self, parent: InodeId, name: &ValidName) -> OpResult<bool> {
        if !self
            .standing(parent)?
            .toward(Actions::DELETE)
            .any(|it| it.may_write && it.concerns(name))
        {
            return Ok(false);
        }
        let Some(inode) = self.view.find(parent, name)? else {
            return Ok(true);
        };
        Ok(self.standing(inode)?.giving(Actions::DELETE).any(|it| !it.begins_here))
    }

    /// Whether the file may get another name instead. That could make it readable.
    pub(super) fn grants_move(&self, parent: InodeId, name: &ValidName) -> OpResult<bool> {
        if !self.grants_removal(parent, name)? {
            return Ok(false);
        }
        let Some(inode) = self.view.find(parent, name)? else {
            return Ok(true);
        };
        let row = self.view.inode(inode)?;
        Ok(!row.is_directory() && self.standing(inode)?.may_read(&row))
    }

    /// The attributes of the inode that has the grant are the settings of a bucket.
    fn grants_attributes(&self, inode: InodeId) -> OpResult<bool> {
        Ok(self
            .standing(inode)?
            .giving(Actions::PUT)
            .any(|it| it.may_write && !it.begins_here))
    }

    fn grants_setting(&self, inode: InodeId, set: &SetAttributes) -> OpResult<bool> {
        if set.uid.is_some() || set.gid.is_some() || !(self.grants_writing(inode)? || self.grants_attributes(inode)?) {
            return Ok(false);
        }
        let row = self.view.inode(inode)?;
        if set.mode.is_some_and(|mode| mode & !row.mode & 0o077 != 0) {
            self.may_open_up(inode, &row)?;
        }
        Ok(set.mode.is_none_or(|mode| self.owns(&row) && mode & SET_ID == 0))
    }

    pub(super) fn grants_change(&self, op: &NamespaceOp) -> OpResult<bool> {
        Ok(match op {
            NamespaceOp::Create { parent, name, mode, .. } => {
                let is_granted = mode.mode & SET_ID == 0 && self.grants_put(*parent, name)?;
                // Its creator has yet to write it, and keeps it if only its owner could.
                let here = self.standing(*parent)?;
                if mode.masked() & 0o200 == 0
                    || !here
                        .toward(Actions::GET)
                        .any(|it| it.concerns(name) && it.admits_file())
                {
                    self.route.set(Route::Grant);
                }
                is_granted
            }
            NamespaceOp::CreateUnnamed { parent, mode, .. } => {
                mode.mode & SET_ID == 0 && self.standing(*parent)?.toward(Actions::PUT).any(|it| it.may_write)
            }
            NamespaceOp::Mkdir { parent, name, .. } => self.grants_name(*parent, name, Trail::admits_directory)?,
            NamespaceOp::Symlink { parent, name, .. } => self.grants_name(*parent, name, Trail::admits_file)?,
            NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } => {
                self.grants_removal(*parent, name)?
            }
            NamespaceOp::Rename {
                parent,
                name,
                new_parent,
                new_name,
                mode,
            } => {
                *mode != RenameMode::Exchange
                    && self.grants_move(*parent, name)?
                    && self.grants_put(*new_parent, new_name)?
            }
            NamespaceOp::SetAttributes { inode, set, commit } => {
                self.grants_setting(*inode, set)? && (commit.is_none() || self.grants_writing(*inode)?)
            }
            NamespaceOp::BeginCut { inode, .. }
            | NamespaceOp::SetLength { inode, .. }
            | NamespaceOp::Share { inode, .. }
            | NamespaceOp::Place { inode, .. }
            | NamespaceOp::CommitWrite { inode, .. } => self.grants_writing(*inode)?,
            NamespaceOp::SetXattr { inode, name, value, .. } if name == GRANTS_ATTRIBUTE => {
                Grants::private().value().as_ref() == Some(value)
                    && self.grants_writing(*inode)?
                    && self.owns(&self.view.inode(*inode)?)
            }
            NamespaceOp::SetXattr { inode, name, .. } | NamespaceOp::RemoveXattr { inode, name } => {
                name.starts_with(b"user.") && self.grants_attributes(*inode)?
            }
            NamespaceOp::Lock { inode, .. } => {
                self.grants_read(&NamespaceRead::Locks { inode: *inode })? || self.grants_writing(*inode)?
            }
            _ => false,
        })
    }

    /// Checks a change of an attribute outside `user.*`. An empty value stands for its removal.
    pub(super) fn may_set_trusted(&self, inode: InodeId, name: &[u8], value: &[u8]) -> OpResult<()> {
        let is_of_buckets = [GRANTS_ATTRIBUTE, LIFECYCLE_ATTRIBUTE].contains(&name);
        if !is_of_buckets && self.actor.is_confined_host() {
            return Ok(());
        }
        if !is_of_buckets || !self.has_grants()? {
            return Err(self.not_permitted(Rule::Attributes));
        }
        if name == LIFECYCLE_ATTRIBUTE {
            // The rules run with all rights of the user whom they name, for ever.
            let is_lent = self.actor.asker != self.user.name;
            if is_lent || !value.is_empty() && !value.starts_with(format!("{}\n", self.user.name).as_bytes()) {
                return Err(self.not_permitted(Rule::ForHosts));
            }
            let needed = Permissions::WRITE.union(Permissions::DELETE);
            return self.need("set lifecycle rules of", inode, Some(|it| it.write), needed);
        }
        let (what, row) = ("change the grants of", self.view.inode(inode)?);
        let before = self
            .xattr(inode, &row, name)?
            .map_or_default(|it| Grants::stored(&it.value));
        let after = Grants::parse(value).map_err(OpError::Answer)?;
        if ![0, before.revision.wrapping_add(1)].contains(&after.revision) {
            return Err(ErrorCode::ConditionFailed.into());
        }
        let only_blocks = |it: &Grants| !it.opens() && !it.marks.contains(&Mark::Private);
        // No user owns a bucket of root. A sticky directory has the buckets of others.
        let is_settable = self.owns(&row) || row.uid == 0 && row.mode & standing::STICKY == 0;
        if is_settable && only_blocks(&before) && only_blocks(&after) {
            self.need(what, inode, Some(|it| it.write), Permissions::WRITE)
        } else if after.widens(&before) {
            self.need_owner(what, inode, Permissions::SHARE)?;
            // Nobody can give more than they have.
            let granted = self.granted(&row)?.0;
            let has_all = after
                .entries
                .difference(&before.entries)
                .all(|it| it.actions.within(granted) == it.actions);
            self.need_granted(
                what,
                inode,
                &row,
                if has_all { Permissions::READ } else { Permissions::ALL },
            )
        } else if row.guard.is_some() && !self.owns(&row) {
            self.need_granted(what, inode, &row, Permissions::SHARE)
        } else {
            self.need_owner(what, inode, Permissions::WRITE)
        }
    }
}
