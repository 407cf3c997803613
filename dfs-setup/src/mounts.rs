//! Replaces the programs of this machine's mounts.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_command::system::process::{self, Process};
use dfs_command::{Code, Failure, Outcome, block_on, config, files, mount_socket, output};
use dfs_common::wire::observe::{Answer, Question};
use dfs_daemon::mounting::replacing;
use dfs_daemon::running;
use dfs_fuse::mounts::{self, FILE_SYSTEM_TYPE};

const RESUMED_WITHIN: Duration = Duration::from_mins(1);
const LOOK_EVERY: Duration = Duration::from_millis(20);

pub fn replace_one(mount_point: &Path, program: Option<&Path>) -> Outcome {
    let program = match program {
        Some(path) => path.canonicalize().with_context(|| path.display().to_string())?,
        None => std::env::current_exe()?,
    };
    let path = match dfs_fuse::resolve_mount_point(mount_point) {
        Err(dfs_fuse::MountError::Missing(path)) => path,
        path => path?,
    };
    let entry = mounts::mounted_on(&path)?.filter(|entry| entry.file_system == FILE_SYSTEM_TYPE);
    let entry = entry.with_context(|| format!("{} is no mount point of dfs", path.display()))?;
    let server = running::serving(&entry)?;
    let server =
        server.with_context(|| format!("the process of {} is gone, or in another container", path.display()))?;
    block_on(replace(server.process, &path, &program))
}

/// Those that run another file than this program's. One that fails does not stop the others. With
/// `directory`, only those of its cluster.
pub fn replace_all(directory: Option<&Path>) -> Outcome {
    let id_in = |file: &Path| config::read(file).ok()?.config.cluster_id().ok();
    let only = directory.map(|directory| id_in(&directory.join(files::CLUSTER_FILE)));
    let (program, mut outcome) = (std::env::current_exe()?, Ok(Code::Ok));
    for running in running::all() {
        if only.is_some_and(|only| only.is_none() || only != running.config.as_deref().and_then(id_in)) {
            continue;
        }
        // A container has its own programs.
        let is_due = process::runs_another_program(running.process.pid) && process::shares_files(running.process.pid);
        if let Some(path) = running.mount_point.filter(|_| is_due)
            && let Err(failure) = block_on(replace(running.process, &path, &program))
            && let Err(earlier) = std::mem::replace(&mut outcome, Err(failure))
        {
            output::complain(&earlier.line());
        }
    }
    outcome
}

async fn replace(server: Process, path: &Path, program: &Path) -> Outcome {
    let (path, began) = (path.display(), Instant::now());
    let requested = replacing::request(server.pid, program).await;
    requested.with_context(|| path.to_string())?;
    while server.is_alive() && began.elapsed() < RESUMED_WITHIN {
        if let Ok((Answer::Program(new), _)) = mount_socket::ask(server.pid, Question::Program).await {
            output::line(&format!("{path} runs dfs {}, build {}", new.version, new.build));
            return Ok(Code::Ok);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let state = if server.is_alive() {
        "still waits for the cluster"
    } else {
        "has ended"
    };
    Err(Failure::new(format!(
        "the new program of {path} {state}; see the mount's log"
    )))
}
