//! Reads files of this machine, for both ends of a copy. The calls block their thread.
//!
//! Everything is reached from an open directory, by a single name. So no path gets too long, and a
//! user who swaps a directory for a symlink cannot lead root elsewhere.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use dfs_common::wire::namespace::FileKind;
use dfs_common::{InodeId, Owner, Timestamp, ValidName};
use rustix::fs::{self, FileType, Mode, OFlags, SeekFrom};
use rustix::io::Errno;

use crate::copy::{Content, FileId, Inode, Kind, Run, runs_without_zeros};
use crate::error::{Error, Result};
use crate::format::{PAGE_ENTRIES, PIECE_BYTES};

/// Linux allows no longer value, and no longer list of names.
const XATTR_BYTES_MAX: usize = 64 << 10;

/// A path that leads to the open inode itself, whatever has happened to its name.
pub(crate) fn path_of(descriptor: &impl AsFd) -> PathBuf {
    format!("/proc/self/fd/{}", descriptor.as_fd().as_raw_fd()).into()
}

/// It is valid while the directory is open.
pub(crate) fn path_in(directory: &File, name: &[u8]) -> PathBuf {
    path_of(directory).join(OsStr::from_bytes(name))
}

/// Follows no symlink, and does not wait if somebody has replaced a file by a FIFO.
pub(crate) fn open(directory: &File, name: &[u8], flags: OFlags) -> Result<File, Errno> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
    fs::openat(directory, name, flags, Mode::RUSR | Mode::WUSR).map(File::from)
}

/// Leaves the access time alone if the caller may ask for that.
pub(crate) fn open_to_read(directory: &File, name: &[u8], flags: OFlags) -> Result<File, Errno> {
    match open(directory, name, flags | OFlags::NOATIME) {
        Err(Errno::PERM) => open(directory, name, flags),
        opened => opened,
    }
}

pub(crate) fn id_of(metadata: &Metadata) -> FileId {
    FileId {
        device: metadata.dev(),
        inode: InodeId(metadata.ino()),
    }
}

/// Without extended attributes. `path` is read only for a symlink.
pub(crate) fn describe(metadata: &Metadata, path: &Path) -> io::Result<Inode> {
    let special = |kind| Kind::Special {
        kind,
        rdev: metadata.rdev() as u32,
    };
    let kind = match FileType::from_raw_mode(metadata.mode()) {
        FileType::RegularFile => Kind::File { length: metadata.len() },
        FileType::Directory => Kind::Directory,
        FileType::Symlink => Kind::Symlink(std::fs::read_link(path)?.into_os_string().into_vec()),
        FileType::BlockDevice => special(FileKind::BlockDevice),
        FileType::CharacterDevice => special(FileKind::CharDevice),
        FileType::Socket => special(FileKind::Socket),
        FileType::Fifo | FileType::Unknown => special(FileKind::Fifo),
    };
    let time = |seconds, nanos: i64| Timestamp::from_parts(seconds, nanos.unsigned_abs() as u32);
    let (uid, gid) = (metadata.uid(), metadata.gid());
    Ok(Inode {
        id: id_of(metadata),
        names: metadata.nlink() as u32,
        kind,
        change: None,
        owner: Some(Owner { uid, gid }),
        mode: metadata.mode() & 0o7777,
        atime: time(metadata.atime(), metadata.atime_nsec()),
        mtime: time(metadata.mtime(), metadata.mtime_nsec()),
        ctime: Some(time(metadata.ctime(), metadata.ctime_nsec())),
        xattrs: BTreeMap::new(),
        policy: None,
        access: None,
        volume: None,
    })
}

/// Extended attributes that are left out, by the beginnings of their names.
#[derive(Clone, Debug, Default)]
pub struct XattrFilter(pub Vec<String>);

impl XattrFilter {
    pub fn has(&self, name: &[u8]) -> bool {
        self.0.iter().any(|prefix| name.starts_with(prefix.as_bytes()))
    }
}

/// `path` must not end in a symlink other than those of `/proc/self/fd`.
pub(crate) fn xattr_names(path: &Path) -> Result<Vec<Vec<u8>>, Errno> {
    let names = match fetch(|buffer| fs::listxattr(path, buffer)) {
        Err(Errno::OPNOTSUPP) => Vec::new(),
        names => names?,
    };
    let names = names.split(|&byte| byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(<[u8]>::to_vec).collect())
}

/// Those of the names that it has.
pub(crate) fn xattrs(path: &Path, names: impl Iterator<Item = Vec<u8>>) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, Errno> {
    let mut all = BTreeMap::new();
    for name in names {
        match fetch(|buffer| fs::getxattr(path, &name[..], buffer)) {
            Err(Errno::NODATA | Errno::OPNOTSUPP) => {}
            value => drop(all.insert(name, value?)),
        }
    }
    Ok(all)
}

/// Tries a small buffer first, because the kernel allocates and clears one of the same size.
fn fetch(call: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> Result<Vec<u8>, Errno> {
    let with = |size| {
        let mut buffer = vec![0; size];
        let length = call(&mut buffer)?;
        Ok(buffer[..length].to_vec())
    };
    match with(1024) {
        Err(Errno::RANGE) => with(XATTR_BYTES_MAX),
        fetched => fetched,
    }
}

/// The names in a directory.
pub(crate) struct NameReader(fs::Dir);

impl NameReader {
    pub(crate) fn open(directory: &File) -> Result<Self, Errno> {
        fs::Dir::new(open_to_read(directory, b".", OFlags::DIRECTORY)?).map(Self)
    }

    /// Empty at the end.
    pub(crate) fn page(&mut self) -> Result<Vec<ValidName>, Errno> {
        let mut names = Vec::new();
        while names.len() < PAGE_ENTRIES
            && let Some(entry) = self.0.next().transpose()?
        {
            match entry.file_name().to_bytes() {
                b"." | b".." => {}
                name => names.push(ValidName::new(name).map_err(|_| Errno::NAMETOOLONG)?),
            }
        }
        Ok(names)
    }
}

/// How the holes of a file are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holes {
    /// Its file system reports them, or at least that the file is smaller than it is long.
    Reported,
    /// Every block of zeros counts as one.
    Zeros,
}

pub(crate) struct LocalContent {
    file: File,
    length: u64,
    holes: Holes,
    /// Says which end of the copy has failed.
    failed: fn(io::Error) -> Error,
}

impl LocalContent {
    pub(crate) fn new(file: File, holes: Holes, failed: fn(io::Error) -> Error) -> Result<Self> {
        let metadata = file.metadata().map_err(failed)?;
        let mut content = Self {
            file,
            length: metadata.len(),
            holes,
            failed,
        };
        if metadata.blocks() * 512 < content.length && content.next_hole(0) == content.length {
            content.holes = Holes::Zeros;
        }
        Ok(content)
    }

    /// A file system that cannot tell has data everywhere.
    fn next_data(&self, offset: u64) -> u64 {
        match fs::seek(&self.file, SeekFrom::Data(offset)) {
            Ok(data) => data.max(offset),
            Err(Errno::NXIO) => self.length,
            Err(_) => offset,
        }
    }

    /// The end of the data that begins at `offset`.
    fn next_hole(&self, offset: u64) -> u64 {
        let hole = fs::seek(&self.file, SeekFrom::Hole(offset)).ok();
        hole.filter(|&hole| hole > offset)
            .map_or(self.length, |hole| hole.min(self.length))
    }

    /// Less if the file has become shorter.
    fn read_run(&self, offset: u64, end: u64) -> io::Result<Bytes> {
        let (mut bytes, mut count) = (vec![0; (end - offset) as usize], 0);
        while count < bytes.len() {
            match self.file.read_at(&mut bytes[count..], offset + count as u64) {
                Ok(0) => break,
                Ok(more) => count += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        bytes.truncate(count);
        Ok(bytes.into())
    }
}

#[async_trait]
impl Content for LocalContent {
    fn next(&self, index: u64) -> Option<u64> {
        let start = index.checked_mul(PIECE_BYTES).filter(|&start| start < self.length)?;
        let data = if start == 0 { 0 } else { self.next_data(start) };
        (data < self.length).then_some(data / PIECE_BYTES)
    }

    async fn read(&self, index: u64) -> Result<Vec<Run>> {
        let (mut runs, mut from) = (Vec::new(), index * PIECE_BYTES);
        let end = self.length.min(from + PIECE_BYTES);
        while from < end
            && let offset = self.next_data(from)
            && offset < end
        {
            from = self.next_hole(offset).min(end);
            let bytes = self.read_run(offset, from).map_err(self.failed)?;
            match self.holes {
                Holes::Reported => runs.push(Run { offset, bytes }),
                Holes::Zeros => runs.extend(runs_without_zeros(offset, &bytes)),
            }
        }
        Ok(runs)
    }
}
