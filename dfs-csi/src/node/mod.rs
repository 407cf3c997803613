//! Binds volumes into the pods of one machine. The kernel's list of mounts is its only state.

mod binds;
mod health;
mod volume_mounts;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_fuse::mounts::FILE_SYSTEM_TYPE;
use rustix::mount::MountFlags;

use self::binds::MountTable;
use self::volume_mounts::VolumeMounts;
use crate::capability::{self, Access};
use crate::layout::{Layout, Name, NodeDirectory};
use crate::messages::{Empty, NodeInfo, Publication, Publish};
use crate::status::{Answer, Code, failed, no_volume, required};
use crate::turns::Turns;

/// How long a call waits for another pod's call about the same volume. The kubelet waits two
/// minutes.
const TURN_PATIENCE: Duration = Duration::from_mins(1);

const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// Where a node gets its volumes.
#[derive(Clone, Debug)]
pub enum Source {
    /// From one mount of the whole cluster, on this directory.
    SharedMount(PathBuf),
    /// Each from a mount of its own.
    Mounter(NodeDirectory),
}

#[derive(Debug)]
enum Supply {
    Shared(PathBuf),
    Own(VolumeMounts),
}

#[derive(Debug)]
pub struct Node {
    id: String,
    max_volumes: u32,
    layout: Layout,
    supply: Supply,
    turns: Turns,
}

/// The path as the kernel lists it.
fn target_path(text: &str) -> Answer<PathBuf> {
    let path = Path::new(required("the target path", text)?);
    match path.parent().zip(path.file_name()).filter(|_| path.is_absolute()) {
        Some((parent, name)) => Ok(fs::canonicalize(parent).as_deref().unwrap_or(parent).join(name)),
        None => Err(Code::InvalidArgument.because("the target path is not absolute")),
    }
}

impl Node {
    /// With `max_volumes` 0, the scheduler may put any number of volumes on it.
    pub fn new(id: String, max_volumes: u32, layout: Layout, source: Source) -> std::io::Result<Self> {
        let supply = match source {
            Source::SharedMount(mount) => Supply::Shared(mount),
            Source::Mounter(directory) => Supply::Own(VolumeMounts::new(&directory)?),
        };
        Ok(Self {
            id,
            max_volumes,
            layout,
            supply,
            turns: Turns::default(),
        })
    }

    pub(crate) fn info(&self) -> NodeInfo {
        NodeInfo {
            id: self.id.clone(),
            max_volumes: self.max_volumes.into(),
        }
    }

    fn table(&self) -> Answer<MountTable<'_>> {
        let directory = match &self.supply {
            Supply::Shared(_) => None,
            Supply::Own(mounts) => Some(mounts.directory()),
        };
        MountTable::read(&self.layout, directory)
    }

    pub(crate) fn publish(&self, request: &Publish) -> Answer<Empty> {
        let (id, target) = (
            required("the volume's id", &request.volume_id)?,
            target_path(&request.target_path)?,
        );
        let capability = request.capability.as_ref();
        let capability = capability.ok_or_else(|| Code::InvalidArgument.because("the capability is missing"))?;
        let mut access = capability::access(capability)?.map_err(|why| Code::FailedPrecondition.because(why))?;
        access.flags.set(
            MountFlags::RDONLY,
            request.readonly || access.flags.contains(MountFlags::RDONLY),
        );
        let name = Name::parse(id).ok_or_else(|| no_volume(id))?;
        let _turns = (
            self.turns.take(target.display())?,
            self.turns.wait(&name, 1, TURN_PATIENCE)?,
        );
        if self.is_published(&name, &target, access)? {
            return Ok(Empty {});
        }
        let source = match &self.supply {
            Supply::Shared(mount) => self.in_shared_mount(mount, &name)?,
            Supply::Own(mounts) => mounts.provide(&name)?,
        };
        binds::detach(&target)?;
        fs::create_dir_all(&target).map_err(failed("create", &target))?;
        binds::bind(&source, &target, access.flags)?;
        Ok(Empty {})
    }

    /// `false`: nothing that works is there, and the volume may be bound there.
    fn is_published(&self, name: &Name, target: &Path, access: Access) -> Answer<bool> {
        let table = self.table()?;
        let present = table.on(target);
        if let Some(present) = present.filter(|it| !binds::is_dead(it)) {
            if table.owner_of(present).as_ref() != Some(name) {
                return Err(Code::AlreadyExists.because("something else is mounted there"));
            } else if binds::flags_of(present).is_some_and(|flags| flags != access.flags) {
                return Err(Code::AlreadyExists.because("the volume is there with other flags"));
            }
            return Ok(true);
        }
        match table.binds_of(name).find(|it| it.mount_point != target) {
            Some(other) if access.is_exclusive => Err(Code::FailedPrecondition.because(format!(
                "its access mode allows one pod, and the volume is at {}",
                other.mount_point.display()
            ))),
            _ => Ok(false),
        }
    }

    fn in_shared_mount(&self, mount: &Path, name: &Name) -> Answer<PathBuf> {
        let data = self.layout.data(name);
        let source = mount.join(data.strip_prefix("/").unwrap_or(&data));
        let Err(error) = source.symlink_metadata() else {
            return Ok(source);
        };
        // Without the mount, every volume would seem to be gone.
        let is_mounted = fs::canonicalize(mount).is_ok_and(|path| {
            let found = dfs_fuse::mounts::mounted_on(&path);
            found.is_ok_and(|it| it.is_some_and(|it| it.file_system == FILE_SYSTEM_TYPE))
        });
        Err(match error.kind() {
            ErrorKind::NotFound if is_mounted => no_volume(name),
            _ => Code::Unavailable.because(format!("{} is no mount of dfs that works: {error}", mount.display())),
        })
    }

    pub(crate) fn unpublish(&self, request: &Publication) -> Answer<Empty> {
        let (id, target) = (
            required("the volume's id", &request.volume_id)?,
            target_path(&request.path)?,
        );
        let (_turn, name, table) = (self.turns.take(target.display())?, Name::parse(id), self.table()?);
        if let Some(present) = table.on(&target)
            && (present.file_system != FILE_SYSTEM_TYPE || table.owner_of(present).is_some_and(|it| Some(it) != name))
        {
            return Err(Code::FailedPrecondition.because("something else is mounted there"));
        }
        binds::detach(&target)?;
        match fs::remove_dir(&target) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed("remove", &target)(error)),
            _ => {}
        }
        if let Some(name) = name {
            let _turn = self.turns.wait(&name, 1, TURN_PATIENCE)?;
            self.tend(&name)?;
        }
        Ok(Empty {})
    }

    /// Gives the volume's mount a keeper while pods have it, and ends it afterwards. The caller has
    /// the volume's turn.
    fn tend(&self, name: &Name) -> Answer<()> {
        let Supply::Own(mounts) = &self.supply else {
            return Ok(());
        };
        if self.table()?.is_in_use(name) {
            mounts.keep(name);
            return Ok(());
        }
        mounts.release(name)
    }

    /// Takes up the mounts that an earlier driver has left.
    pub(crate) fn sweep(&self) -> Duration {
        if let Supply::Own(mounts) = &self.supply
            && let Ok(table) = self.table()
        {
            // Ending a mount can take long, so the keepers come first.
            let (used, unused): (Vec<_>, _) = mounts
                .directory()
                .names()
                .into_iter()
                .partition(|it| table.is_in_use(it));
            for name in &used {
                mounts.keep(name);
            }
            for name in unused {
                if let Ok(_turn) = self.turns.take(&name)
                    && let Err(status) = self.tend(&name)
                {
                    tracing::warn!(volume = %name, "an unused mount is not ended yet: {}", status.message);
                }
            }
        }
        SWEEP_EVERY
    }
}
