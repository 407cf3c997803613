//! Sets access lists through a mount, which shows the list that governs an entry as an extended
//! attribute, whether it is the entry's own or inherited.

use std::path::Path;

use dfs_common::access::ACCESS_ATTRIBUTE;
use dfs_common::policy::MOUNT_ATTRIBUTE;
use rustix::fs;
use rustix::io::Errno;

use crate::local;

pub(super) const ATTRIBUTE: &[u8] = ACCESS_ATTRIBUTE.as_bytes();

/// What it means that an entry of the source has no access list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lists {
    /// Its copy inherits the list of the target directory, and has no other.
    Copied,
    /// Nothing, because the source knows no lists. Those of the target stay.
    Unknown,
}

fn attribute(path: &Path, name: &[u8]) -> Result<Option<Vec<u8>>, Errno> {
    Ok(local::xattrs(path, [name.to_vec()].into_iter())?.remove(name))
}

/// The list that governs a path on a mount.
pub fn list_of(path: &Path) -> Result<Option<Vec<u8>>, Errno> {
    attribute(path, ATTRIBUTE)
}

/// The list of an entry, unless the target directory `top` has the same.
pub(super) fn surplus(path: &Path, top: &Path) -> Result<Option<Vec<u8>>, Errno> {
    Ok(match list_of(path)? {
        Some(list) if list_of(top)?.as_ref() != Some(&list) => Some(list),
        _ => None,
    })
}

/// The value of the attribute that gives the wanted list to an entry of `parent`. The entry
/// inherits where it can, so that it follows later changes of the directory's list.
pub(super) fn value_for(wanted: Option<&[u8]>, parent: &Path, top: &Path) -> Result<Vec<u8>, Errno> {
    let is_on_same_mount = || Ok::<_, Errno>(fs::stat(parent)?.st_dev == fs::stat(top)?.st_dev);
    let from = match wanted {
        None => top,
        Some(_) if is_on_same_mount() == Ok(true) && list_of(parent).is_ok_and(|it| it.as_deref() == wanted) => parent,
        Some(list) => return Ok(list.to_vec()),
    };
    // `stat` does not show the number that a mount point has in the cluster.
    let identity = attribute(from, MOUNT_ATTRIBUTE.as_bytes())?.unwrap_or_default();
    let inode = identity.split(|&byte| byte == b' ').nth(1).ok_or(Errno::OPNOTSUPP)?;
    Ok([b"inherit:", inode].concat())
}
