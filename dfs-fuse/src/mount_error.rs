//! Why mounting or unmounting failed.

use std::io;
use std::path::PathBuf;

/// Each is one line, with the next step.
#[derive(Debug, thiserror::Error)]
pub enum MountError {
    #[error("mount point {0} does not exist; create it first: mkdir -p {0}")]
    Missing(PathBuf),
    #[error("mount point {0} is not a directory")]
    NotDirectory(PathBuf),
    #[error("mount point {0} is not empty; mount on an empty directory")]
    NotEmpty(PathBuf),
    #[error("mount point {path} is busy: {file_system} is mounted there already; unmount it first: dfs umount {path}")]
    Busy { path: PathBuf, file_system: String },
    #[error("mount point {0} holds a mount whose process is gone; remove it first: dfs umount --force {0}")]
    Dead(PathBuf),
    #[error("mount point {path} cannot be used: {source}")]
    Unusable { path: PathBuf, source: io::Error },
    #[error("there is no /dev/fuse; load the kernel's module (modprobe fuse) or give the container the device")]
    NoDevice,
    #[error("/dev/fuse cannot be opened: {0}; mount as root, or as a user who may use the device")]
    Device(io::Error),
    #[error("not permitted to mount on {0}; root needs CAP_SYS_ADMIN, others need fusermount3 (package fuse3)")]
    NotPermitted(PathBuf),
    #[error("allow_other is refused; without root, it needs the line user_allow_other in /etc/fuse.conf")]
    OthersNotAllowed,
    #[error("{0} is busy: a file there is open for writing")]
    Written(PathBuf),
    #[error("mounting on {path} failed: {source}")]
    Mount { path: PathBuf, source: io::Error },
    #[error("{0} is not mounted")]
    NotMounted(PathBuf),
    #[error(
        "{0} is busy: a process has a file or its working directory there; stop it, or detach: dfs umount --force {0}"
    )]
    InUse(PathBuf),
    #[error("unmounting {path} failed: {source}")]
    Unmount { path: PathBuf, source: io::Error },
    #[error("the list of mounts cannot be read: {0}")]
    MountTable(io::Error),
}
