//! Makes what was written visible to others (close) and durable (fsync), and reports late errors.

use std::sync::Arc;

use dfs_common::{ErrorCode, FileHandleId, InodeId, Result};
use dfs_file::pending::PendingChanges;
use parking_lot::Mutex;

use super::{Client, OpenDirectory, detached};
use crate::mount::{Handle, Mount, ReportedErrors};
use crate::options::SyncScope;

impl Client {
    /// Called for every close of a descriptor. Whoever opens the file after that, on any mount,
    /// sees what was written.
    ///
    /// # Errors
    /// Also errors of earlier, late writes that this handle has not reported yet.
    pub async fn flush(&self, handle: FileHandleId) -> Result<()> {
        let handle = self.handle(handle).await?;
        let mount = Arc::clone(self.mount());
        let file = Arc::clone(&handle.file);
        let writes = handle.mode.write;
        let outcome = if has_nothing_to_flush(&handle) {
            Ok(())
        } else {
            detached(async move {
                let flushed = if writes {
                    mount.flush_at_close(&file, mount.deadline()).await
                } else {
                    mount.flush(&file, mount.deadline()).await
                };
                mount.publish(&file).await;
                flushed
            })
            .await
        };
        late_error(self.mount(), &handle, &mut handle.closed.lock()).and(outcome)
    }

    /// Like [`Client::flush`], but returns `None` if it would have to wait.
    #[must_use]
    pub fn flush_now(&self, handle: FileHandleId) -> Option<Result<()>> {
        let handle = match self.mount().handle(handle) {
            Ok(handle) => handle,
            // It may be opened again.
            Err(error) if error.code == ErrorCode::SessionExpired && self.mount().pages.get().is_some() => {
                return None;
            }
            Err(error) => return Some(Err(error)),
        };
        self.mount().forget_foreseen();
        has_nothing_to_flush(&handle).then(|| late_error(self.mount(), &handle, &mut handle.closed.lock()))
    }

    /// What was written survives a power loss of every node, within the bounds of the file's level.
    ///
    /// ```no_run
    /// # use dfs_client::SyncScope;
    /// # use dfs_common::{FileHandleId, Result};
    /// # async fn example(client: dfs_client::Client, handle: FileHandleId) -> Result<()> {
    /// client.write(handle, 4096, "a record".into()).await?;
    /// client.fsync(handle, SyncScope::All).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Client::flush`].
    pub async fn fsync(&self, handle: FileHandleId, what: impl Into<SyncScope>) -> Result<()> {
        let what = what.into();
        let handle = self.handle(handle).await?;
        let mount = Arc::clone(self.mount());
        let file = Arc::clone(&handle.file);
        // A copy, so that every fsync that is in progress reports the error.
        let mut reported = *handle.synced.lock();
        let outcome = detached(async move {
            let _unpaused = mount.session.unpaused().await;
            let synced = mount.fsync(&file, what, mount.deadline()).await;
            mount.publish(&file).await;
            synced
        })
        .await;
        let late = late_error(self.mount(), &handle, &mut reported);
        for before in [&handle.synced, &handle.closed] {
            let mut before = before.lock();
            *before = before.max(reported);
        }
        late.and(outcome)
    }

    /// Makes everything durable that was written and changed through this mount so far, as sync(1)
    /// does on a local disk.
    ///
    /// # Errors
    /// The first error of what could not be sent or synced. A file's own fsync and close return its
    /// errors as well.
    pub async fn sync_all(&self) -> Result<()> {
        let mount = Arc::clone(self.mount());
        detached(async move { mount.sync_all(mount.deadline()).await }).await
    }

    /// Opens a directory, for [`Client::fsync_directory`].
    #[must_use]
    pub fn open_directory(&self, inode: InodeId) -> OpenDirectory {
        OpenDirectory {
            inode,
            reported: Mutex::new(self.mount().session.open_handle(inode)),
        }
    }

    /// Waits until the group has stored every name that was made so far, so that none is lost with
    /// this mount.
    ///
    /// # Errors
    /// Also if the group refused changes in this directory that this mount had acknowledged: once
    /// for each handle.
    pub async fn fsync_directory(&self, directory: &OpenDirectory) -> Result<()> {
        let session = &self.mount().session;
        session.wait_reported(self.mount().deadline()).await?;
        session.refused(directory.inode, &mut directory.reported.lock())
    }
}

/// A reader's close does not finish what another descriptor writes.
fn has_nothing_to_flush(handle: &Handle) -> bool {
    let inner = handle.file.inner.lock();
    let announces = handle.mode.write && inner.unannounced() == PendingChanges::Writes;
    inner.is_quiet() && !inner.readers().is_owing() && !announces
}

/// The errors that were not reported yet.
fn late_error(mount: &Mount, handle: &Handle, reported: &mut ReportedErrors) -> Result<()> {
    let refused = mount.session.refused(handle.file.inode, &mut reported.refused);
    let late = handle.file.inner.lock().errors_mut().check(&mut reported.late);
    refused.and(late)
}
