//! Tells the kubelet how full a pod's volume is, and whether it works.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use rustix::fs::StatVfs;
use rustix::io::Errno;

use super::{Node, target_path};
use crate::layout::Name;
use crate::messages::{Condition, HealthReport, HealthStatus, Publication, Usage, VolumeHealth, VolumeStats};
use crate::status::{Answer, Code, failed, required};

const BYTES: i32 = 1;
const INODES: i32 = 2;
const INACCESSIBLE: i32 = 2;

/// Longer than a failover takes.
const DEADLINE: Duration = Duration::from_secs(10);

/// A reason in the form of Kubernetes, and a message.
type Fault = (&'static str, String);

impl Node {
    /// Where the volume is: at `path`, or anywhere if that is empty.
    fn locate(&self, id: &str, path: &str) -> Answer<PathBuf> {
        let absent = || Code::NotFound.because(format!("volume {id:?} is not at {path:?} on this node"));
        let (name, table) = (Name::parse(id).ok_or_else(absent)?, self.table()?);
        let found = match path {
            "" => table.binds_of(&name).next(),
            path => table.on(&target_path(path).map_err(|_| absent())?).filter(|entry| {
                // A mount that has died has no owner any more.
                let is_dfs = entry.file_system == dfs_fuse::mounts::FILE_SYSTEM_TYPE;
                is_dfs && table.owner_of(entry).is_none_or(|owner| owner == name)
            }),
        };
        Ok(found.ok_or_else(absent)?.mount_point.clone())
    }

    /// A mount that does not answer keeps one thread waiting, however often the kubelet asks.
    fn measure(&self, path: &Path) -> Answer<Result<StatVfs, Fault>> {
        let silent = || {
            (
                "NotAnswering",
                "its mount does not answer; see: dfs health detail".to_owned(),
            )
        };
        let Ok(turn) = self
            .turns
            .wait(format_args!("the figures of {}", path.display()), 1, DEADLINE)
        else {
            return Ok(Err(silent()));
        };
        let ((sender, answer), asked) = (mpsc::sync_channel(1), path.to_owned());
        let ask = move || drop((sender.send(rustix::fs::statvfs(&asked)), turn));
        std::thread::Builder::new()
            .spawn(ask)
            .map_err(failed("measure", path))?;
        Ok(match answer.recv_timeout(DEADLINE) {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(Errno::NOTCONN)) => Err(("MountEnded", "its mount has ended; restart the pod".into())),
            Ok(Err(error)) => Err(("MountFails", format!("{error}; see: dfs health detail"))),
            Err(_) => Err(silent()),
        })
    }

    pub(crate) fn stats(&self, request: &Publication) -> Answer<VolumeStats> {
        let (id, path) = (
            required("the volume's id", &request.volume_id)?,
            required("the path", &request.path)?,
        );
        let condition = |abnormal, message| Some(Condition { abnormal, message });
        let found = match self.measure(&self.locate(id, path)?)? {
            Ok(found) => found,
            Err((_, message)) => {
                return Ok(VolumeStats {
                    usage: Vec::new(),
                    condition: condition(true, message),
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

    pub(crate) fn health(&self, request: &Publication) -> Answer<HealthReport> {
        let id = required("the volume's id", &request.volume_id)?;
        let fault = self.measure(&self.locate(id, &request.path)?)?.err();
        let statuses = fault.map(|(reason, message)| HealthStatus {
            status: INACCESSIBLE,
            reason: reason.into(),
            message,
        });
        let health = Some(VolumeHealth {
            volume_id: id.into(),
            statuses: statuses.into_iter().collect(),
        });
        Ok(HealthReport { health })
    }
}
