//! An open directory. Everything in both trees is reached from one, by a single name. So no path
//! gets too long, and a user who swaps a directory for a symlink cannot lead root elsewhere.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Dir, Mode, OFlags};
use rustix::io::Errno;

#[derive(Debug)]
pub(super) struct Directory(File);

impl Directory {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        open_to_read(path, OFlags::DIRECTORY).map(Self)
    }

    pub(super) fn reopen(&self) -> io::Result<Self> {
        Self::open(&self.own_path())
    }

    /// Opens a directory below this one, and follows no symlink on the way.
    pub(super) fn descend(&self, path: &Path) -> io::Result<Self> {
        path.iter()
            .try_fold(self.reopen()?, |above, name| Self::open(&above.at(name)))
    }

    /// A short path of the entry with this name. It is valid while the directory is open.
    pub(super) fn at(&self, name: impl AsRef<OsStr>) -> PathBuf {
        path_of(&self.0).join(name.as_ref())
    }

    pub(super) fn own_path(&self) -> PathBuf {
        self.at(".")
    }

    pub(super) const fn file(&self) -> &File {
        &self.0
    }

    pub(super) fn listing(&self) -> io::Result<Listing> {
        Ok(Listing(Dir::read_from(&self.0)?))
    }
}

/// What identifies a file on this machine.
pub(super) fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

/// A path that leads to the open file itself, whatever has happened to its name.
pub(super) fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Opens without following a symlink, and without changing the access time if the caller may ask
/// for that.
pub(super) fn open_to_read(path: &Path, flags: OFlags) -> io::Result<File> {
    let open = |more| {
        let flags = flags | more | OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        rustix::fs::open(path, flags, Mode::empty())
    };
    match open(OFlags::NOATIME) {
        Err(Errno::PERM) => Ok(open(OFlags::empty())?.into()),
        opened => Ok(opened?.into()),
    }
}

/// The names in a directory, each with the type that the directory knows of it.
#[derive(Debug)]
pub(super) struct Listing(Dir);

impl Iterator for Listing {
    type Item = io::Result<(OsString, rustix::fs::FileType)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.find_map(|entry| match entry {
            Ok(entry) => {
                let name = OsStr::from_bytes(entry.file_name().to_bytes());
                (name != "." && name != "..").then(|| Ok((name.to_owned(), entry.file_type())))
            }
            Err(error) => Some(Err(error.into())),
        })
    }
}
