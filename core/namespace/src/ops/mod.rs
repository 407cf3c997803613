//! Operations of the namespace. Each has a file; small ones share a file by subject.

mod access;
mod acl;
mod attributes;
mod create;
mod hold;
pub(crate) mod inline;
mod length;
pub(crate) mod link;
mod lock;
pub(crate) mod rename;
mod replace;
mod share;
pub(crate) mod tiering;
pub(crate) mod trash;
mod unlink;
mod xattr;

use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};

pub(crate) use hold::hold_existing;
pub(crate) use length::found_length;
pub(crate) use lock::{end_session as end_locks, list as list_locks, test as test_lock};
pub(crate) use replace::{install, replace};

pub(crate) use trash::empty as empty_trash;

use super::transaction::Transaction;
use crate::acl::is_acl;
use crate::obstacle::OpResult;
use crate::store::Rows;

pub(crate) fn apply<S: Rows + ?Sized>(tx: &mut Transaction<'_, '_, S>, op: &NamespaceOp) -> OpResult<NamespaceChange> {
    match op {
        NamespaceOp::Create {
            parent,
            name,
            mode,
            exclusive: true,
            key,
        } => create::create(tx, *parent, name, *mode, key),
        NamespaceOp::Create {
            parent,
            name,
            mode,
            exclusive: false,
            key,
        } => create::find_or_create(tx, *parent, name, *mode, key),
        NamespaceOp::CreateUnnamed { parent, mode, key } => create::create_unnamed(tx, *parent, *mode, key),
        NamespaceOp::Mkdir { parent, name, mode } => create::mkdir(tx, *parent, name, *mode),
        NamespaceOp::Mknod {
            parent,
            name,
            kind,
            mode,
            rdev,
            key,
        } => {
            let (kind, rdev, key) = (*kind, *rdev, key.as_ref());
            create::mknod(tx, *parent, name, *mode, create::Node { kind, rdev, key })
        }
        NamespaceOp::Symlink { parent, name, target } => create::symlink(tx, *parent, name, target),
        NamespaceOp::Link { inode, parent, name } => link::link(tx, *inode, *parent, name),
        NamespaceOp::Unlink { parent, name } => unlink::unlink(tx, *parent, name),
        NamespaceOp::Rmdir { parent, name } => unlink::rmdir(tx, *parent, name),
        NamespaceOp::Rename {
            parent,
            name,
            new_parent,
            new_name,
            mode,
        } => rename::rename(tx, (*parent, name), (*new_parent, new_name), *mode),
        NamespaceOp::SetAttributes { inode, set, commit } => {
            attributes::set_attributes(tx, *inode, set, commit.as_ref())
        }
        NamespaceOp::BeginCut {
            inode,
            kind,
            mtime,
            only_in,
        } => length::begin_cut(tx, *inode, *kind, *mtime, *only_in),
        NamespaceOp::SetLength {
            inode,
            length_bytes,
            mtime,
            cut,
        } => length::set_length(tx, *inode, *length_bytes, *mtime, *cut),
        NamespaceOp::Place { inode, placement } => inline::place(tx, *inode, *placement),
        NamespaceOp::Move { inode, change, step } => tiering::take_step(tx, (*inode, *change), step),
        NamespaceOp::Share { inode, share } => share::share(tx, *inode, share),
        // See `crate::atomic`.
        NamespaceOp::Atomic(_) => Err(crate::refusal::Refusal::NotFromRows.into()),
        NamespaceOp::CommitWrite { inode, commit } => length::commit_write(tx, *inode, commit),
        NamespaceOp::SetXattr { inode, name, value, .. } if is_acl(name) => acl::set(tx, *inode, name, value),
        NamespaceOp::SetXattr {
            inode,
            name,
            value,
            mode,
        } => xattr::set(tx, *inode, name, value, *mode),
        NamespaceOp::RemoveXattr { inode, name } => xattr::remove(tx, *inode, name),
        NamespaceOp::SetPolicy { inode, change } => attributes::set_policy(tx, *inode, *change),
        NamespaceOp::SetClass { inode, class } => attributes::set_class(tx, *inode, *class),
        NamespaceOp::SetAccess { inode, access } => access::set(tx, *inode, access),
        NamespaceOp::Lock { inode, lock, .. } => lock::lock(tx, *inode, lock),
        NamespaceOp::Unlock { inode, owner, range } => lock::unlock(tx, *inode, *owner, *range),
        NamespaceOp::ReturnLocks { inode, locks } => lock::return_locks(tx, *inode, locks),
        NamespaceOp::ReturnHolds { epoch, inodes } => hold::return_holds(tx, *epoch, inodes),
        NamespaceOp::Restore { id, parent, name, key } => trash::restore(tx, *id, *parent, name, key.as_ref()),
    }
}
