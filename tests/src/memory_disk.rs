//! A disk that takes no time, and does not depend on who else uses the machine's disk.
//!
//! It is ext4 in memory, below an overlay that skips syncs. On tmpfs, the space that servers
//! reserve would take 1.1 GB of memory for each cluster, and zeroing it stalls them.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::DevCluster;
use crate::loop_disk::move_to;
use crate::process::{run, shell, step};

const SIZE_MIB: u32 = 4096;

#[derive(Debug)]
pub struct MemoryDisk {
    at: PathBuf,
    /// The root of the ext4 file system, which has no mount point of its own.
    below: File,
}

impl MemoryDisk {
    #[must_use]
    pub fn on(at: &Path) -> Self {
        Self::sized(at, SIZE_MIB)
    }

    /// Moves the data of a stopped server to a disk of its own, which is as fast as those of other
    /// servers. A storage node whose disk is far slower than theirs leaves its chains.
    #[must_use]
    pub fn under(cluster: &DevCluster, name: &str, size_mib: u32) -> Self {
        move_to(cluster, name, |at| Self::sized(at, size_mib))
    }

    fn sized(at: &Path, size_mib: u32) -> Self {
        let memory = tempfile::tempdir_in("/dev/shm").expect("a file system in memory");
        let (home, target) = (memory.path().display(), at.display());
        shell(&step("memory-disk-ext4", &[&home, &size_mib]));
        let below = File::open(memory.path().join("ext4")).expect("a mounted disk");
        shell(&step("memory-disk-overlay", &[&home, &target]));
        let at = at.to_owned();
        Self { at, below }
    }
}

impl Drop for MemoryDisk {
    fn drop(&mut self) {
        let _ = run(Command::new("umount").arg("-l").arg(&self.at));
        // Otherwise the kernel would write every file to the image first.
        let _ = fs::remove_dir_all(format!("/proc/self/fd/{}/files", self.below.as_raw_fd()));
    }
}
