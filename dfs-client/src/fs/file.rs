//! An open file with a position, for tokio's traits.

use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use dfs_common::wire::namespace::{Attributes, Caller, NewMode, SetAttributes};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result};
use dfs_tasks::inline::{self, StartOutcome};
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

use super::walk::{LastLink, UMASK, at, ends_with_slash, walk};
use crate::client::Client;
use crate::mount::reason::Reason;
use crate::options::{IfExists, OpenMode, SyncScope};

/// The most that one read or write moves. An append of up to this size is atomic.
const TRANSFER_MAX: usize = 1 << 20;

/// How often an open finds that its name is missing, and then that it exists.
const CREATE_ATTEMPTS: u32 = 100;

/// How a file is opened, as in `std::fs::OpenOptions`.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct OpenOptions {
    open: OpenMode,
    create: bool,
    create_new: bool,
    mode: u32,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self::new()
    }
}

#[allow(clippy::fn_params_excessive_bools, reason = "the signatures of the standard library")]
impl OpenOptions {
    pub fn new() -> Self {
        Self {
            open: OpenMode::default(),
            create: false,
            create_new: false,
            mode: 0o666,
        }
    }

    pub const fn read(mut self, read: bool) -> Self {
        self.open.read = read;
        self
    }

    pub const fn write(mut self, write: bool) -> Self {
        self.open.write = write;
        self
    }

    /// Every write goes to the end of the file, and leaves the position for reads where it is.
    pub const fn append(mut self, append: bool) -> Self {
        self.open.append = append;
        self
    }

    pub const fn truncate(mut self, truncate: bool) -> Self {
        self.open.truncate = truncate;
        self
    }

    pub const fn create(mut self, create: bool) -> Self {
        self.create = create;
        self
    }

    /// Creates the file, and fails if its name exists.
    pub const fn create_new(mut self, create_new: bool) -> Self {
        self.create_new = create_new;
        self
    }

    /// The permission bits of a new file, before the umask.
    pub const fn mode(mut self, mode: u32) -> Self {
        self.mode = mode & 0o7777;
        self
    }
}

/// Shared with the operation that is in progress, so that a write outlives its [`File`].
#[derive(Debug)]
pub(super) struct Handle {
    client: Client,
    id: FileHandleId,
    inode: InodeId,
    runtime: tokio::runtime::Handle,
}

impl Handle {
    pub(super) fn new(client: &Client, id: FileHandleId, inode: InodeId) -> Self {
        let (client, runtime) = (client.clone(), tokio::runtime::Handle::current());
        Self {
            client,
            id,
            inode,
            runtime,
        }
    }

    async fn of_existing(client: &Client, caller: Caller, inode: InodeId, mode: OpenMode) -> Result<Self> {
        let (attributes, id, _) = client.open(inode, mode).await?;
        let handle = Self::new(client, id, inode);
        if mode.read {
            client.report_open(caller, &attributes).await?;
        }
        Ok(handle)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let _entered = self.runtime.enter();
        let _ = self.client.release(self.id);
    }
}

enum Completion {
    Read(Bytes),
    Written,
    Flushed,
    Moved(u64),
}

/// An open file. Writes are buffered: [`File::close`] and `flush` report their errors and show them
/// to everybody who opens the file later, and [`File::sync_all`] makes them durable.
pub struct File {
    handle: Arc<Handle>,
    path: PathBuf,
    caller: Caller,
    mode: OpenMode,
    position: u64,
    /// Bytes at the position that were read for a larger buffer than the caller has now.
    unread: Bytes,
    in_progress: Option<StartOutcome<Result<Completion>>>,
}

impl std::fmt::Debug for File {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("File").field("path", &self.path).finish_non_exhaustive()
    }
}

impl File {
    pub(super) async fn open(client: &Client, caller: Caller, path: &Path, mut options: OpenOptions) -> Result<Self> {
        options.open.write |= options.open.append;
        options.create |= options.create_new;
        let mode = options.open;
        if !mode.write && (!mode.read || mode.truncate || options.create) {
            return Err(Reason::OpenOptions.into());
        }
        Ok(Self {
            handle: Arc::new(open_handle(client, caller, path, options).await?),
            path: path.to_owned(),
            caller,
            mode,
            position: 0,
            unread: Bytes::new(),
            in_progress: None,
        })
    }

    pub async fn metadata(&mut self) -> io::Result<Attributes> {
        self.finish().await?;
        self.handle
            .client
            .attributes(self.handle.inode)
            .await
            .map_err(at(&self.path))
    }

    /// Truncates or extends the file. The position stays.
    pub async fn set_len(&mut self, length: u64) -> io::Result<()> {
        self.finish().await?;
        self.check_writable()?;
        let Handle { client, id, inode, .. } = &*self.handle;
        let set = client.set_attributes(self.caller, *inode, SetAttributes::default(), Some(length), Some(*id));
        set.await.map(drop).map_err(at(&self.path))
    }

    /// fsync(2).
    pub async fn sync_all(&mut self) -> io::Result<()> {
        self.sync(SyncScope::All).await
    }

    /// fdatasync(2).
    pub async fn sync_data(&mut self) -> io::Result<()> {
        self.sync(SyncScope::Data).await
    }

    async fn sync(&mut self, scope: SyncScope) -> io::Result<()> {
        self.finish().await?;
        self.handle
            .client
            .fsync(self.handle.id, scope)
            .await
            .map_err(at(&self.path))
    }

    /// A file that is dropped instead sends its writes in the background, and reports no error.
    pub async fn close(mut self) -> io::Result<()> {
        self.finish().await?;
        self.handle.client.flush(self.handle.id).await.map_err(at(&self.path))
    }

    fn check_writable(&self) -> io::Result<()> {
        if self.mode.write {
            return Ok(());
        }
        Err(at(&self.path)(Reason::NotForWriting(self.handle.inode).into()))
    }

    async fn finish(&mut self) -> io::Result<()> {
        self.unread.clear();
        std::future::poll_fn(|context| self.poll_done(context)).await.map(drop)
    }

    fn begin<F>(&mut self, work: impl FnOnce(Arc<Handle>) -> F)
    where
        F: Future<Output = Result<Completion>> + Send + 'static,
    {
        self.unread.clear();
        self.in_progress = Some(inline::start(work(Arc::clone(&self.handle))));
    }

    /// The outcome of the operation that is in progress, if there is one.
    fn poll_done(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<Completion>>> {
        if let Some(StartOutcome::Waiting(task)) = &mut self.in_progress {
            let outcome = ready!(Pin::new(task).poll(context));
            self.in_progress = Some(StartOutcome::Done(outcome));
        }
        let Some(outcome) = self
            .in_progress
            .take()
            .and_then(StartOutcome::done)
            .map(Result::flatten)
        else {
            return Poll::Ready(Ok(None));
        };
        if let Ok(Completion::Moved(position)) = outcome {
            self.position = position;
        }
        Poll::Ready(outcome.map(Some).map_err(at(&self.path)))
    }
}

async fn open_handle(client: &Client, caller: Caller, path: &Path, options: OpenOptions) -> Result<Handle> {
    let (mode, umask) = (options.mode, UMASK);
    let last = if options.create_new {
        LastLink::Keep
    } else {
        LastLink::Follow
    };
    for _ in 0..CREATE_ATTEMPTS {
        let (parent, name) = walk(client, path, last).await?.place(ErrorCode::IsDirectory)?;
        if !options.create_new {
            match client.lookup(parent, &name).await {
                Err(error) if error.code == ErrorCode::NotFound && options.create => {}
                found => match Handle::of_existing(client, caller, found?.inode, options.open).await {
                    // Another mount has replaced the file since the lookup.
                    Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => continue,
                    opened => return opened,
                },
            }
        }
        if ends_with_slash(path) {
            return Err(ErrorCode::IsDirectory.into());
        }
        let (file, id) = match client
            .create(caller, parent, &name, NewMode { mode, umask }, IfExists::Fail)
            .await
        {
            Err(error) if error.code == ErrorCode::Exists && !options.create_new => continue,
            created => created?,
        };
        let handle = Handle::new(client, id, file.inode);
        if !options.open.append {
            return Ok(handle);
        }
        let appending = OpenMode {
            truncate: false,
            ..options.open
        };
        return Handle::of_existing(client, caller, file.inode, appending).await;
    }
    Err(ErrorCode::Busy.into())
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.mode.read {
            return Poll::Ready(Err(at(&self.path)(Reason::NotForReading(self.handle.inode).into())));
        }
        while self.unread.is_empty() && buffer.remaining() > 0 {
            if let Some(Completion::Read(bytes)) = ready!(self.poll_done(context))? {
                self.unread = bytes;
                break;
            }
            let (offset, size) = (self.position, buffer.remaining().min(TRANSFER_MAX) as u32);
            self.begin(|handle| async move { handle.client.read(handle.id, offset, size).await.map(Completion::Read) });
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(count));
        self.position += count as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for File {
    /// Takes the bytes at once, so a caller may give up waiting. The next call reports a failure.
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.check_writable()?;
        ready!(self.poll_done(context))?;
        let (offset, count) = (self.position, data.len().min(TRANSFER_MAX));
        let data = Bytes::copy_from_slice(&data[..count]);
        if self.caller.uid != 0 {
            self.handle.client.write_drops_privileges(self.handle.id);
        }
        self.begin(|handle| async move {
            handle
                .client
                .write(handle.id, offset, data)
                .await
                .map(|_| Completion::Written)
        });
        if matches!(self.in_progress, Some(StartOutcome::Done(_))) {
            ready!(self.poll_done(context))?;
        }
        if !self.mode.append {
            self.position = offset.saturating_add(count as u64);
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !matches!(ready!(self.poll_done(context))?, Some(Completion::Flushed)) {
            self.begin(|handle| async move { handle.client.flush(handle.id).await.map(|()| Completion::Flushed) });
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        if self.in_progress.is_some() {
            return Err(io::Error::other("call poll_complete before start_seek"));
        }
        let position = self.position;
        self.begin(|handle| async move {
            let (from, by) = match to {
                SeekFrom::Start(offset) => (offset, 0),
                SeekFrom::Current(by) => (position, by),
                SeekFrom::End(by) => (handle.client.attributes(handle.inode).await?.length_bytes, by),
            };
            let target = from.checked_add_signed(by).filter(|&it| i64::try_from(it).is_ok());
            Ok(Completion::Moved(target.ok_or(ErrorCode::InvalidArgument)?))
        });
        Ok(())
    }

    fn poll_complete(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        ready!(self.poll_done(context))?;
        Poll::Ready(Ok(self.position))
    }
}
