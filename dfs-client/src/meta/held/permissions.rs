//! Decides which changes may be made here, as far as permissions and volumes go. The others are
//! sent, so the group refuses them itself, and records that in the audit trail.
//!
//! Invariant: a user may list, search and change every directory in the table. So reads of the
//! table need no check.

use dfs_common::actor::Actor;
use dfs_common::inode_rules::restricts_with;
use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceOp, SetAttributes};
use dfs_common::{ErrorCode, InodeId, Owner, Place, ValidName, VolumeId};
use dfs_namespace::{HeldInodes, checks_remover, predict_permission, predict_rights};

use super::{HoldTable, Outcome, is_usable};

const STICKY: u32 = 0o1000;

impl HeldInodes for HoldTable {
    fn inode(&self, inode: InodeId) -> Option<(&Attributes, ListGrant)> {
        Some((self.attributes(inode)?, self.list(inode)))
    }

    fn find(&self, parent: InodeId, name: &ValidName) -> Result<Option<InodeId>, ErrorCode> {
        Self::find(self, (parent, name)).map_err(|_| ErrorCode::HoldLost)
    }
}

impl HoldTable {
    pub(crate) fn act_as(&mut self, actor: Option<Actor>) {
        self.actor = actor;
    }

    pub(super) fn list(&self, inode: InodeId) -> ListGrant {
        self.lists.get(&inode).copied().unwrap_or_default()
    }

    pub(super) fn set_list(&mut self, inode: InodeId, list: ListGrant) {
        match list {
            ListGrant::NoList => self.lists.remove(&inode),
            ListGrant::Grants(_) => self.lists.insert(inode, list),
        };
    }

    /// The caller as the group will see it. `None`: the change must be sent.
    pub(super) fn permitted(&self, stated: Caller, op: &NamespaceOp) -> Option<Caller> {
        let is_editable = match op {
            NamespaceOp::SetAttributes { inode, set, .. } => self.may_set(stated, *inode, set),
            _ => true,
        };
        if !is_editable || !self.is_in_one_volume(op) || self.may_be_sticky(stated, op) {
            return None;
        }
        let Some(actor) = &self.actor else { return Some(stated) };
        // A squashed caller has other rights than those in the table.
        let is_squashed = actor.map.is_some() && stated.uid == actor.user.uid;
        (!is_squashed && predict_permission(self, actor, op)).then(|| actor.caller(stated))
    }

    /// Whether a sticky directory may protect the name from this caller. A kernel has checked that,
    /// but a program that uses the library has not.
    fn may_be_sticky(&self, caller: Caller, op: &NamespaceOp) -> bool {
        let caller = self.actor.as_ref().map_or(caller, |actor| actor.caller(caller));
        let is_own = |inode| self.inodes.get(&inode).is_some_and(|it| it.uid == caller.uid);
        let is_protected = |(parent, name): Place<'_>| {
            let is_sticky = self.inodes.get(&parent).is_some_and(|it| it.mode & STICKY != 0);
            is_sticky && !is_own(parent) && !self.lacks(parent, name) && !self.entry((parent, name)).is_some_and(is_own)
        };
        checks_remover(self.actor.as_ref(), caller.uid) && op.removes_names() && op.names().any(is_protected)
    }

    fn is_in_one_volume(&self, op: &NamespaceOp) -> bool {
        let named = op.names().filter_map(|place| self.entry(place));
        let inodes = op.parents().chain(op.subject()).chain(named);
        let mut volumes = inodes.filter_map(|inode| Some(self.inodes.get(&inode)?.volume));
        let first = volumes.next();
        volumes.all(|volume| Some(volume) == first)
    }

    fn may_set(&self, caller: Caller, inode: InodeId, set: &SetAttributes) -> bool {
        let Some(before) = self.attributes(inode) else {
            return false;
        };
        let owner = (set.uid.unwrap_or(before.uid), set.gid.unwrap_or(before.gid));
        // Only a host's root may give files to an owner beyond its quota.
        let is_root = self.actor.is_none() && caller.uid == 0;
        let may_exceed_quota = owner != (before.uid, before.gid) && before.volume != VolumeId::DEFAULT && !is_root;
        // Users may hold inodes below it, which the leader must recall first.
        let may_restrict_others = self.existing.contains_key(&inode) && restricts_with(before, set);
        !may_exceed_quota && !may_restrict_others
    }

    /// Completes attributes that were computed here, as the group does in its answers.
    pub(super) fn add_rights(&self, attributes: &mut Attributes, list: ListGrant) -> Result<(), Outcome> {
        attributes.rights = self.actor.as_ref().map(|actor| predict_rights(actor, attributes, list));
        if is_usable(attributes) {
            Ok(())
        } else {
            Err(Outcome::NotHere)
        }
    }

    pub(crate) fn has_allowance(&self, of: (VolumeId, Owner)) -> bool {
        self.allowances.get(&of).is_some_and(|&inodes| inodes > 0)
    }

    pub(crate) fn allow(&mut self, of: (VolumeId, Owner), inodes: u64) {
        self.allowances.insert(of, inodes);
    }

    /// Takes a new inode in this directory from its allowance.
    pub(super) fn draw_inode(&mut self, directory: InodeId, new: &Attributes) -> Result<(), Outcome> {
        let owner = Owner {
            uid: new.uid,
            gid: new.gid,
        };
        match self.allowances.get_mut(&(new.volume, owner)) {
            _ if new.volume == VolumeId::DEFAULT => {}
            Some(inodes @ 1..) => *inodes -= 1,
            _ => return Err(Outcome::NoAllowance(directory, new.volume, owner)),
        }
        Ok(())
    }
}
