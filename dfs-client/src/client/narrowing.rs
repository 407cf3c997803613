//! Changes by which a user may lose access to what its mount still buffers or holds. The leader
//! recalls that when others make such a change. Here the mount does it before its own.

use std::sync::Arc;

use dfs_common::wire::namespace::{Caller, FileKind, NamespaceChange, NamespaceOp};
use dfs_common::{InodeId, Result};
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::{Client, detached};
use crate::data::waiting::exclude_writes;
use crate::meta::Buffers;
use crate::mount::state::FileState;

const OWNER_SEARCHES: u32 = 0o100;

/// A POSIX list begins with its version and its owner's entry, whose permissions are in this byte.
const OWNER_ENTRY_AT: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NarrowedScope {
    Nothing,
    File(InodeId),
    /// The mount does not know what lies below a directory.
    Anything,
}

impl Client {
    /// Makes any change, but first writes back what it could put out of reach.
    pub(super) async fn change_after_write_back(
        &self,
        caller: Caller,
        op: NamespaceOp,
        deadline: Instant,
    ) -> Result<NamespaceChange> {
        match self.narrowed_by(&op).await? {
            NarrowedScope::Nothing => self.mount().session.change(caller, op, deadline).await,
            narrowed => self.narrow(narrowed, caller, op).await,
        }
    }

    /// Only its owner can change a mode or a POSIX list, and keeps access to a file's data.
    async fn narrowed_by(&self, op: &NamespaceOp) -> Result<NarrowedScope> {
        let mount = self.mount();
        let (inode, if_file) = match *op {
            _ if !mount.session.is_of_user() => return Ok(NarrowedScope::Nothing),
            NamespaceOp::Link { inode, .. } if mount.session.has_token() => return Ok(NarrowedScope::File(inode)),
            _ if op.removes_names() && mount.session.has_token() => return Ok(Box::pin(self.unlinked_by(op)).await),
            NamespaceOp::SetAccess { inode, .. } => (inode, NarrowedScope::File(inode)),
            NamespaceOp::SetAttributes { inode, ref set, .. }
                if set.mode.is_some_and(|it| it & OWNER_SEARCHES == 0) =>
            {
                (inode, NarrowedScope::Nothing)
            }
            NamespaceOp::SetXattr {
                inode,
                ref name,
                ref value,
                ..
            } if name == b"system.posix_acl_access" && value.get(OWNER_ENTRY_AT).is_some_and(|it| it & 1 == 0) => {
                (inode, NarrowedScope::Nothing)
            }
            _ => return Ok(NarrowedScope::Nothing),
        };
        let is_file = mount.open_file(inode).is_some()
            || mount.fetch_attributes(inode, mount.deadline()).await?.kind != FileKind::Directory;
        Ok(if is_file { if_file } else { NarrowedScope::Anything })
    }

    /// An open file that loses a name and keeps others, which may lie outside a token's directory.
    async fn unlinked_by(&self, op: &NamespaceOp) -> NarrowedScope {
        let is_linked = |file: &Arc<FileState>| file.inner.lock().attributes().nlink > 1;
        let has_linked = self.mount().files.lock().open.values().any(is_linked);
        match op.names().last().filter(|_| has_linked) {
            Some((parent, name)) => self
                .child(parent, name)
                .await
                .map_or(NarrowedScope::Nothing, NarrowedScope::File),
            None => NarrowedScope::Nothing,
        }
    }

    fn narrow(
        &self,
        narrowed: NarrowedScope,
        caller: Caller,
        op: NamespaceOp,
    ) -> BoxFuture<'static, Result<NamespaceChange>> {
        let mount = Arc::clone(self.mount());
        Box::pin(detached(async move {
            if let NarrowedScope::File(inode) = narrowed {
                let Some(file) = mount.open_file(inode) else {
                    return mount.session.change(caller, op, mount.deadline()).await;
                };
                let _alone = exclude_writes(&file, "change of", mount.deadline()).await?;
                mount.end_write_right(&file).await;
                return mount.session.change(caller, op, mount.deadline()).await;
            }
            // First under the holds, whose end would bring write leases for these files.
            mount.flush_files(&mount.written(), mount.deadline()).await;
            mount.session.stop_holding();
            mount.flush_files(&mount.written(), mount.deadline()).await;
            let change = mount.session.change(caller, op, mount.deadline()).await;
            // The next holds may have begun meanwhile.
            mount.session.stop_holding();
            change
        }))
    }
}
