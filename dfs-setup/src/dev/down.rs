//! `dfs dev down`: unmounts, so that everything is written, and then stops the servers.

use std::time::Duration;

use dfs_command::system::process::Process;
use dfs_command::{Code, Failure, Outcome};
use dfs_daemon::mounting;
use dfs_fuse::{IfInUse, MountError};
use rustix::process::Signal;

use super::layout::{DevCluster, GATEWAY, MOUNT};

/// Time for the mount to write its remaining data: the client's own deadline and a margin.
const DRAIN_BOUND: Duration = Duration::from_secs(35);

/// The same with `--force`.
const FORCED_DRAIN_BOUND: Duration = Duration::from_secs(5);

/// Time for the servers to close their stores.
const STOP_BOUND: Duration = Duration::from_secs(10);

/// Time for the kernel to remove a killed process.
pub(crate) const KILL_BOUND: Duration = Duration::from_secs(5);

pub(crate) fn run(cluster: &DevCluster, if_in_use: IfInUse) -> Outcome {
    let (running, mount) = (cluster.running(), cluster.live_process(MOUNT));
    // Nobody can use a mount whose process is gone, so force the unmount.
    unmount(cluster, if mount.is_none() { IfInUse::Detach } else { if_in_use })?;
    if let Some(mount) = mount {
        let bound = match if_in_use {
            IfInUse::Refuse => DRAIN_BOUND,
            IfInUse::Detach => FORCED_DRAIN_BOUND,
        };
        // The process ends by itself once everything is written.
        wait_or_kill(MOUNT, mount, bound)?;
    }
    // A gateway needs the servers to finish its requests.
    let (gateway, servers): (Vec<_>, Vec<_>) = running
        .into_iter()
        .filter(|(name, _)| name != MOUNT)
        .partition(|(name, _)| name == GATEWAY);
    for group in [gateway, servers] {
        for (_, process) in &group {
            process.signal(Signal::TERM);
        }
        for (name, process) in group {
            wait_or_kill(&name, process, STOP_BOUND)?;
        }
    }
    for name in cluster.names() {
        cluster.forget_process(&name);
    }
    Ok(Code::Ok)
}

fn unmount(cluster: &DevCluster, if_in_use: IfInUse) -> Outcome<()> {
    // The cluster was never mounted, or was unmounted by hand.
    let Ok(mount_point) = cluster.mount_point() else {
        return Ok(());
    };
    if !cluster.is_mounted()? {
        return Ok(());
    }
    match dfs_fuse::unmount(&mount_point, if_in_use) {
        Ok(()) | Err(MountError::NotMounted(_)) => Ok(()),
        Err(MountError::InUse(path)) => Err(mounting::in_use(&path)),
        Err(other) => Err(other.into()),
    }
}

/// Waits for a process to end. Kills it if it is still there after `bound`.
fn wait_or_kill(name: &str, process: Process, bound: Duration) -> Outcome<()> {
    if process.wait_gone(bound) {
        return Ok(());
    }
    tracing::warn!(name, pid = process.pid, "has not stopped in time, and is killed");
    process.signal(Signal::KILL);
    wait_killed(name, process)
}

pub(crate) fn wait_killed(name: &str, process: Process) -> Outcome<()> {
    if process.wait_gone(KILL_BOUND) {
        return Ok(());
    }
    let pid = process.pid;
    Err(Failure::new(format!("{name} (pid {pid}) is still there after SIGKILL")))
}
