//! Bind mounts: which volume each shows, and how they are made and removed.

use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use dfs_fuse::mounts::{self, FILE_SYSTEM_TYPE, MountEntry};
use rustix::io::Errno;
use rustix::mount::{self, MountFlags, UnmountFlags};

use crate::layout::{Layout, Name, NodeDirectory};
use crate::status::{Answer, failed};

/// Every bind has these. `NODIRATIME` changes nothing, but tells them from those of release
/// aee6836f.
const ALWAYS: MountFlags = MountFlags::NOSUID
    .union(MountFlags::NODEV)
    .union(MountFlags::NOATIME)
    .union(MountFlags::NODIRATIME);

/// The mounts of this machine at one moment.
pub(super) struct MountTable<'a> {
    layout: &'a Layout,
    entries: Vec<MountEntry>,
    /// The mounts of single volumes, by their devices, each with its place in `entries`.
    own: HashMap<String, (Name, usize)>,
}

impl<'a> MountTable<'a> {
    pub(super) fn read(layout: &'a Layout, directory: Option<&NodeDirectory>) -> Answer<Self> {
        let entries = mounts::mounted().map_err(failed("read", Path::new("/proc/self/mountinfo")))?;
        let own = entries.iter().enumerate().filter_map(|(at, entry)| {
            let name = directory?.mounted_on(&entry.mount_point)?;
            Some((entry.device.clone(), (name, at)))
        });
        let own = own.collect();
        Ok(Self { layout, entries, own })
    }

    pub(super) fn on(&self, path: &Path) -> Option<&MountEntry> {
        self.entries.iter().rfind(|entry| entry.mount_point == path)
    }

    /// `None` also for a mount that has died and been replaced.
    pub(super) fn owner_of(&self, entry: &MountEntry) -> Option<Name> {
        match self.own.get(&entry.device) {
            Some((name, _)) => Some(name.clone()),
            None if entry.file_system == FILE_SYSTEM_TYPE => self.layout.owner_of(&entry.root),
            None => None,
        }
    }

    /// Those that the kubelet has made of subdirectories too.
    pub(super) fn binds_of(&self, name: &Name) -> impl Iterator<Item = &MountEntry> {
        let is_bind = |(at, entry): &(usize, &MountEntry)| self.own.get(&entry.device).is_none_or(|own| own.1 != *at);
        let binds = self.entries.iter().enumerate().filter(is_bind).map(|(_, entry)| entry);
        binds.filter(move |entry| self.owner_of(entry).as_ref() == Some(name))
    }

    /// Whether a pod has the volume's own mount.
    pub(super) fn is_in_use(&self, name: &Name) -> bool {
        self.binds_of(name).any(|entry| self.own.contains_key(&entry.device))
    }
}

/// Whether its connection has ended. This asks the mount, and may wait for it.
pub(super) fn is_dead(entry: &MountEntry) -> bool {
    entry.file_system == FILE_SYSTEM_TYPE
        && matches!(
            rustix::fs::statfs(&entry.mount_point),
            Err(Errno::NOTCONN | Errno::CONNABORTED)
        )
}

/// The flags that were asked for. `None`: release aee6836f has made the bind, and set them only in
/// its own container.
pub(super) fn flags_of(entry: &MountEntry) -> Option<MountFlags> {
    let has = |option| entry.options.split(',').any(|it| it == option);
    let asked = [("ro", MountFlags::RDONLY), ("noexec", MountFlags::NOEXEC)].into_iter();
    has("nodiratime").then(|| asked.filter(|(option, _)| has(*option)).map(|(_, flag)| flag).collect())
}

/// A bind reaches the machine's other mount namespaces with the flags that it has at that moment,
/// and a remount does not. So it is made from another bind, which has them already.
pub(super) fn bind(source: &Path, target: &Path, flags: MountFlags) -> Answer<()> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let (process, number) = (std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
    let stage = std::env::temp_dir().join(format!("dfs-csi-{process}-{number}"));
    fs::create_dir_all(&stage).map_err(failed("create", &stage))?;
    let bound = mount::mount_bind(source, &stage).and_then(|()| {
        mount::mount_remount(&stage, flags | ALWAYS | MountFlags::BIND, "")?;
        mount::mount_bind(&stage, target)
    });
    let removed = detach(&stage).and_then(|()| fs::remove_dir(&stage).map_err(failed("remove", &stage)));
    bound.map_err(failed("mount", target)).and(removed)
}

/// A process of the pod may linger, and the mount may be dead.
pub(super) fn detach(path: &Path) -> Answer<()> {
    loop {
        match mount::unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
            Ok(()) => {}
            Err(Errno::INVAL | Errno::NOENT) => return Ok(()),
            Err(error) => return Err(failed("unmount", path)(error)),
        }
    }
}
