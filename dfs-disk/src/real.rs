//! The real disk: a directory in a Linux file system.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dfs_metrics::{DISK, DiskOperation};
use dfs_tasks::inline;
use rustix::buffer::spare_capacity;
use rustix::fs::{Advice, FallocateFlags, fadvise};
use rustix::io::ReadWriteFlags;

use super::files::{OpenFiles, Segment};
use super::interface::{Disk, DiskFile, Pieces};

/// Buffers in one vectored write; the log uses three or four, the kernel takes 1024.
const MAX_PARTS: usize = 16;

/// A read up to this size first tries the page cache, on the thread that asks.
const CACHED_READ_MAX_BYTES: usize = 80 << 10;

#[derive(Debug)]
pub struct RealDisk {
    directory: PathBuf,
    /// The open directory, so that syncing it needs no new descriptor.
    handle: File,
    files: Arc<OpenFiles>,
}

impl RealDisk {
    /// Opens the directory; creates it if it is missing.
    pub fn open(directory: impl Into<PathBuf>) -> io::Result<Self> {
        let directory = directory.into();
        std::fs::create_dir_all(&directory)?;
        if let Some(parent) = directory.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            sync_directory(parent)?;
        }
        let handle = File::open(&directory)?;
        Ok(Self {
            directory,
            handle,
            files: Arc::default(),
        })
    }

    /// Makes the kernel drop its cached pages of these files, except for those that are not on the
    /// medium yet.
    pub fn forget_cached(&self) -> io::Result<()> {
        for entry in std::fs::read_dir(&self.directory)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let file = self.files.with_room(|| File::open(entry.path()))?;
                fadvise(&file, 0, None, Advice::DontNeed)?;
            }
        }
        Ok(())
    }

    pub fn remove_if_there(&self, name: &str) -> io::Result<()> {
        match std::fs::remove_file(self.path(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

/// Space that is left to other programs: the size of the file system divided by this, within the
/// bounds below. They (a metadata server, logs, the operating system) suffer more from a full disk
/// than a storage node, which returns ENOSPC and continues.
const FLOOR_FRACTION: u64 = 20;
const FLOOR_MIN_BYTES: u64 = 128 << 20;
const FLOOR_MAX_BYTES: u64 = 4 << 30;

/// Bytes that may still be taken from the file system of `directory`.
pub fn usable_bytes(directory: &Path) -> io::Result<u64> {
    Ok(above_floor(directory)?.unwrap_or(0))
}

/// Free bytes beyond those that are left to other programs; `None` if some of those are taken.
fn above_floor(directory: &Path) -> io::Result<Option<u64>> {
    let stat = rustix::fs::statvfs(directory)?;
    let total = stat.f_blocks.saturating_mul(stat.f_frsize);
    let floor = (total / FLOOR_FRACTION)
        .clamp(FLOOR_MIN_BYTES, FLOOR_MAX_BYTES)
        .min(total / 4);
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize).checked_sub(floor))
}

/// A large file is synced in pieces of this size. The log's syncs wait for all that the disk has
/// been given, and the checkpoint of a full disk has hundreds of megabytes.
const UNSYNCED_MAX_BYTES: usize = 4 << 20;

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn write_pieces(file: &mut File, pieces: Pieces<'_, '_>) -> io::Result<()> {
    let mut unsynced = 0;
    for piece in pieces {
        for part in piece?.chunks(UNSYNCED_MAX_BYTES) {
            file.write_all(part)?;
            unsynced += part.len();
            if unsynced >= UNSYNCED_MAX_BYTES {
                file.sync_data()?;
                unsynced = 0;
            }
        }
    }
    file.sync_all()
}

impl Disk for RealDisk {
    fn create(&self, name: &str, size_bytes: u64) -> io::Result<Arc<dyn DiskFile>> {
        if usable_bytes(&self.directory)? < size_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let path = self.path(name);
        let file = self.files.with_room(|| {
            let mut options = OpenOptions::new();
            options.read(true).write(true).create(true).truncate(true).open(&path)
        })?;
        let reserved = reserve(&self.directory, &file, size_bytes).and_then(|()| self.handle.sync_all());
        if let Err(error) = reserved {
            // Report the first error. If the file cannot be removed, the next start finds and
            // reuses it.
            let _ = std::fs::remove_file(&path);
            return Err(error);
        }
        Ok(Arc::new(RealFile(self.files.segment(path, Some(file)))))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path(name);
        let file = self
            .files
            .with_room(|| OpenOptions::new().read(true).write(true).open(&path))?;
        Ok(Arc::new(RealFile(self.files.segment(path, Some(file)))))
    }

    fn open_later(&self, name: &str) -> Arc<dyn DiskFile> {
        Arc::new(RealFile(self.files.segment(self.path(name), None)))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files
            .with_room(|| std::fs::read_dir(&self.directory))?
            .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.path(name))
    }

    fn replace_from(&self, name: &str, pieces: Pieces<'_, '_>) -> io::Result<()> {
        let temporary = self.path(&format!("{name}.tmp"));
        let mut file = self.files.with_room(|| File::create(&temporary))?;
        if let Err(error) = write_pieces(&mut file, pieces) {
            // It may have taken the last space of the disk.
            let _ = std::fs::remove_file(&temporary);
            return Err(error);
        }
        std::fs::rename(&temporary, self.path(name))?;
        self.handle.sync_all()
    }

    fn leave(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = self.files.with_room(|| File::create(self.path(name)))?;
        file.write_all(bytes)?;
        // These syncs may fail: the next reader reads the same page cache.
        let _ = file.sync_all();
        let _ = self.handle.sync_all();
        Ok(())
    }

    fn read_file(&self, name: &str) -> io::Result<Vec<u8>> {
        self.files.with_room(|| std::fs::read(self.path(name)))
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.handle.sync_all()
    }
}

fn reserve(directory: &Path, file: &File, size_bytes: u64) -> io::Result<()> {
    rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size_bytes)?;
    // Another node on this file system may have counted on the same room. That is not rare: the
    // replicas of a chain need their next segments at the same moment.
    if above_floor(directory)?.is_none() {
        return Err(io::ErrorKind::StorageFull.into());
    }
    // fdatasync of the contents can be relied upon only once size and extents are on the medium.
    file.sync_all()
}

#[derive(Debug)]
struct RealFile(Arc<Segment>);

impl DiskFile for RealFile {
    fn write_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        DISK.measure(DiskOperation::Write, || {
            self.0.write(|file| write_all_at(file, offset, parts))
        })
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        DISK.measure(DiskOperation::Read, || {
            self.0.read(|file| {
                if into.len() <= CACHED_READ_MAX_BYTES && read_cached(file, offset, into) {
                    return Ok(());
                }
                inline::blocking(|| file.read_exact_at(into, offset))
            })
        })
    }

    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        if length <= CACHED_READ_MAX_BYTES {
            let mut bytes = vec![0; length];
            return self.read_at(offset, &mut bytes).map(|()| bytes);
        }
        DISK.measure(DiskOperation::Read, || {
            self.0.read(|file| inline::blocking(|| read_new(file, offset, length)))
        })
    }

    fn size_bytes(&self) -> io::Result<u64> {
        self.0.read(|file| Ok(file.metadata()?.len()))
    }

    fn sync_data(&self) -> io::Result<()> {
        DISK.measure(DiskOperation::Sync, || self.0.sync())
    }

    fn keep_open(&self) -> io::Result<()> {
        self.0.keep_open()
    }

    fn let_close(&self) {
        self.0.let_close();
    }

    fn evict(&self, bytes: Range<u64>) {
        // No length would mean the rest of the file. After a failure, the pages only stay cached.
        if let length @ Some(_) = NonZeroU64::new(bytes.end - bytes.start) {
            let _ = self
                .0
                .read(|file| Ok(fadvise(file, bytes.start, length, Advice::DontNeed)?));
        }
    }
}

/// Reads without waiting for the disk. Returns whether the page cache had everything.
fn read_cached(file: &File, offset: u64, into: &mut [u8]) -> bool {
    let length = into.len();
    rustix::io::preadv2(file, &mut [IoSliceMut::new(into)], offset, ReadWriteFlags::NOWAIT) == Ok(length)
}

/// Reads into memory that is not filled with zeros first.
fn read_new(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let at = offset + bytes.len() as u64;
        match rustix::io::pread(file, spare_capacity(&mut bytes), at) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    bytes.truncate(length);
    Ok(bytes)
}

fn write_all_at(file: &File, mut offset: u64, parts: &[&[u8]]) -> io::Result<()> {
    for parts in parts.chunks(MAX_PARTS) {
        let mut slices = [IoSlice::new(&[]); MAX_PARTS];
        for (slice, part) in slices.iter_mut().zip(parts) {
            *slice = IoSlice::new(part);
        }
        let mut left = &mut slices[..parts.len()];
        // A signal or a full disk may cut a write short. The next attempt shows which it was.
        while left.iter().any(|slice| !slice.is_empty()) {
            let written = match rustix::io::pwritev(file, left, offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => written,
                Err(rustix::io::Errno::INTR) => continue,
                Err(error) => return Err(error.into()),
            };
            offset += written as u64;
            IoSlice::advance_slices(&mut left, written);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_synced_in_pieces_is_whole() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        let long: Vec<u8> = (0..=250).cycle().take(2 * UNSYNCED_MAX_BYTES + 1).collect();
        let parts: [&[u8]; 4] = [b"head", &long, b"", &long[..UNSYNCED_MAX_BYTES]];
        disk.replace("checkpoint", &parts).unwrap();
        let is_whole = disk.read_file("checkpoint").unwrap() == parts.concat();
        assert!(is_whole);
    }

    #[test]
    fn a_failed_replacement_keeps_the_file_and_takes_no_space() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        disk.replace("checkpoint", &[b"old"]).unwrap();
        let pieces = [Ok(b"new"[..].into()), Err(io::ErrorKind::StorageFull.into())];
        disk.replace_from("checkpoint", &mut pieces.into_iter()).unwrap_err();
        assert_eq!(disk.list().unwrap(), ["checkpoint"]);
        assert_eq!(disk.open_later("checkpoint").read_vec(0, 3).unwrap(), b"old");
    }
}
