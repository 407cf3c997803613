//! The private view of a directory: an overlay file system in a mount namespace of this process.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use nix::sched::{CloneFlags, unshare};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount};
use rustix::process::{DumpableBehavior, getegid, geteuid, set_dumpable_behavior};
use tempfile::TempDir;

/// Call it while the process has no other threads.
pub(super) fn enter_namespace() -> anyhow::Result<()> {
    if geteuid().is_root() {
        unshare(CloneFlags::CLONE_NEWNS).context("cannot make a mount namespace")?;
    } else {
        become_own_administrator()
            .context("cannot make a user namespace; allow those on this machine, or run this as root")?;
    }
    // Others must not see the mounts that follow.
    Ok(mount_change(
        "/",
        MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC,
    )?)
}

fn become_own_administrator() -> anyhow::Result<()> {
    let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
    // The kernel counts a thread for a moment after it was joined.
    for left in (0..100).rev() {
        match unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS) {
            Err(nix::Error::EINVAL) if left > 0 => std::thread::sleep(Duration::from_millis(10)),
            done => {
                done?;
                break;
            }
        }
    }
    // Otherwise these files belong to root.
    set_dumpable_behavior(DumpableBehavior::Dumpable)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))?;
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

/// A path that needs no quoting in mount options, and that no later mount hides.
fn path_of(directory: &File) -> PathBuf {
    format!("/proc/self/fd/{}/", directory.as_raw_fd()).into()
}

#[derive(Debug)]
pub(super) struct Overlay {
    directory: PathBuf,
    /// How many mounts lie on the directory.
    mounts: u8,
    scratch: Option<File>,
    on_disk: Option<TempDir>,
}

impl Overlay {
    pub(super) fn cover(directory: &Path, scratch: Option<&Path>) -> anyhow::Result<Self> {
        let mut overlay = Self {
            directory: directory.to_owned(),
            mounts: 0,
            scratch: None,
            on_disk: None,
        };
        let lower = File::open(directory)?;
        if let Some(scratch) = scratch {
            let made = tempfile::Builder::new().prefix("dfs-txn-").tempdir_in(scratch);
            overlay.on_disk = Some(made.with_context(|| format!("--scratch {}", scratch.display()))?);
        } else {
            mount("dfs-txn", directory, "tmpfs", MountFlags::empty(), c"mode=700").context("cannot mount a tmpfs")?;
            overlay.mounts += 1;
        }
        overlay.scratch = Some(File::open(overlay.on_disk.as_ref().map_or(directory, TempDir::path))?);
        let (upper, work, shown) = (overlay.upper(), overlay.part("work"), lower.metadata()?);
        fs::create_dir(&upper)?;
        fs::create_dir(&work)?;
        // The view's top has the attributes of the upper directory. A user can only own it.
        let _ = std::os::unix::fs::chown(&upper, Some(shown.uid()), Some(shown.gid()));
        fs::set_permissions(&upper, shown.permissions())?;
        super::changes::copy_xattrs(&path_of(&lower), &upper)?;
        // With these features off, the upper directory has whole files under their present names.
        let features = if geteuid().is_root() {
            "redirect_dir=off,metacopy=off"
        } else {
            "userxattr"
        };
        let options = format!(
            "lowerdir={},upperdir={},workdir={},index=off,{features}",
            path_of(&lower).display(),
            upper.display(),
            work.display()
        );
        let mounted = mount(
            "dfs-txn",
            directory,
            "overlay",
            // A moved file may be recognised by its access time.
            MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOATIME,
            std::ffi::CString::new(options)?.as_c_str(),
        );
        mounted.context("cannot mount an overlay file system; try --scratch with a directory on ext4 or XFS")?;
        overlay.mounts += 1;
        Ok(overlay)
    }

    fn part(&self, name: &str) -> PathBuf {
        self.scratch.as_ref().map_or_default(path_of).join(name)
    }

    /// What was changed in the view.
    pub(super) fn upper(&self) -> PathBuf {
        self.part("upper")
    }

    /// Shows the directory itself again.
    pub(super) fn uncover(&mut self) -> std::io::Result<()> {
        while self.mounts > 0 {
            unmount(&self.directory, UnmountFlags::DETACH)?;
            self.mounts -= 1;
        }
        Ok(())
    }
}

impl Drop for Overlay {
    fn drop(&mut self) {
        let _ = self.uncover();
    }
}
