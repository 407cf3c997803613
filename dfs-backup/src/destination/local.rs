//! A directory of this machine. It has no place for access lists, policies and volumes.
//!
//! The calls block their thread, which only this restore uses.

use std::ffi::OsStr;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_common::wire::namespace::FileKind;
use dfs_common::{Timestamp, ValidName};
use rustix::fs::{self, AtFlags, FallocateFlags, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use super::{ACLS, Directory, File, Found};
use crate::error::{Error, Result};
use crate::format::{Body, Node};

const UNFOLLOWED: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC);
const SET_ID: u32 = 0o6000;

#[derive(Clone)]
struct Local {
    top: Arc<OwnedFd>,
    own: Arc<OwnedFd>,
}

pub fn local_directory(path: &Path) -> Result<Arc<dyn Directory>> {
    let top = Arc::new(fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?);
    Ok(Arc::new(Local {
        own: Arc::clone(&top),
        top,
    }))
}

fn open_directory(parent: &OwnedFd, name: &[u8]) -> Result<OwnedFd, Errno> {
    fs::openat(parent, name, OFlags::DIRECTORY | UNFOLLOWED, Mode::empty())
}

fn path_of(descriptor: &impl std::os::fd::AsFd) -> PathBuf {
    format!("/proc/self/fd/{}", descriptor.as_fd().as_raw_fd()).into()
}

fn times(node: &Node) -> Timestamps {
    let time = |time: Timestamp| Timespec {
        tv_sec: time.to_parts().0,
        tv_nsec: time.to_parts().1.into(),
    };
    Timestamps {
        last_access: time(node.atime),
        last_modification: time(node.mtime),
    }
}

/// Sets the owner, and returns the mode. Only root can give files away; for others they stay
/// their own, as with tar(1), and must not become setuid.
fn set_owner(descriptor: &impl std::os::fd::AsFd, node: &Node) -> Result<Mode> {
    let (uid, gid) = (
        Some(Uid::from_raw_unchecked(node.uid)),
        Some(Gid::from_raw_unchecked(node.gid)),
    );
    match fs::chownat(descriptor, "", uid, gid, AtFlags::EMPTY_PATH) {
        Ok(()) => Ok(Mode::from_raw_mode(node.mode)),
        Err(Errno::PERM) if !rustix::process::geteuid().is_root() => Ok(Mode::from_raw_mode(node.mode & !SET_ID)),
        Err(errno) => Err(errno.into()),
    }
}

/// In reverse, `user.*` comes before the lists that may forbid it.
fn set_xattrs(node: &Node, set: impl Fn(&[u8], &[u8]) -> Result<(), Errno>) -> Result<()> {
    let failures = node
        .xattrs
        .iter()
        .rev()
        .filter_map(|(name, value)| Some((name, set(name, value).err()?)));
    match failures.collect::<Vec<_>>().first() {
        Some((name, errno)) => Err(Error::Unrestorable(format!(
            "it cannot get the attribute {}: {errno}",
            name.escape_ascii()
        ))),
        None => Ok(()),
    }
}

/// A change of the owner clears setuid bits and capabilities, so it comes first.
fn set_attributes(descriptor: &impl std::os::fd::AsFd, node: &Node) -> Result<()> {
    let mode = set_owner(descriptor, node)?;
    if fs::flistxattr(descriptor, &mut [0_u8; 1][..]) == Err(Errno::RANGE) {
        for name in ACLS.into_iter().filter(|name| !node.xattrs.contains_key(*name)) {
            let _ = fs::fremovexattr(descriptor, name);
        }
    }
    let xattrs = set_xattrs(node, |name, value| {
        fs::fsetxattr(descriptor, name, value, XattrFlags::empty())
    });
    fs::fchmod(descriptor, mode)?;
    fs::futimens(descriptor, &times(node))?;
    xattrs
}

#[async_trait]
impl Directory for Local {
    async fn names(&self) -> Result<Vec<ValidName>> {
        let entries = std::fs::read_dir(path_of(&self.own))?;
        entries
            .map(|entry| Ok(ValidName::new(entry?.file_name().as_bytes())?))
            .collect()
    }

    async fn enter(&self, name: &ValidName) -> Result<(Arc<dyn Directory>, Found)> {
        let found = match fs::mkdirat(&self.own, name.as_bytes(), Mode::RWXU) {
            Err(Errno::EXIST) => Found::Existing,
            made => made.map(|()| Found::New)?,
        };
        let own = open_directory(&self.own, name.as_bytes()).map_err(|errno| match errno {
            Errno::NOTDIR | Errno::LOOP => Errno::EXIST,
            errno => errno,
        })?;
        Ok((
            Arc::new(Self {
                top: Arc::clone(&self.top),
                own: Arc::new(own),
            }),
            found,
        ))
    }

    async fn prepare(&self, _: &Node) -> Result<Arc<dyn Directory>> {
        Ok(Arc::new(self.clone()))
    }

    async fn finish(&self, node: &Node) -> Result<()> {
        set_attributes(&self.own, node)
    }

    async fn remove(&self, name: &ValidName) -> Result<()> {
        match fs::unlinkat(&self.own, name.as_bytes(), AtFlags::empty()) {
            Err(Errno::ISDIR) => Ok(std::fs::remove_dir_all(
                path_of(&self.own).join(OsStr::from_bytes(name.as_bytes())),
            )?),
            Err(Errno::NOENT) => Ok(()),
            removed => Ok(removed?),
        }
    }

    async fn rename(&self, from: &ValidName, to: &ValidName) -> Result<()> {
        match fs::renameat(&self.own, from.as_bytes(), &self.own, to.as_bytes()) {
            Err(Errno::ISDIR) => Err(Errno::EXIST.into()),
            renamed => Ok(renamed?),
        }
    }

    async fn make(&self, name: &ValidName, node: &Node) -> Result<()> {
        let name = name.as_bytes();
        match &node.body {
            Body::Symlink(target) => fs::symlinkat(target.as_slice(), &self.own, name)?,
            Body::Special { kind, rdev } => {
                let kind = match kind {
                    FileKind::BlockDevice => FileType::BlockDevice,
                    FileKind::CharDevice => FileType::CharacterDevice,
                    FileKind::Socket => FileType::Socket,
                    _ => FileType::Fifo,
                };
                fs::mknodat(&self.own, name, kind, Mode::empty(), (*rdev).into())?;
            }
            Body::File { .. } | Body::Directory { .. } => return Err(Errno::INVAL.into()),
        }
        let made = fs::openat(&self.own, name, OFlags::PATH | UNFOLLOWED, Mode::empty())?;
        let (mode, path) = (
            set_owner(&made, node)?,
            path_of(&self.own).join(OsStr::from_bytes(name)),
        );
        let xattrs = set_xattrs(node, |name, value| {
            fs::lsetxattr(&path, name, value, XattrFlags::empty())
        });
        if FileType::from_raw_mode(fs::fstat(&made)?.st_mode) != FileType::Symlink {
            fs::chmod(path_of(&made), mode)?;
        }
        fs::utimensat(&self.own, name, &times(node), AtFlags::SYMLINK_NOFOLLOW)?;
        xattrs
    }

    async fn link(&self, name: &ValidName, path: &[ValidName]) -> Result<()> {
        let (last, above) = path.split_last().ok_or(Errno::INVAL)?;
        let from = above
            .iter()
            .try_fold(self.top.try_clone()?, |at, name| open_directory(&at, name.as_bytes()))?;
        Ok(fs::linkat(
            from,
            last.as_bytes(),
            &self.own,
            name.as_bytes(),
            AtFlags::empty(),
        )?)
    }

    async fn create(&self, name: &ValidName) -> Result<Box<dyn File>> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | UNFOLLOWED;
        Ok(Box::new(std::fs::File::from(fs::openat(
            &self.own,
            name.as_bytes(),
            flags,
            Mode::RUSR | Mode::WUSR,
        )?)))
    }

    /// A local file may have a name outside the target, so it is always made anew.
    async fn open(&self, _: &ValidName) -> Result<Option<Box<dyn File>>> {
        Ok(None)
    }

    async fn sync(&self) -> Result<()> {
        Ok(fs::syncfs(&self.top)?)
    }
}

#[async_trait]
impl File for std::fs::File {
    async fn write(&self, offset: u64, bytes: Bytes) -> Result<()> {
        Ok(self.write_all_at(&bytes, offset)?)
    }

    async fn empty(&self) -> Result<()> {
        Ok(self.set_len(0)?)
    }

    async fn punch(&self, offset: u64, length: u64) -> Result<()> {
        Ok(fs::fallocate(
            self,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            offset,
            length,
        )?)
    }

    async fn finish(&self, node: &Node) -> Result<()> {
        if self.metadata()?.len() != node.length() {
            self.set_len(node.length())?;
        }
        set_attributes(self, node)
    }
}
