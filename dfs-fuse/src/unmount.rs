//! Ends a mount: unmounts it, or aborts its connection.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use crate::mount_error::MountError;
use crate::mounts::{self, FILE_SYSTEM_TYPE};

/// The kernel's side of a mount, to be aborted when the mount's process has died.
#[derive(Debug)]
pub struct Connection {
    path: PathBuf,
    device: String,
    /// Aborts this connection and no later one. `None` if the kernel's directory of connections
    /// (fusectl) is not mounted.
    control: Option<File>,
}

impl Connection {
    /// The connection of the mount on `path`.
    ///
    /// # Errors
    /// If nothing is mounted there.
    pub fn of(path: &Path) -> io::Result<Self> {
        let entry = mounts::mounted_on(path)?.filter(|entry| entry.file_system == FILE_SYSTEM_TYPE);
        let device = entry.ok_or(io::ErrorKind::NotFound)?.device;
        let minor = device.rsplit(':').next().unwrap_or_default();
        let control = File::options()
            .write(true)
            .open(format!("/sys/fs/fuse/connections/{minor}/abort"));
        Ok(Self {
            path: path.to_owned(),
            control: control.ok(),
            device,
        })
    }

    /// Whether this user may call [`Connection::abort`].
    #[must_use]
    pub fn can_abort(&self) -> bool {
        self.control.is_some() || rustix::process::geteuid().is_root()
    }

    pub(crate) fn number(&self) -> Option<(u32, u32)> {
        let (major, minor) = self.device.split_once(':')?;
        Some((major.parse().ok()?, minor.parse().ok()?))
    }

    /// Ends all requests. The mount stays, so that no program writes into the directory below it.
    ///
    /// # Errors
    /// The kernel's error.
    pub fn abort(self) -> io::Result<()> {
        if let Some(mut control) = self.control {
            return control.write_all(b"1");
        }
        if mounts::mounted_on(&self.path)?.is_none_or(|entry| entry.device != self.device) {
            return Ok(());
        }
        // The kernel does not unmount what is in use. This sends no request to the mount.
        let _used = rustix::fs::open(&self.path, OFlags::PATH | OFlags::DIRECTORY, Mode::empty())?;
        match rustix::mount::unmount(&self.path, UnmountFlags::NOFOLLOW | UnmountFlags::FORCE) {
            Ok(()) | Err(Errno::BUSY) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// What happens to a mount that is in use when it is unmounted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfInUse {
    /// It stays.
    Refuse,
    /// Requests in progress are aborted. If it is still in use after that, it disappears from the
    /// directory tree at once, and ends with its last user.
    Detach,
}

impl From<bool> for IfInUse {
    /// From the flag `--force`.
    fn from(force: bool) -> Self {
        if force { Self::Detach } else { Self::Refuse }
    }
}

/// Unmounts `path`. Never waits for the cluster.
///
/// # Errors
/// [`MountError::NotMounted`], [`MountError::InUse`], or the kernel's error.
pub fn unmount(path: &Path, if_in_use: IfInUse) -> Result<(), MountError> {
    if mounts::mounted_on(path).map_err(MountError::MountTable)?.is_none() {
        return Err(MountError::NotMounted(path.to_path_buf()));
    }
    if !rustix::process::geteuid().is_root() {
        return unmount_by_helper(path, if_in_use);
    }
    let plain = rustix::mount::unmount(path, UnmountFlags::NOFOLLOW);
    let result = match plain {
        Err(Errno::BUSY) if if_in_use == IfInUse::Detach => {
            // FORCE aborts the connection, which ends every wait for an answer. After that the
            // mount can be detached.
            let forced = rustix::mount::unmount(path, UnmountFlags::NOFOLLOW | UnmountFlags::FORCE);
            forced.or_else(|_| rustix::mount::unmount(path, UnmountFlags::NOFOLLOW | UnmountFlags::DETACH))
        }
        other => other,
    };
    result.map_err(|error| match error {
        Errno::BUSY => MountError::InUse(path.to_path_buf()),
        other => MountError::Unmount {
            path: path.to_path_buf(),
            source: other.into(),
        },
    })
}

fn unmount_by_helper(path: &Path, if_in_use: IfInUse) -> Result<(), MountError> {
    let mut helper = Command::new("fusermount3");
    helper.arg("-u");
    if if_in_use == IfInUse::Detach {
        helper.arg("-z");
    }
    let failed = |source| MountError::Unmount {
        path: path.to_path_buf(),
        source,
    };
    let output = helper
        .arg("--")
        .arg(path)
        .stdin(Stdio::null())
        .output()
        .map_err(failed)?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    if said.contains("busy") {
        return Err(MountError::InUse(path.to_path_buf()));
    }
    Err(failed(io::Error::other(said)))
}
