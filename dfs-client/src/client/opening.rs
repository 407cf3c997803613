//! Opens, creates and releases files.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, Caller, NamespaceChange, NamespaceOp, NewKey, NewMode};
use dfs_common::wire::visit::Purpose;
use dfs_common::{FileHandleId, InodeId, Result, ValidName};
use dfs_file::pending::CommitReason;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::{Client, detached};
use crate::leader::mismatch;
use crate::meta::{Route, SYSTEM};
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;
use crate::options::{IfExists, OpenMode};

/// How long an open waits for this mount's unreported writes to be committed, which makes the
/// length certain.
const COMMIT_PATIENCE: Duration = Duration::from_secs(3);

/// Whether a create has made its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CreateOutcome {
    New,
    /// The name existed already.
    Before,
}

/// An open in progress. Dropping it unregisters the inode, unless the open ended with a handle.
pub(super) struct OpenGuard {
    mount: Arc<Mount>,
    inode: InodeId,
    pub(super) file: Option<Arc<FileState>>,
    armed: bool,
}

impl OpenGuard {
    /// A handle has the file open from now on.
    pub(super) fn keep(mut self) {
        self.armed = false;
    }
}

impl Drop for OpenGuard {
    fn drop(&mut self) {
        if !self.armed {
            return;
        }
        match self.file.take() {
            Some(file) => self.mount.close(&file),
            None => self.mount.session.let_go(self.inode),
        }
    }
}

impl Client {
    /// Opens a regular file. The `bool` is true if the kernel may keep what it has cached of the
    /// file, because nobody else has changed it since this mount last knew it.
    pub async fn open(&self, inode: InodeId, mode: OpenMode) -> Result<(Attributes, FileHandleId, bool)> {
        let mount = self.mount();
        let deadline = mount.deadline();
        if mode.write || mode.truncate {
            mount.session.check_writable([inode])?;
        }
        let (opening, mut attributes, mut keep) = start_opening(mount, (inode, mode), deadline).await?;
        let Some(file) = opening.file.clone() else {
            return Err(mismatch());
        };
        if mode.write {
            mount.check_not_running(&attributes).await?;
            mount.move_to_chain(&file, deadline).await?;
        }
        commit_length(mount, &file, deadline).await;
        attributes = file.inner.lock().view(&attributes);
        // An empty file too: its times change, and other mounts may have sent data that they have
        // not committed yet.
        if mode.truncate {
            let _unpaused = mount.session.unpaused().await;
            let (mount, file) = (Arc::clone(mount), Arc::clone(&file));
            attributes = detached(async move { mount.set_length(&file, SYSTEM, 0, deadline).await }).await?;
            keep = false;
        }
        let program = if mode.execute {
            Some(mount.program_starts(inode).await)
        } else {
            None
        };
        opening.keep();
        let voids = (!keep).then_some(attributes.change);
        let handle = mount.add_handle(file, mode, voids);
        if let Some(program) = program {
            program.has_handle();
        }
        Ok((attributes, handle, keep))
    }

    /// Has the audit trail record that `caller` opens this file for reading, if its volume asks for
    /// that. After an error the caller must not get the file.
    pub async fn report_open(&self, caller: Caller, file: &Attributes) -> Result<()> {
        let mount = self.mount();
        if self.visitor.is_some() && mount.session.records_opens(file.volume) {
            return self.check_open(file.inode, Purpose::Read).await.map(drop);
        }
        mount.session.report_open(caller.uid, file, mount.deadline()).await
    }

    /// Creates a regular file and opens it for reading and writing.
    ///
    /// ```no_run
    /// # use dfs_client::IfExists;
    /// # use dfs_common::{InodeId, Result, ValidName, wire::namespace::Caller};
    /// # async fn example(client: dfs_client::Client, me: Caller) -> Result<()> {
    /// let name = ValidName::new("notes")?;
    /// let (_, handle) = client.create(me, InodeId::ROOT, &name, 0o644, IfExists::Open).await?;
    /// client.write(handle, 0, "first line\n".into()).await?;
    /// client.flush(handle).await?;
    /// client.release(handle)?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn create(
        &self,
        caller: Caller,
        parent: InodeId,
        name: &ValidName,
        mode: impl Into<NewMode>,
        if_exists: impl Into<IfExists>,
    ) -> Result<(Attributes, FileHandleId)> {
        let mount = self.mount();
        let op = NamespaceOp::Create {
            parent,
            name: name.clone(),
            mode: mode.into(),
            exclusive: if_exists.into() == IfExists::Fail,
            key: NewKey::default(),
        };
        let NamespaceChange::Entry {
            attributes, created, ..
        } = self.change(caller, op).await?
        else {
            return Err(mismatch());
        };
        mount.session.hold_new(attributes.inode);
        let made = if created {
            CreateOutcome::New
        } else {
            CreateOutcome::Before
        };
        self.open_created(attributes, made).await
    }

    /// Creates a regular file without a name (`O_TMPFILE`) and opens it for reading and writing. It
    /// is removed with its last handle, unless [`Client::link`] has named it.
    pub async fn create_unnamed(
        &self,
        caller: Caller,
        parent: InodeId,
        mode: impl Into<NewMode>,
    ) -> Result<(Attributes, FileHandleId)> {
        let key = NewKey::default();
        let client = self.clone();
        let mode = mode.into();
        detached(async move {
            let op = NamespaceOp::CreateUnnamed { parent, mode, key };
            let mount = client.mount();
            mount.session.check_writable([parent])?;
            let _unpaused = mount.session.unpaused().await;
            let attributes = mount
                .session
                .create_unnamed(Route::Any, caller, op, mount.deadline())
                .await?;
            client.open_created(attributes, CreateOutcome::New).await
        })
        .await
    }

    /// Adds a handle for an inode that is already registered as open.
    async fn open_created(&self, attributes: Attributes, made: CreateOutcome) -> Result<(Attributes, FileHandleId)> {
        let mount = self.mount();
        let mut opening = OpenGuard {
            mount: Arc::clone(mount),
            inode: attributes.inode,
            file: None,
            armed: true,
        };
        let (file, _) = mount.attach(&attributes, mount.deadline()).await?;
        let mut may_write = true;
        if made == CreateOutcome::New {
            file.inner.lock().note_created();
        } else {
            opening.file = Some(Arc::clone(&file));
            match mount.move_to_chain(&file, mount.deadline()).await {
                // The caller may still read it.
                Err(error) if error.code == dfs_common::ErrorCode::AccessDenied => may_write = false,
                moved => moved?,
            }
            commit_length(mount, &file, mount.deadline()).await;
        }
        opening.keep();
        let view = file.inner.lock().view(&attributes);
        let both = OpenMode {
            read: true,
            write: may_write,
            ..OpenMode::default()
        };
        Ok((view, mount.add_handle(file, both, Some(attributes.change))))
    }

    /// Releases a handle, after its last descriptor was closed. Unsent data and unreported
    /// attributes are sent in the background, so this must be called within a runtime.
    pub fn release(&self, handle: FileHandleId) -> Result<()> {
        let id = handle;
        let removed = self.mount().files.lock().handles.remove(&id);
        let handle = removed.ok_or(Reason::NoHandle(id))?;
        handle.ahead.lock().clear();
        if handle.mode.execute {
            self.mount().program_ends(handle.file.inode);
        }
        for owner in handle.file.lockers.released(id) {
            self.mount().unlock_released(&handle.file, owner);
        }
        self.mount().close(&handle.file);
        Ok(())
    }
}

pub(super) fn start_opening(
    mount: &Arc<Mount>,
    (inode, mode): (InodeId, OpenMode),
    deadline: Instant,
) -> BoxFuture<'_, Result<(OpenGuard, Attributes, bool)>> {
    Box::pin(async move {
        mount.session.hold(inode)?;
        let mut opening = OpenGuard {
            mount: Arc::clone(mount),
            inode,
            file: None,
            armed: true,
        };
        mount.session.unreported(deadline).await;
        let attributes = mount.fetch_attributes(inode, deadline).await?;
        mount.check_rights(&attributes, mode).await?;
        let (file, keep) = mount.attach(&attributes, deadline).await?;
        opening.file = Some(file);
        Ok((opening, attributes, keep))
    })
}

/// If a file was truncated since this mount wrote to it, its length depends on which of the mount's
/// unreported writes survived. Finds that out. Must be called before the length is shown.
fn commit_length<'a>(mount: &'a Arc<Mount>, file: &'a Arc<FileState>, deadline: Instant) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        if !file.inner.lock().may_be_cut() {
            return;
        }
        let (mount, file) = (Arc::clone(mount), Arc::clone(file));
        let inode = file.inode;
        let deadline = deadline.min(Instant::now() + COMMIT_PATIENCE);
        let reported = detached(async move { mount.commit(&file, CommitReason::Passing, None, deadline).await });
        if let Err(error) = reported.await {
            tracing::debug!(inode = inode.0, "it is opened before its length is certain: {error}");
        }
    })
}
