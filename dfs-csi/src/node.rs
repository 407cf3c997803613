//! Binds volumes into pods, from the node's one mount of the cluster.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::StatVfsMountFlags;
use rustix::io::Errno;
use rustix::mount::{self, MountFlags, UnmountFlags};

use crate::layout::{Layout, Name, Turns, flags_for};
use crate::messages::{Condition, Empty, Publication, Publish, Usage, VolumeStats};
use crate::status::{Answer, Code, failed, required};

const BYTES: i32 = 1;
const INODES: i32 = 2;

#[derive(Debug)]
pub struct Node {
    pub(crate) id: String,
    layout: Layout,
    busy: Turns,
}

fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

/// A process of the pod may linger, and the mount may be dead.
fn detach(path: &Path) -> Answer<()> {
    loop {
        match mount::unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
            Ok(()) => {}
            Err(Errno::INVAL | Errno::NOENT) => return Ok(()),
            Err(error) => return Err(failed("unmount", path)(error)),
        }
    }
}

impl Node {
    #[must_use]
    pub fn new(id: String, layout: Layout) -> Self {
        let busy = Turns::default();
        Self { id, layout, busy }
    }

    pub(crate) fn publish(&self, request: &Publish) -> Answer<Empty> {
        let id = required("the volume's id", &request.volume_id)?;
        let target = Path::new(required("the target path", &request.target_path)?);
        let capability = request
            .capability
            .as_ref()
            .ok_or_else(|| "the capability is missing".to_owned());
        let mut flags = capability
            .and_then(flags_for)
            .map_err(|why| Code::InvalidArgument.because(why))?;
        if request.readonly {
            flags |= MountFlags::RDONLY;
        }
        let _turn = self.busy.take(target.display())?;
        let source = self
            .layout
            .data(&self.layout.existing(id, |path| self.layout.exists(path))?);
        if is_same(&source, target) {
            let present = rustix::fs::statvfs(target).map_err(failed("read", target))?.f_flag;
            if present.contains(StatVfsMountFlags::RDONLY) && !flags.contains(MountFlags::RDONLY) {
                return Err(Code::AlreadyExists.because("the volume is read-only there"));
            }
        } else {
            detach(target)?;
            fs::create_dir_all(target).map_err(failed("create", target))?;
            mount::mount_bind(&source, target).map_err(failed("mount", target))?;
        }
        // Also for a bind mount that is there: the driver may have been killed before this step.
        mount::mount_remount(target, flags | MountFlags::BIND, "").map_err(failed("restrict", target))?;
        Ok(Empty {})
    }

    pub(crate) fn unpublish(&self, request: &Publication) -> Answer<Empty> {
        required("the volume's id", &request.volume_id)?;
        let target = Path::new(required("the target path", &request.path)?);
        let _turn = self.busy.take(target.display())?;
        detach(target)?;
        match fs::remove_dir(target) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failed("remove", target)(error)),
            _ => Ok(Empty {}),
        }
    }

    pub(crate) fn stats(&self, request: &Publication) -> Answer<VolumeStats> {
        let id = required("the volume's id", &request.volume_id)?;
        let path = Path::new(required("the path", &request.path)?);
        let absent = || Code::NotFound.because(format!("volume {id:?} is not at {}", path.display()));
        let source = self.layout.data(&Name::parse(id).ok_or_else(absent)?);
        let condition = |abnormal, message| Some(Condition { abnormal, message });
        let found = match rustix::fs::statvfs(path) {
            Ok(found) if is_same(&source, path) => found,
            Ok(_) | Err(Errno::NOENT) => return Err(absent()),
            Err(error) => {
                let advice = "if the node's mount of dfs was restarted, restart the pod";
                return Ok(VolumeStats {
                    usage: Vec::new(),
                    condition: condition(true, format!("{error}; {advice}")),
                });
            }
        };
        let usage = |unit, total: u64, free: u64, each: u64| {
            let signed = |count: u64| i64::try_from(count.saturating_mul(each)).unwrap_or(i64::MAX);
            Usage {
                available: signed(free),
                total: signed(total),
                used: signed(total.saturating_sub(free)),
                unit,
            }
        };
        Ok(VolumeStats {
            usage: vec![
                usage(BYTES, found.f_blocks, found.f_bavail, found.f_frsize),
                usage(INODES, found.f_files, found.f_ffree, 1),
            ],
            condition: condition(false, "it answers".into()),
        })
    }
}
