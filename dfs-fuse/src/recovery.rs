//! Lets another process go on with a mount whose process was killed.
//!
//! The kernel ends a FUSE connection when its last descriptor is closed. So a *keeper* holds one of
//! its own, a clone. When the serving process dies, the requests that it has read fail, and later
//! ones wait in the kernel for the next process. Paths and working directories keep working, since
//! the kernel names inodes by their numbers in the cluster. Open files are lost, with their locks
//! and buffered writes, and give `EIO`.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::SessionId;
use rustix::ioctl::{Opcode, Setter, ioctl, opcode};
use serde::{Deserialize, Serialize};

use crate::handover::Origin;
use crate::resumed::Negotiated;

const FUSE_DEV_IOC_CLONE: Opcode = opcode::read::<u32>(229, 0);

/// Another release reads this as JSON. So a field is never renamed, and a new one needs a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recovery {
    pub mount_point: PathBuf,
    pub(crate) session: SessionId,
    pub(crate) negotiated: Negotiated,
    pub(crate) origin: Origin,
}

/// Above every handle of the earlier processes, none of which has made one each microsecond.
pub(crate) fn first_handle() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_micros() as u64
}

/// Another descriptor of the connection, with its own list of requests in progress.
#[expect(unsafe_code, reason = "no library offers this ioctl")]
pub(crate) fn clone_device(device: &impl AsFd) -> io::Result<OwnedFd> {
    let clone = File::options().read(true).write(true).open("/dev/fuse")?;
    let number = device.as_fd().as_raw_fd().cast_unsigned();
    // SAFETY: the kernel reads one u32 for this opcode, which is the number of an open descriptor.
    unsafe { ioctl(&clone, Setter::<FUSE_DEV_IOC_CLONE, u32>::new(number)) }?;
    Ok(clone.into())
}
