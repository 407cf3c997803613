//! `dfs sync`: makes a mount's data durable through an extended attribute, because the kernel does
//! not pass sync(2) on to a FUSE file system.

use std::path::Path;

use dfs_common::policy::SYNC_ATTRIBUTE;
use rustix::fs::lgetxattr;
use rustix::io::Errno;

use crate::args::SyncArgs;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::Place;

pub(crate) fn run(args: &SyncArgs) -> Outcome {
    make_durable(&Place::of_directory(&args.path)?.mount.mount_point)?;
    Ok(Code::Ok)
}

pub(crate) fn make_durable(mount_point: &Path) -> Outcome<()> {
    match lgetxattr(mount_point, SYNC_ATTRIBUTE, &mut [0; 64][..]) {
        Ok(_) => Ok(()),
        Err(Errno::NODATA) => Err(Failure::new(format!(
            "{}: this mount runs an earlier version of dfs, which has no such command; mount it again with this version",
            mount_point.display()
        ))),
        Err(error) => Err(Failure::new(format!(
            "{}: not everything is durable: {error}; the mount's log names the files, and fsync fails on them",
            mount_point.display()
        ))),
    }
}
