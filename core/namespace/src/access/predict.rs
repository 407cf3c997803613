//! Lets a mount check a change of the inodes that it holds, by the rules that the group applies to
//! it later. The directories above are not checked: the leader recalls holds before they change.

use dfs_common::access::Reason;
use dfs_common::actor::Actor;
use dfs_common::clone::Backing;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceOp, WrappedKey};
use dfs_common::{ErrorCode, InodeId, LastCuts, Permissions, Rights, TrashId, User, ValidName, VersionVector};

use super::Checker;
use super::view::View;
use crate::home::Home;
use crate::obstacle::OpResult;
use crate::rows::{Body, Growth, InodeRow, TrashRow, XattrRow};

/// The inodes that a mount holds. None of them has extended attributes.
pub trait HeldInodes {
    fn inode(&self, inode: InodeId) -> Option<(&Attributes, ListGrant)>;

    /// # Errors
    /// If the mount does not know whether the name exists.
    fn find(&self, parent: InodeId, name: &ValidName) -> Result<Option<InodeId>, ErrorCode>;
}

struct HeldView<'a>(&'a dyn HeldInodes);

/// The parts of a row that the rules read.
fn outline(attributes: &Attributes, list: ListGrant) -> InodeRow {
    let body = match (&attributes.file, attributes.kind) {
        (Some(file), _) => Body::Regular {
            length_bytes: attributes.length_bytes,
            data: file.data,
            layout: file.layout,
            key: WrappedKey::default(),
            versions: VersionVector::default(),
            cut: file.cut,
            cuts: LastCuts::default(),
            backing: Backing::default(),
        },
        (None, FileKind::Directory) => Body::Directory {
            parent: attributes.inode,
            place: 0,
            entries: 0,
        },
        (None, kind) => Body::Special {
            kind,
            rdev: attributes.rdev,
        },
    };
    InodeRow {
        mode: attributes.mode,
        nlink: attributes.nlink,
        uid: attributes.uid,
        gid: attributes.gid,
        atime: attributes.atime,
        mtime: attributes.mtime,
        ctime: attributes.ctime,
        crtime: attributes.crtime,
        change: attributes.change,
        policy: attributes.policy,
        xattr_bytes: 0,
        hold: None,
        growth: Growth::Reported,
        // The mount knows what the list grants for each inode, but not where the list is.
        guard: (list != ListGrant::NoList).then_some(attributes.inode),
        home: Home::Unknown,
        volume: attributes.volume,
        body,
    }
}

impl View for HeldView<'_> {
    fn inode(&self, inode: InodeId) -> OpResult<InodeRow> {
        Ok(self.row(inode)?.ok_or(ErrorCode::HoldLost)?)
    }

    fn row(&self, inode: InodeId) -> OpResult<Option<InodeRow>> {
        Ok(self.0.inode(inode).map(|(attributes, list)| outline(attributes, list)))
    }

    fn find(&self, parent: InodeId, name: &ValidName) -> OpResult<Option<InodeId>> {
        Ok(self.0.find(parent, name)?)
    }

    fn xattr(&self, _: InodeId, _: &[u8]) -> OpResult<Option<XattrRow>> {
        Ok(None)
    }

    fn granted(&self, row: &InodeRow, _: &User) -> OpResult<(Permissions, Reason)> {
        // Only explanations need the reason.
        let granted = match row.guard.and_then(|inode| self.0.inode(inode)) {
            Some((_, ListGrant::Grants(granted))) => granted,
            _ => Permissions::ALL,
        };
        Ok((granted, Reason::NoList))
    }

    fn trash(&self, _: TrashId) -> OpResult<Option<TrashRow>> {
        Err(ErrorCode::HoldLost.into())
    }
}

/// Whether the group will permit this change. `false` also if the mount knows too little.
pub fn predict_permission(held: &dyn HeldInodes, actor: &Actor, op: &NamespaceOp) -> bool {
    // Whether a token reaches a file with several names depends on where all of them are.
    let may_leave_scope = actor.scope.is_some() && !actor.is_confined_host() && matches!(op, NamespaceOp::Link { .. });
    (!may_leave_scope || planted::is(Bug::TokenLinksAlone))
        && Checker::over(HeldView(held), actor).check_reachable(op).is_ok()
}

struct One<'a>(&'a Attributes, ListGrant);

impl HeldInodes for One<'_> {
    fn inode(&self, _: InodeId) -> Option<(&Attributes, ListGrant)> {
        Some((self.0, self.1))
    }

    fn find(&self, _: InodeId, _: &ValidName) -> Result<Option<InodeId>, ErrorCode> {
        Err(ErrorCode::HoldLost)
    }
}

/// The [`Attributes::rights`] that the group will show for a held inode.
pub fn predict_rights(actor: &Actor, attributes: &Attributes, list: ListGrant) -> Rights {
    let one = One(attributes, list);
    let rights = Checker::over(HeldView(&one), actor).rights(attributes.inode, &outline(attributes, list));
    rights.unwrap_or_default()
}
