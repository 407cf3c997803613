//! What the block log asks of a disk; see the parent module for what it may assume.

use std::borrow::Cow;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use dfs_common::{DiskCall, Meaning, Scarce};

/// The contents of a file, produced while it is written.
pub type Pieces<'a, 'b> = &'a mut dyn Iterator<Item = io::Result<Cow<'b, [u8]>>>;

/// A directory on a disk. Calls block and may come from any thread.
pub trait Disk: Send + Sync + 'static {
    /// Creates file `name` with `size_bytes` zeros and reserves all its space, or fails and leaves
    /// nothing behind. Nothing is written yet: the first sync of each part also commits its
    /// extents.
    ///
    /// # Errors
    /// See [`meaning`]: after most of them the disk can still be trusted.
    fn create(&self, name: &str, size_bytes: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// The same without touching the disk. If the file is missing, its first use fails.
    fn open_later(&self, name: &str) -> Arc<dyn DiskFile>;
    /// Names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Creates or replaces `name` with the contents `parts`, all or nothing: temporary file, sync,
    /// rename, sync of the directory.
    fn replace(&self, name: &str, parts: &[&[u8]]) -> io::Result<()> {
        self.replace_from(name, &mut parts.iter().map(|&part| Ok(part.into())))
    }
    /// The same for a file that is too large to keep in memory. A failed piece ends it.
    fn replace_from(&self, name: &str, pieces: Pieces<'_, '_>) -> io::Result<()>;
    /// Writes `name` on a failing disk, even if it does not become durable. Until a reboot, a later
    /// start can still read it from the page cache.
    fn leave(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Reads a whole file.
    fn read_file(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Makes created and removed names durable.
    fn sync_directory(&self) -> io::Result<()>;
}

/// An open file of a [`Disk`].
pub trait DiskFile: Send + Sync {
    /// Writes all of `parts`, one after the other, at `offset`; never beyond the size with which
    /// the file was created.
    fn write_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()>;
    /// Fills `into`; a file that ends before that is `UnexpectedEof`.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
    /// Like [`Self::read_at`], into a new buffer.
    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.read_at(offset, &mut bytes).map(|()| bytes)
    }
    fn size_bytes(&self) -> io::Result<u64>;
    fn sync_data(&self) -> io::Result<()>;
    /// Keeps the file open until [`Self::let_close`]. Writes to a file that stays open need no
    /// descriptor, and so cannot fail for want of one.
    fn keep_open(&self) -> io::Result<()> {
        Ok(())
    }
    fn let_close(&self) {}
    /// Advises that these bytes are durable, and will not be read soon.
    fn evict(&self, _bytes: Range<u64>) {}
}

/// What an error from this kind of call says about the disk.
pub fn meaning(call: DiskCall, error: &io::Error) -> Meaning {
    match error.raw_os_error() {
        Some(errno) => dfs_common::errno::meaning(call, errno),
        // Errors that this crate creates have no errno.
        None if error.kind() == io::ErrorKind::StorageFull && call != DiskCall::Sync => Meaning::NotNow(Scarce::Space),
        None => Meaning::Broken,
    }
}
