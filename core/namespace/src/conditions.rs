//! Conditions for changes that were allowed or made elsewhere, on a state that may be gone.

use dfs_common::actor::Actor;
use dfs_common::wire::meta::{ChangeRequest, InodeVersion, Premise};
use dfs_common::wire::namespace::{NamespaceOp, RenameMode};
use dfs_common::{ActorId, InodeId};

use crate::acl::is_acl;
use crate::context::Context;
use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{Body, InodeRow};
use crate::store::{Rows, StoreError};
use crate::transaction::{need_directory, need_inode, probe};

const STICKY: u32 = 0o1000;

/// The write bits of the group and of everybody else. The first also bounds an access control list.
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Whether a change whose hold has ended still has the effect that its mount has shown.
pub(crate) fn is_true<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    request: &ChangeRequest,
    premise: &Premise,
) -> Result<bool, StoreError> {
    let versions = match premise {
        Premise::Hold => return Ok(false),
        Premise::SoleWriter => {
            let Some(inode) = request.op.subject() else {
                return Ok(false);
            };
            return Ok(match InodeRow::get(rows, inode)?.map(|row| row.body) {
                Some(Body::Regular { versions, .. }) => versions.sum() == versions.get(ActorId(request.session.0)),
                _ => false,
            });
        }
        Premise::Unchanged(versions) => versions,
    };
    for &InodeVersion { inode, change, ctime } in versions {
        if InodeRow::get(rows, inode)?.is_none_or(|row| (row.change, row.ctime) != (change, ctime)) {
            return Ok(false);
        }
    }
    let is_expected = |inode: InodeId| versions.iter().any(|version| version.inode == inode);
    for (parent, name) in request.op.names() {
        let (found, _) = probe(rows, hasher, parent, name)?;
        if found.is_some_and(|found| !is_expected(found.entry.inode)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Checks the caller against the present inodes, and returns the context for the operation.
pub(crate) fn check_caller<'a, R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    mut context: Context<'a>,
    op: &NamespaceOp,
) -> OpResult<Context<'a>> {
    if op.removes_names() {
        check_remover(rows, hasher, context, op)?;
    }
    // A list keeps the set-group-ID bit only for members of the group. A host states that itself.
    if let (NamespaceOp::SetXattr { inode, name, .. }, Some(user)) = (op, context.user)
        && is_acl(name)
        && let Some(row) = InodeRow::get(rows, *inode)?
        && !user.is_many()
        && user.is_in(row.gid)
    {
        context.caller.gid = row.gid;
    }
    Ok(context)
}

/// Whether only its kernel has checked what this caller removes. A user is checked in full.
pub fn checks_remover(actor: Option<&Actor>, uid: u32) -> bool {
    actor.map_or(uid != 0, |actor| actor.is_many() && !actor.is_root(uid))
}

/// Repeats those checks of a removal or rename that depend on where its names lead. A kernel makes
/// them on the inodes that it has looked up, and another mount can replace these meanwhile.
fn check_remover<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    context: Context<'_>,
    op: &NamespaceOp,
) -> OpResult<()> {
    let uid = context.caller.uid;
    if !checks_remover(context.user, uid) {
        return Ok(());
    }
    let moved_names = match op {
        NamespaceOp::Rename {
            parent,
            new_parent,
            mode,
            ..
        } if parent != new_parent => 1 + usize::from(*mode == RenameMode::Exchange),
        _ => 0,
    };
    for (place, (parent, name)) in op.names().enumerate() {
        let directory = need_directory(rows, context.session, parent)?;
        let is_guarded = directory.mode & STICKY != 0 && directory.uid != uid;
        let is_moved = place < moved_names;
        if !is_guarded && !is_moved {
            continue;
        }
        let Some(found) = probe(rows, hasher, parent, name)?.0 else {
            continue;
        };
        let inode = found.entry.inode;
        let row = need_inode(rows, context.session, inode)?;
        if row.uid != uid && is_guarded {
            return Err(Refusal::Sticky(inode).into());
        }
        // Its `..` changes. The caller's groups are not known here, so only the plain case is
        // refused.
        if row.uid != uid && row.is_directory() && row.mode & WRITABLE_BY_OTHERS == 0 {
            return Err(Refusal::MoveOfOther(inode).into());
        }
    }
    Ok(())
}
