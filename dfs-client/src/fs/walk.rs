//! Resolves a path name by name, as the kernel does for a mount.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use dfs_common::wire::namespace::{Attributes, FileKind, NewMode};
use dfs_common::{Error, ErrorCode, InodeId, Result, ValidName};

use crate::client::Client;

pub(super) const UMASK: u32 = 0o022;
pub(super) const NEW_DIRECTORY: NewMode = NewMode {
    mode: 0o777,
    umask: UMASK,
};

/// Symlinks on one path. Linux allows as many.
const LINKS_MAX: u32 = 40;

/// What happens if the last name of a path is a symlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastLink {
    Follow,
    Keep,
}

/// Where a path ends.
pub(super) enum End {
    /// At the root, at `.` or at `..`.
    Directory(InodeId),
    /// At a name that may not exist.
    Name(InodeId, ValidName),
}

impl End {
    /// The directory and the name, or else this error.
    pub(super) fn place(self, otherwise: ErrorCode) -> Result<(InodeId, ValidName)> {
        match self {
            Self::Directory(_) => Err(otherwise.into()),
            Self::Name(parent, name) => Ok((parent, name)),
        }
    }

    pub(super) async fn attributes(&self, client: &Client) -> Result<Attributes> {
        match self {
            Self::Directory(inode) => client.attributes(*inode).await,
            Self::Name(parent, name) => client.lookup(*parent, name).await,
        }
    }
}

/// The names of a path, the last one first.
fn parts(path: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let parts = path.rsplit(|&byte| byte == b'/');
    parts.filter(|part| !part.is_empty()).map(<[u8]>::to_vec)
}

pub(super) fn ends_with_slash(path: &Path) -> bool {
    path.as_os_str().as_bytes().ends_with(b"/")
}

pub(super) async fn walk(client: &Client, path: &Path, last: LastLink) -> Result<End> {
    if path.as_os_str().is_empty() {
        return Err(ErrorCode::NotFound.into());
    }
    let mut left: Vec<_> = parts(path.as_os_str().as_bytes()).collect();
    // The directories below the root that lead here.
    let mut trail = Vec::new();
    let mut links = 0;
    loop {
        let directory = trail.last().copied().unwrap_or_else(|| client.root());
        let name = match left.pop() {
            None => return Ok(End::Directory(directory)),
            Some(part) if part == b"." => continue,
            Some(part) if part == b".." => {
                trail.pop();
                continue;
            }
            Some(part) => ValidName::new(part)?,
        };
        let is_last = left.is_empty();
        let may_be_file = is_last && !ends_with_slash(path);
        if may_be_file && last == LastLink::Keep {
            return Ok(End::Name(directory, name));
        }
        let found = match client.lookup(directory, &name).await {
            Err(error) if is_last && error.code == ErrorCode::NotFound => return Ok(End::Name(directory, name)),
            found => found?,
        };
        match found.kind {
            FileKind::Symlink if !is_last || last == LastLink::Follow => {
                links += 1;
                if links > LINKS_MAX {
                    return Err(ErrorCode::TooDeep.into());
                }
                let target = client.readlink(found.inode).await?;
                if target.starts_with(b"/") {
                    trail.clear();
                }
                left.extend(parts(&target));
            }
            FileKind::Directory if !is_last => trail.push(found.inode),
            kind if may_be_file || kind == FileKind::Directory => return Ok(End::Name(directory, name)),
            _ => return Err(ErrorCode::NotDirectory.into()),
        }
    }
}

/// Converts an error, and names the path in it.
pub(super) fn at(path: &Path) -> impl Fn(Error) -> io::Error {
    move |error| {
        let kind = io::Error::from_raw_os_error(error.errno()).kind();
        io::Error::new(kind, error.context(path.display()))
    }
}
