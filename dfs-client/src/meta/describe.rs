//! Describes changes of the namespace in logs and errors.

use dfs_common::wire::namespace::NamespaceOp;

pub(super) fn describe(op: &NamespaceOp) -> String {
    match op {
        NamespaceOp::Create { parent, name, .. } => format!("create of {name:?} in inode {parent}"),
        NamespaceOp::Mkdir { parent, name, .. } => format!("mkdir of {name:?} in inode {parent}"),
        NamespaceOp::Mknod { parent, name, .. } => format!("mknod of {name:?} in inode {parent}"),
        NamespaceOp::Symlink { parent, name, .. } => format!("symlink {name:?} in inode {parent}"),
        NamespaceOp::Link { inode, parent, name } => format!("link of inode {inode} as {name:?} in inode {parent}"),
        NamespaceOp::Unlink { parent, name } => format!("unlink of {name:?} in inode {parent}"),
        NamespaceOp::Rmdir { parent, name } => format!("rmdir of {name:?} in inode {parent}"),
        NamespaceOp::Rename { parent, name, .. } => format!("rename of {name:?} in inode {parent}"),
        NamespaceOp::SetAttributes { inode, .. } => format!("set attributes of inode {inode}"),
        NamespaceOp::BeginCut { inode, .. } => format!("cut of inode {inode}"),
        NamespaceOp::SetLength {
            inode, length_bytes, ..
        } => format!("set length of inode {inode} to {length_bytes}"),
        NamespaceOp::Atomic(atomic) => format!("commit of {} changes", atomic.steps.len()),
        NamespaceOp::Place { inode, .. } => format!("move of inode {inode} to its chain"),
        NamespaceOp::Move { inode, .. } => format!("move of inode {inode} to another tier"),
        NamespaceOp::Share { inode, .. } => format!("clone into inode {inode}"),
        NamespaceOp::CommitWrite { inode, .. } => format!("commit of writes to inode {inode}"),
        NamespaceOp::SetXattr { inode, .. } | NamespaceOp::RemoveXattr { inode, .. } => {
            format!("change of an xattr of inode {inode}")
        }
        NamespaceOp::CreateUnnamed { parent, .. } => format!("create of a file without a name in inode {parent}"),
        NamespaceOp::Lock { inode, .. } => format!("lock of inode {inode}"),
        NamespaceOp::Unlock { inode, .. } => format!("unlock of inode {inode}"),
        NamespaceOp::ReturnHolds { inodes, .. } => format!("return of {} held inodes", inodes.len()),
        NamespaceOp::ReturnLocks { inode, .. } => format!("return of the locks of inode {inode}"),
        NamespaceOp::Restore { id, name, .. } => format!("restoration of inode {} as {name:?}", id.inode),
        NamespaceOp::SetAccess { inode, .. } => format!("change of the access list of inode {inode}"),
        NamespaceOp::SetPolicy { inode, .. } | NamespaceOp::SetClass { inode, .. } => {
            format!("change of the policy of inode {inode}")
        }
    }
}
