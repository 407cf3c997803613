//! The new program's side of a [`Handover`].

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::lease::LEASE_MS;
use dfs_common::{ErrorCode, InodeId, Result, RetryClass, SessionId};
use futures_util::StreamExt;

use super::Client;
use crate::handover::{FileHandover, Handover};
use crate::lock_table::known::Decider;
use crate::mount::Mount;
use crate::programs::Programs;

/// Files that are opened again at a time.
const TOGETHER: usize = 64;

#[derive(Debug, thiserror::Error)]
#[error("a write or a change failed before the mount's program was replaced")]
struct FailedBefore;

dfs_common::error_code!(FailedBefore => Internal);

impl Client {
    /// Follows a process that has died with `session`, and whose handles are below `first_handle`.
    /// Ending that session frees its locks, which would otherwise last for a minute.
    #[doc(hidden)]
    pub fn succeed(&self, session: SessionId, first_handle: u64) {
        let mount = Arc::clone(self.mount());
        mount.files.lock().next_handle = first_handle;
        dfs_tasks::spawn(async move {
            // The kernel may rely on its leases until then.
            tokio::time::sleep(Duration::from_millis(LEASE_MS)).await;
            mount.session.end_other(session, mount.deadline()).await;
        });
    }

    /// Must precede the background tasks: their first report says which files are open, and a
    /// recall may ask for locks.
    pub(crate) fn take_over(mount: &Mount, handover: &Handover) {
        mount.chunks.continue_at(handover.next_mutation);
        mount.session.keys.continue_at(handover.next_data);
        if let Some(loss) = handover.last_loss {
            mount.session.losses.inherit(loss);
        }
        if handover.has_refusal {
            mount.session.inherit_refusal(&FailedBefore.into());
        }
        mount.files.lock().next_handle = handover.next_handle;
        mount.locks.waits.lock().continue_after(handover.last_wait);
        let mut programs = Programs::after(handover.last_program);
        for file in &handover.files {
            for (_, mode) in &file.handles {
                mount.session.hold_new(file.inode);
                mount.inherits_pages.fetch_or(mode.is_cached(), Ordering::Relaxed);
                if mode.execute {
                    programs.start(file.inode);
                }
            }
            if file.decides_locks || !file.locks.is_empty() {
                let locks = mount.locks.of(handover.session.id, file.inode);
                let mut known = locks.known.lock();
                known.table = file.locks.clone();
                known.decider = if file.decides_locks {
                    Decider::Mount
                } else {
                    Decider::Group
                };
            }
        }
        *mount.programs.lock() = programs;
    }

    /// Gives the kernel's handles their files again. Waits for as long as the cluster is away.
    #[doc(hidden)]
    pub async fn reopen_files(&self, handover: &Handover) {
        let mount = self.mount();
        let files = futures_util::stream::iter(&handover.files);
        let reopened = files.for_each_concurrent(TOGETHER, async |file| {
            let failure = loop {
                match reopen(mount, handover, file).await {
                    Ok(()) => return,
                    Err(error) if error.retry_class() == RetryClass::Fatal => break error,
                    Err(error) if mount.session.id() != handover.session.id => break error,
                    Err(error) => tracing::warn!(inode = file.inode.0, "it is not open again yet: {error}"),
                }
            };
            tracing::warn!(inode = file.inode.0, "its descriptors fail from now on: {failure}");
            for (_, mode) in &file.handles {
                mount.session.let_go(file.inode);
                if mode.execute {
                    mount.program_ends(file.inode);
                }
            }
        });
        reopened.await;
    }

    /// Nobody knows which pages the kernel has, so it writes back and drops those of all open
    /// files. Other mounts get no lock of this one until they can see those stores.
    #[doc(hidden)]
    pub async fn take_over_pages(&self, inodes: Vec<InodeId>) {
        let (mount, files) = (self.mount(), futures_util::stream::iter(inodes));
        let refreshed = files.for_each_concurrent(None, async |inode| {
            self.refresh_kernel(inode).await;
            if let Some(file) = mount.open_file(inode) {
                mount.publish(&file).await;
            }
        });
        refreshed.await;
        mount.inherits_pages.store(false, Ordering::Relaxed);
    }
}

async fn reopen(mount: &Arc<Mount>, handover: &Handover, old: &FileHandover) -> Result<()> {
    let deadline = mount.deadline();
    // As for any open file, a permission that was withdrawn meanwhile counts only at the chains.
    let attributes = mount.fetch_attributes(old.inode, deadline).await?;
    let (file, _) = mount.attach(&attributes, deadline).await?;
    if file.session != handover.session.id {
        mount.session.hold_new(old.inode);
        mount.close(&file);
        return Err(ErrorCode::SessionExpired.into());
    }
    {
        let mut inner = file.inner.lock();
        (1..old.handles.len()).for_each(|_| inner.add_opener());
        if old.handles.iter().any(|(_, mode)| mode.is_cached()) {
            inner.watch_mut().give();
            inner.watch_mut().note_age(0);
        }
        for (offset, content) in &old.pages {
            let (content, now) = (content.clone().into(), inner.history(file.session));
            mount.kernel_pages.inherit(old.inode, *offset, &content, now);
        }
    }
    for &(id, mode) in &old.handles {
        let handle = mount.new_handle(Arc::clone(&file), mode, None);
        mount.files.lock().handles.insert(id, handle);
    }
    if old.has_error {
        file.inner.lock().errors_mut().record(FailedBefore.into());
    }
    for &(owner, through) in &old.lockers {
        let asked = file.lockers.ask(owner, through).await;
        file.lockers.lock(owner, through, asked);
    }
    Ok(())
}
