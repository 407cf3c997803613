//! Attributes of inodes, as programs and the kernel see them.

use std::sync::Arc;

use dfs_common::wire::namespace::{
    Attributes, Caller, NamespaceAnswer, NamespaceOp, NamespaceRead, SetAttributes, StatFs,
};
use dfs_common::{FileHandleId, InodeId, Result};
use dfs_file::pending::CommitReason;
use tokio::time::Instant;

use super::opening::start_opening;
use super::{Client, detached};
use crate::leader::mismatch;
use crate::meta::room::with_recalled_room;
use crate::mount::Mount;
use crate::options::OpenMode;

/// Up to this many dirty bytes are sent before a change of attributes: one request to a chain.
const DRAINED_BYTES: usize = 1 << 20;

impl Client {
    pub async fn attributes(&self, inode: InodeId) -> Result<Attributes> {
        let mount = self.mount();
        if self.visitor.is_some() {
            return match self.ask(NamespaceRead::GetAttributes { inode }).await? {
                NamespaceAnswer::Attributes(attributes) => Ok(mount.view(attributes)),
                _ => Err(mismatch()),
            };
        }
        let look = mount
            .open_file(inode)
            .map(|file| (file.inner.lock().watch_mut().begin_look(), Arc::clone(&file)));
        let attributes = mount.view(mount.fetch_attributes(inode, mount.deadline()).await?);
        if let Some((look, file)) = look {
            file.inner.lock().watch_mut().end_look(look, mount.now_ms());
        }
        Ok(attributes)
    }

    /// Attributes of an inode, if this mount knows them to be current without asking anybody.
    #[must_use]
    pub fn known_attributes(&self, inode: InodeId) -> Option<Attributes> {
        match self.known(&NamespaceRead::GetAttributes { inode })? {
            Ok(NamespaceAnswer::Attributes(attributes)) => Some(self.mount().view(attributes)),
            _ => None,
        }
    }

    /// Whether the attributes of this inode can change without a request of the kernel or of the
    /// leader, since it is being written.
    #[must_use]
    pub fn is_being_written(&self, inode: InodeId) -> bool {
        let file = self.mount().open_file(inode);
        file.is_some_and(|file| !file.is_quiet())
    }

    /// Changes what `set` names; `length` truncates or extends the file. `handle` is the open file
    /// that the call came through, if any.
    ///
    /// ```no_run
    /// # use dfs_common::{InodeId, Result, wire::namespace::{Caller, SetAttributes}};
    /// # async fn example(client: dfs_client::Client, me: Caller) -> Result<()> {
    /// # let file = InodeId(2);
    /// // Makes a file private, and empties it.
    /// let private = SetAttributes { mode: Some(0o600), ..SetAttributes::default() };
    /// client.set_attributes(me, file, private, Some(0), None).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_attributes(
        &self,
        caller: Caller,
        inode: InodeId,
        set: SetAttributes,
        length: Option<u64>,
        handle: Option<FileHandleId>,
    ) -> Result<Attributes> {
        let mount = self.mount();
        mount.session.check_writable([inode])?;
        let deadline = mount.deadline();
        let mut changed = None;
        if let Some(length) = length {
            let _unpaused = mount.session.unpaused().await;
            changed = Some(self.set_length(caller, inode, length, handle, deadline).await?);
        }
        match changed {
            Some(attributes) if set == SetAttributes::default() => return Ok(attributes),
            _ => {}
        }
        let Some(file) = mount.open_file(inode) else {
            let op = NamespaceOp::SetAttributes {
                inode,
                set,
                commit: None,
            };
            return with_recalled_room(|| self.entry(caller, op.clone())).await;
        };
        let _unpaused = mount.session.unpaused_for(&set).await;
        let deferred = {
            let mut inner = file.inner.lock();
            let deferred = mount.may_set_times(inner.attributes())
                && inner.defer(&set, mount.session.file_clock.now(), mount.now_ms());
            deferred.then(|| inner.present_view())
        };
        if let Some(attributes) = deferred {
            mount.kick(&file, 0);
            return Ok(attributes);
        }
        let mount = Arc::clone(mount);
        detached(async move {
            if Mount::changes_quotas(&file, &set) {
                return mount.change_owner(&file, (caller, set), deadline).await;
            }
            // Dirty data is sent soon anyway. A small amount is sent before this command, so that
            // the command can report the new length too. A large amount would delay the command,
            // and so would any amount if the file is held and the command costs no round trip.
            mount.kick(&file, 0);
            if file.inner.lock().dirty().size_bytes() <= DRAINED_BYTES && !mount.session.holds(file.inode) {
                mount.drain(&file, deadline).await?;
            }
            mount
                .commit(&file, CommitReason::Passing, Some((caller, set)), deadline)
                .await?
                .ok_or_else(mismatch)
        })
        .await
    }

    async fn set_length(
        &self,
        caller: Caller,
        inode: InodeId,
        length: u64,
        handle: Option<FileHandleId>,
        deadline: Instant,
    ) -> Result<Attributes> {
        let mount = Arc::clone(self.mount());
        if let Some(handle) = handle {
            let handle = self.handle(handle).await?;
            if handle.file.inode == inode {
                let file = Arc::clone(&handle.file);
                return detached(async move { mount.set_length(&file, caller, length, deadline).await }).await;
            }
        }
        detached(async move {
            // The group checks whether a user may do that.
            let mode = OpenMode::default();
            let (opening, attributes, _) = start_opening(&mount, (inode, mode), deadline).await?;
            mount.check_not_running(&attributes).await?;
            match &opening.file {
                Some(file) => mount.set_length(file, caller, length, deadline).await,
                None => Err(mismatch()),
            }
        })
        .await
    }

    /// Space and inodes of the cluster, or of the volume in which this inode is.
    pub async fn stat_fs(&self, inode: InodeId) -> Result<StatFs> {
        match self.ask(NamespaceRead::StatFs { inode }).await? {
            NamespaceAnswer::StatFs(usage) => Ok(usage),
            _ => Err(mismatch()),
        }
    }
}
