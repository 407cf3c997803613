//! Opens files again whose session has ended, for example while the machine slept.
//!
//! A program cannot open a mapping again, and expects a descriptor to last. So a mount that serves
//! a kernel carries its handles over into the new session, unless they have lost something. Callers
//! of the library get the error, and decide themselves.

use std::sync::Arc;

use dfs_common::{ErrorCode, FileHandleId, Result};
use tokio::time::Instant;

use super::Client;
use super::opening::start_opening;
use crate::mount::reason::Reason;
use crate::mount::{Handle, Mount};

impl Client {
    /// The handle, in a session that is alive.
    pub(super) async fn handle(&self, id: FileHandleId) -> Result<Arc<Handle>> {
        let mount = self.mount();
        match mount.leased_handle(id).await {
            Err(error) if error.code == ErrorCode::SessionExpired && mount.pages.get().is_some() => {
                if let Err(why) = Box::pin(reopen(mount, id)).await {
                    tracing::debug!(handle = id.get(), "it is not opened again: {why}");
                    return Err(error);
                }
                mount.leased_handle(id).await
            }
            outcome => outcome,
        }
    }

    /// Whether a read through this handle may have failed only because the mount slept meanwhile.
    pub(super) fn has_slept(&self, handle: &Handle) -> bool {
        let mount = self.mount();
        let is_alive = mount.session.is_leased() && mount.check_session(&handle.file).is_ok();
        !is_alive && mount.pages.get().is_some()
    }
}

/// Whether the program would go on without knowing that it has lost a lock or data, or that an
/// administrator has stopped its writes.
fn has_lost(mount: &Mount, id: FileHandleId, handle: &Handle) -> bool {
    let file = &handle.file;
    let holders = file.lockers.holders();
    if !handle.mode.write {
        return holders.iter().any(|&(_, through)| through == id);
    }
    let seen = handle.synced.lock().late;
    let inner = file.inner.lock();
    let has_lost_data = !inner.is_committed() || inner.errors().has_news(seen);
    has_lost_data || !holders.is_empty() || mount.session.was_evicted(file.session)
}

async fn reopen(mount: &Arc<Mount>, id: FileHandleId) -> Result<()> {
    // A machine that wakes up needs a moment for its network. The call itself needs time too.
    let deadline = Instant::now() + mount.bounds.deadline * 3 / 4;
    let old = mount
        .files
        .lock()
        .handles
        .get(&id)
        .cloned()
        .ok_or(Reason::NoHandle(id))?;
    if !mount.session.is_leased() {
        mount.session.confirmed(deadline).await?;
    }
    let Err(ended) = mount.check_session(&old.file) else {
        return Ok(());
    };
    if has_lost(mount, id, &old) {
        return Err(ended);
    }
    let (opening, attributes, _) = start_opening(mount, (old.file.inode, old.mode), deadline).await?;
    if let Some(file) = opening.file.as_ref().filter(|_| old.mode.write) {
        mount.move_to_chain(file, deadline).await?;
    }
    // The chunks of a removed file may be gone already, and would read as zeros.
    let Some(file) = opening.file.clone().filter(|_| attributes.nlink > 0) else {
        return Err(ended);
    };
    let new = mount.new_handle(file, old.mode, None);
    let mut files = mount.files.lock();
    // Another call may have been faster, or the program may have closed it.
    if let Some(known) = files.handles.get_mut(&id).filter(|known| Arc::ptr_eq(known, &old)) {
        *known = new;
        drop(files);
        opening.keep();
        mount.close(&old.file);
        mount.session.note_unleased(&[old.file.inode]);
    }
    Ok(())
}
