//! Reads and writes open files, and changes which of their bytes take up space.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::wire::namespace::{Attributes, Caller};
use dfs_common::{ErrorCode, FileHandleId, Result};
use dfs_file::write_call::WriteKind;
use dfs_metrics::Count;
use tokio::time::Instant;

use super::{Client, detached};
use crate::data::allocate::{Allocation, check_room};
use crate::data::holes::Seek;
use crate::data::share::{Sharing, SourceVolume};
use crate::data::writer::too_big;
use crate::kernel::Kernel;

/// How long a request for the space that a file uses waits for its chains.
const HOLES_WAIT: Duration = Duration::from_secs(1);

impl Client {
    /// Frees what the handle has read ahead. Its reads then fetch only what they need.
    #[doc(hidden)]
    pub fn stop_read_ahead(&self, handle: FileHandleId) {
        let open = self.mount().find_handle(handle);
        if let Some(open) = open {
            let mut ahead = open.ahead.lock();
            ahead.clear();
            ahead.is_off = true;
        }
    }

    #[doc(hidden)]
    pub fn resume_read_ahead(&self, handle: FileHandleId) {
        let open = self.mount().find_handle(handle);
        if let Some(open) = open {
            open.ahead.lock().is_off = false;
        }
    }

    /// Reads at most `size` bytes; fewer only at the end of the file.
    ///
    /// ```no_run
    /// # use dfs_common::{FileHandleId, Result};
    /// # async fn example(client: dfs_client::Client, handle: FileHandleId) -> Result<()> {
    /// let mut content = Vec::new();
    /// loop {
    ///     let part = client.read(handle, content.len() as u64, 1 << 20).await?;
    ///     if part.is_empty() {
    ///         break;
    ///     }
    ///     content.extend_from_slice(&part);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn read(&self, handle: FileHandleId, offset: u64, size: u32) -> Result<Bytes> {
        let mount = self.mount();
        loop {
            let open = self.handle(handle).await?;
            match mount.read(&open, offset, size, mount.deadline()).await {
                Err(_) if self.has_slept(&open) => {}
                outcome => return outcome,
            }
        }
    }

    /// Like [`Client::read`], for pages that the kernel is going to cache. If another mount changes
    /// them, the kernel is told to drop them.
    pub async fn read_pages(&self, handle: FileHandleId, offset: u64, size: u32) -> Result<Bytes> {
        let mount = self.mount();
        loop {
            let open = self.handle(handle).await?;
            match Kernel::read_pages(mount, &open, offset, size).await {
                Err(_) if self.has_slept(&open) => {}
                outcome => return outcome,
            }
        }
    }

    /// Writes all of `data`. An appending handle writes at the end of the file, whatever `offset`
    /// is.
    pub async fn write(&self, handle: FileHandleId, offset: u64, data: Bytes) -> Result<u32> {
        self.write_from(handle, (offset, &data), None).await
    }

    /// Like [`Client::write`], at `offset` even if the handle was opened for appending.
    pub async fn write_at(&self, handle: FileHandleId, offset: u64, data: Bytes) -> Result<u32> {
        self.write_from(handle, (offset, &data), Some(WriteKind::AtOffset))
            .await
    }

    /// Like [`Client::write`], at the end even if the handle was not opened for appending. `offset`
    /// is where the caller's cache has put the data.
    pub async fn write_at_end(&self, handle: FileHandleId, offset: u64, data: Bytes) -> Result<u32> {
        self.write_from(handle, (offset, &data), Some(WriteKind::Append)).await
    }

    /// Writes back pages that a program has changed through a memory mapping. Bytes that the
    /// program has not changed do not replace what other mounts have written there.
    pub async fn write_mapped(&self, handle: FileHandleId, offset: u64, data: Bytes) -> Result<u32> {
        self.write_from(handle, (offset, &data), Some(WriteKind::Mapping)).await
    }

    /// Without a `kind`, the handle decides whether it appends.
    async fn write_from(&self, handle: FileHandleId, bytes: (u64, &Bytes), kind: Option<WriteKind>) -> Result<u32> {
        let handle = self.handle(handle).await?;
        let kind = kind.unwrap_or(if handle.mode.append {
            WriteKind::Append
        } else {
            WriteKind::AtOffset
        });
        self.mount().session.check_writable([])?;
        // A paused mount still serves callbacks, for which its kernel writes pages back.
        // Their fsync waits instead.
        let _unpaused = match kind {
            WriteKind::Mapping => None,
            _ => Some(self.mount().session.unpaused().await),
        };
        let deadline = self.mount().deadline();
        self.mount().write(&handle, bytes, kind, deadline).await
    }

    /// Must be called before a write by a process without privileges. The file then loses setuid
    /// and setgid when the write is committed, even if another mount has set them since this one
    /// last knew its mode.
    pub fn write_drops_privileges(&self, handle: FileHandleId) {
        if let Ok(handle) = self.mount().handle(handle) {
            handle.file.inner.lock().note_unprivileged_write();
        }
    }

    /// Bytes of storage that a file uses in each replica. Without holes that is its length.
    pub async fn allocated_bytes(&self, attributes: &Attributes) -> Result<u64> {
        let deadline = Instant::now() + HOLES_WAIT;
        self.mount().allocated_bytes(attributes, deadline).await
    }

    /// The first offset at or after `offset` that has data, or lies in a hole (the end of the file
    /// counts as one). `None` if there is none, or if the file ends before `offset`.
    pub async fn seek(&self, handle: FileHandleId, offset: u64, what: Seek) -> Result<Option<u64>> {
        let handle = self.handle(handle).await?;
        let deadline = self.mount().deadline();
        self.mount().seek(&handle.file, offset, what, deadline).await
    }

    /// fallocate(2): announces that `bytes` bytes from `offset` on will be written.
    ///
    /// # Errors
    /// [`NoSpace`](dfs_common::ErrorCode::NoSpace) if the cluster has less free space than that
    /// now, and `QuotaExceeded` at a limit. No space is reserved for the file.
    pub async fn allocate(
        &self,
        caller: Caller,
        handle: FileHandleId,
        (offset, bytes): (u64, u64),
        how: Allocation,
    ) -> Result<()> {
        let handle = self.handle(handle).await?;
        let mount = Arc::clone(self.mount());
        let file = Arc::clone(&handle.file);
        let mut free_bytes = self.stat_fs(file.inode).await?.free_bytes;
        // Other mounts may have truncated the file since this mount last knew its length.
        if !mount.knows_end(&file) {
            mount.refresh(&file, mount.deadline()).await?;
        }
        let length = file.length();
        if check_room((offset, bytes), length, free_bytes).is_err_and(|it| it.code == dfs_common::ErrorCode::NoSpace) {
            mount.await_room(&file, offset + bytes).await?;
            free_bytes = self.stat_fs(file.inode).await?.free_bytes;
        }
        let end = check_room((offset, bytes), length, free_bytes)?;
        if end > file.layout().max_length_bytes() {
            return Err(too_big(&file, end));
        }
        if how == Allocation::KeepSize || end <= length {
            return Ok(());
        }
        detached(async move {
            let _unpaused = mount.session.unpaused().await;
            let _used = mount.using(&file);
            mount.grow_to(&file, caller, end, mount.deadline()).await
        })
        .await
    }

    /// fallocate(2) with `FALLOC_FL_PUNCH_HOLE`: `bytes` bytes from `offset` on read as zeros and
    /// take no room. The file keeps its length. Everything that was written to it is synced first.
    ///
    /// # Errors
    /// As for [`Client::fsync`]. A part of the range may be zeros already.
    pub async fn punch(&self, caller: Caller, handle: FileHandleId, (offset, bytes): (u64, u64)) -> Result<()> {
        let handle = self.handle(handle).await?;
        let mount = Arc::clone(self.mount());
        let file = Arc::clone(&handle.file);
        let range = offset..offset.saturating_add(bytes);
        detached(async move {
            let _unpaused = mount.session.unpaused().await;
            let _used = mount.using(&file);
            match mount.punch(&file, caller, range.clone()).await {
                // A clone has room for few holes in what it shows of its base.
                Err(error) if error.code == ErrorCode::NotSupported => mount.write_zeros(&handle, range).await,
                outcome => outcome,
            }
        })
        .await
    }

    /// Makes `target` show these bytes of `source` at the same offsets, without copying them. Later
    /// changes of one file do not affect the other. The range must begin at a multiple of 4 KiB,
    /// and not before the end of `target`.
    ///
    /// Returns how many bytes are shared, which is fewer at the end of `source`. `None`: the caller
    /// has to copy them. That is also the way on after an error.
    pub async fn share(
        &self,
        caller: Caller,
        (source, target): (FileHandleId, FileHandleId),
        range: Range<u64>,
        sharing: Sharing,
    ) -> Result<Option<u64>> {
        self.share_from(caller, (source, target), range, (sharing, SourceVolume::Same))
            .await
    }

    /// Like [`Client::share`] with [`Sharing::IfLarge`], where `source` may be in another volume.
    /// The cluster allows that only to administrators, and after the upgrade from aee6836f is
    /// finalized. It refuses others with `OtherVolume`.
    pub async fn share_across_volumes(
        &self,
        caller: Caller,
        (source, target): (FileHandleId, FileHandleId),
        range: Range<u64>,
    ) -> Result<Option<u64>> {
        self.share_from(caller, (source, target), range, (Sharing::IfLarge, SourceVolume::Any))
            .await
    }

    async fn share_from(
        &self,
        caller: Caller,
        (source, target): (FileHandleId, FileHandleId),
        range: Range<u64>,
        (sharing, volume): (Sharing, SourceVolume),
    ) -> Result<Option<u64>> {
        let (source, target) = (self.handle(source).await?, self.handle(target).await?);
        let mount = Arc::clone(self.mount());
        mount.session.check_writable([target.file.inode])?;
        if !source.mode.read || !target.mode.write || target.mode.append {
            return Ok(None);
        }
        let sharing = if target.mode.direct { Sharing::Always } else { sharing };
        detached(async move {
            let _unpaused = mount.session.unpaused().await;
            let (files, start) = ((&source.file, &target.file), range.start);
            let _used = (mount.using(files.0), mount.using(files.1));
            let shared = Box::pin(mount.share(caller, files, range, (sharing, volume)))
                .await?
                .map(|end| end - start);
            Count::SharedBytes.add(shared.unwrap_or(0));
            Ok(shared)
        })
        .await
    }
}
