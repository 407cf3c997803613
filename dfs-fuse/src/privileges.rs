//! Remembers which files have setuid or setgid bits, or extended attributes, and clears them.
//!
//! With FUSE_HANDLE_KILLPRIV_V2 the file system must clear these bits when an unprivileged process
//! writes. In exchange the kernel does not read `security.capability` before every write. It flags
//! each such write, but nearly all of them go to files without the bits. So the few files with them
//! are remembered, from the attributes that pass through here.

use std::collections::BTreeSet;

use dfs_client::{Client, OpenMode};
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, SetAttributes};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result};
use parking_lot::Mutex;

use crate::groups;

/// The caller that removes privileges: a file loses its setuid bit even if the writer does not own
/// it.
const SYSTEM: Caller = Caller { uid: 0, gid: 0 };

/// Far more setuid files than any system has. Beyond it the oldest inode is forgotten, and loses
/// its bits only when the write is committed.
const REMEMBERED_FILES: usize = 65_536;

/// What a request does to the file's setuid and setgid bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetIdBits {
    Keep,
    Clear,
}

impl From<bool> for SetIdBits {
    /// From the kernel's flag, which asks the file system to clear them.
    fn from(clears: bool) -> Self {
        if clears { Self::Clear } else { Self::Keep }
    }
}

#[derive(Debug, Default)]
pub(crate) struct PrivilegedFiles {
    with_set_id: Mutex<BTreeSet<InodeId>>,
    /// Appending handles of files that may have a capability, until their first write. The kernel
    /// removes it only on writes through its page cache, which appends bypass.
    appending: Mutex<BTreeSet<FileHandleId>>,
}

impl PrivilegedFiles {
    pub(crate) fn all(&self) -> (Vec<InodeId>, Vec<FileHandleId>) {
        let with_set_id = self.with_set_id.lock().iter().copied().collect();
        (with_set_id, self.appending.lock().iter().copied().collect())
    }

    pub(crate) fn restore(&self, with_set_id: &[InodeId], appending: &[FileHandleId]) {
        self.with_set_id.lock().extend(with_set_id);
        self.appending.lock().extend(appending);
    }

    /// Remembers what these attributes show.
    pub(crate) fn note(&self, attributes: &Attributes) {
        let mut files = self.with_set_id.lock();
        if without_privileges(attributes, Membership::Outsider).is_none() {
            files.remove(&attributes.inode);
            return;
        }
        files.insert(attributes.inode);
        if files.len() > REMEMBERED_FILES {
            files.pop_first();
        }
    }

    /// A file with these attributes was opened.
    pub(crate) fn opened(&self, attributes: &Attributes, mode: OpenMode, handle: FileHandleId) {
        self.note(attributes);
        if mode.append && attributes.has_xattrs {
            self.appending.lock().insert(handle);
        }
    }

    /// Whether the next write through this handle must remove the file's capability. Also to be
    /// called when the handle is closed.
    pub(crate) fn ends_capability(&self, handle: FileHandleId) -> bool {
        self.appending.lock().remove(&handle)
    }

    /// Removing the capability has failed.
    pub(crate) fn keeps_capability(&self, handle: FileHandleId) {
        self.appending.lock().insert(handle);
    }

    pub(crate) fn contains(&self, inode: InodeId) -> bool {
        self.with_set_id.lock().contains(&inode)
    }

    /// Clears setuid and setgid, as a write by an unprivileged process must.
    pub(crate) async fn clear(&self, client: &Client, inode: InodeId, (caller, thread): (Caller, u32)) -> Result<()> {
        let attributes = client.attributes(inode).await?;
        let membership = if caller.gid == attributes.gid || groups::contains(thread, attributes.gid) {
            Membership::Member
        } else {
            Membership::Outsider
        };
        let Some(mode) = without_privileges(&attributes, membership) else {
            self.note(&attributes);
            return Ok(());
        };
        let set = SetAttributes {
            mode: Some(mode),
            ..SetAttributes::default()
        };
        let attributes = client.set_attributes(SYSTEM, inode, set, None, None).await?;
        client.forgotten_by_kernel(inode).await;
        self.note(&attributes);
        Ok(())
    }
}

pub(crate) async fn remove_capability(client: &Client, inode: InodeId) -> Result<()> {
    const NAME: &[u8] = b"security.capability";
    // Most files with extended attributes have no capability, and asking costs less.
    let outcome = match client.get_xattr(inode, NAME).await {
        Ok(_) => client.remove_xattr(SYSTEM, inode, NAME).await,
        Err(error) => Err(error),
    };
    match outcome {
        Err(error) if error.code == ErrorCode::NoAttribute => Ok(()),
        outcome => outcome,
    }
}

/// Whether a writer is in the file's group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Membership {
    Member,
    Outsider,
}

/// The mode without setuid and setgid; `None` if a write changes nothing. Setgid without group
/// execute is no privilege, so it stays if the writer could have set it.
fn without_privileges(attributes: &Attributes, writer: Membership) -> Option<u32> {
    if attributes.kind != FileKind::Regular {
        return None;
    }
    let mode = attributes.mode & 0o7777;
    let mut cleared = mode & !libc::S_ISUID;
    if mode & libc::S_IXGRP != 0 || writer == Membership::Outsider {
        cleared &= !libc::S_ISGID;
    }
    (cleared != mode).then_some(cleared)
}

#[cfg(test)]
mod tests {
    use super::*;
    use dfs_common::{Policy, Timestamp};

    fn file(kind: FileKind, mode: u32) -> Attributes {
        Attributes {
            inode: InodeId(5),
            kind,
            mode,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            length_bytes: 0,
            atime: Timestamp::default(),
            mtime: Timestamp::default(),
            ctime: Timestamp::default(),
            crtime: Timestamp::default(),
            change: 0,
            file: None,
            policy: Policy::default(),
            has_xattrs: false,
            volume: dfs_common::VolumeId::DEFAULT,
            rights: None,
        }
    }

    #[test]
    fn what_a_write_takes_away() {
        let after = |mode| without_privileges(&file(FileKind::Regular, mode), Membership::Member);
        assert_eq!(after(0o4755), Some(0o755));
        assert_eq!(after(0o2755), Some(0o755));
        assert_eq!(after(0o6755), Some(0o755));
        assert_eq!(after(0o2745), None, "setgid without group execute stays");
        assert_eq!(after(0o6745), Some(0o2745));
        assert_eq!(after(0o1755), None);
        let by_outsider = |kind, mode| without_privileges(&file(kind, mode), Membership::Outsider);
        assert_eq!(by_outsider(FileKind::Regular, 0o2745), Some(0o745));
        assert_eq!(by_outsider(FileKind::Directory, 0o2775), None);
    }

    #[test]
    fn the_latest_attributes_count() {
        let files = PrivilegedFiles::default();
        files.note(&file(FileKind::Regular, 0o4755));
        assert!(files.contains(InodeId(5)));
        files.note(&file(FileKind::Regular, 0o755));
        assert!(!files.contains(InodeId(5)));
    }
}
