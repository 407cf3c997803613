//! A mount for one process, such as the console or the CSI controller.
//!
//! It prints its mount point, and ends when its standard input is closed. So it also goes away when
//! that process is killed.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::{fs, thread};

use anyhow::Context;
use rustix::process::Signal;

use crate::args::ClusterArgs;
use crate::failure::{Code, Outcome};
use crate::system::daemon::{self, Log};
use crate::system::process::{self, Process};
use crate::{config, output};

pub(crate) fn run(cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    // A Ctrl-C is for the process that needs the mount.
    process::leave_session();
    // Never removed with its contents, which may be the cluster's files.
    let mut scratch = tempfile::Builder::new();
    let scratch = scratch.prefix("dfs-").permissions(fs::Permissions::from_mode(0o700));
    let scratch = scratch.tempdir()?.keep().canonicalize()?;
    let (mount_point, log) = (scratch.join("mount"), scratch.join("log"));
    let serve = || {
        fs::create_dir(&mount_point)?;
        let (mut command, log) = (super::foreground_command(&loaded.path, &mount_point)?, Log::open(&log)?);
        let child = log
            .attach(command.args(["-o", "noallow_other", "--log", "warn"]))?
            .stdin(Stdio::null())
            .spawn();
        let mut child = child.context("cannot start the mount's process")?;
        daemon::wait_ready(&mut child, &log)?;
        output::line(&mount_point.display().to_string());
        let server = Process::of(child.id());
        thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            server.map(|server| server.signal(Signal::TERM))
        });
        child.wait()?;
        Ok(Code::Ok)
    };
    let outcome = serve();
    let _ = dfs_fuse::unmount(&mount_point, dfs_fuse::IfInUse::Detach);
    let _ = (
        fs::remove_file(log),
        fs::remove_dir(mount_point),
        fs::remove_dir(scratch),
    );
    outcome
}
