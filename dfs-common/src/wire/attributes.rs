//! The attributes of an inode, and what sets them.

use serde::{Deserialize, Serialize};

use super::file_attributes::FileAttributes;
use crate::access::Rights;
use crate::id::InodeId;
use crate::policy::Policy;
use crate::time::Timestamp;
use crate::volume::VolumeId;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FileKind {
    Regular,
    Directory,
    Symlink,
    Fifo,
    Socket,
    BlockDevice,
    CharDevice,
}

/// What `stat(2)` returns, and what a client needs to reach the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    pub inode: InodeId,
    pub kind: FileKind,
    /// Permission bits including setuid, setgid and sticky (07777).
    pub mode: u32,
    pub nlink: u32,
    pub uid: u32,
    pub gid: u32,
    /// Device number of a device node, as the kernel encodes it.
    pub rdev: u32,
    /// Regular file: its length. Symlink: length of its target. Directory: number of entries x 32.
    pub length_bytes: u64,
    pub atime: Timestamp,
    pub mtime: Timestamp,
    pub ctime: Timestamp,
    pub crtime: Timestamp,
    /// Rises with every change of the inode or its data, like the change attribute of NFS.
    pub change: u64,
    /// Regular files only.
    pub file: Option<FileAttributes>,
    pub policy: Policy,
    /// Whether the inode has any extended attributes. If not, a client need not ask for one.
    pub has_xattrs: bool,
    pub volume: VolumeId,
    /// What the asking user may do with the inode. `None`: a host asks, whose kernel checks that.
    pub rights: Option<Rights>,
}

/// The mode that a program asks for when it creates an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewMode {
    pub mode: u32,
    /// The program's umask(2), which does not apply in a directory with a default access control
    /// list.
    pub umask: u32,
}

impl NewMode {
    /// The mode in a directory without a default list.
    #[must_use]
    pub const fn masked(self) -> u32 {
        self.mode & !self.umask
    }
}

impl From<u32> for NewMode {
    fn from(mode: u32) -> Self {
        Self { mode, umask: 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetTime {
    /// The leader's clock.
    Now,
    To(Timestamp),
}

/// Fields of `setattr`; `None` leaves a field alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SetAttributes {
    pub mode: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub atime: Option<SetTime>,
    pub mtime: Option<SetTime>,
    /// The new ctime, unless the present one is later. Without it, ctime becomes the leader's time.
    pub ctime: Option<Timestamp>,
}

/// One state of an inode. The counter alone could be reached by another mount's change in place of
/// one that was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InodeVersion {
    pub inode: InodeId,
    pub change: u64,
    pub ctime: Timestamp,
}

impl From<&Attributes> for InodeVersion {
    fn from(attributes: &Attributes) -> Self {
        Self {
            inode: attributes.inode,
            change: attributes.change,
            ctime: attributes.ctime,
        }
    }
}

impl Policy {
    /// What a new inode of this kind inherits. A file's layout tells its class.
    #[must_use]
    pub fn for_new(self, kind: FileKind) -> Self {
        let class = self.class.filter(|_| kind == FileKind::Directory);
        Self { class, ..self }
    }
}
