//! `dfs dev`: runs a whole cluster on this machine, with the same processes as a real one.
//!
//! ```text
//! DIR/cluster.toml, credentials/, ca/, nodes/   as `dfs init` writes them
//! DIR/dev.toml                                  the mount point, and where metrics are exported
//! DIR/metrics.json                              the latter for Prometheus
//! DIR/log/NAME.log                              the log of each process
//! DIR/run/NAME.pid                              its pid and start time, which identify it
//! ```

pub(crate) mod demo;
pub(crate) mod down;
pub(crate) mod layout;
pub mod ports;
pub(crate) mod targets;
pub(crate) mod twin;
pub(crate) mod up;

use std::path::PathBuf;

use dfs_command::files::CLUSTER_FILE;
use dfs_command::{Code, Failure, Outcome, known, output};
use dfs_fuse::IfInUse;
use itertools::Itertools;
use rustix::process::Signal;

use self::layout::{DevCluster, MOUNT};
use crate::args::dev::{DataArgs, DevVerb};

pub fn run(verb: &DevVerb) -> Outcome {
    match verb {
        DevVerb::Up(arguments) => up::run(arguments),
        DevVerb::Ps { data, output: format } => {
            let rows = find(data)?.processes();
            output::print(*format, &rows, || layout::print_processes(&rows))
        }
        DevVerb::Kill { name, data } => kill(&find(data)?, name),
        DevVerb::Start { name, data } => up::start_one(&find(data)?, name),
        DevVerb::Down { force, data } => down::run(&find(data)?, (*force).into()),
    }
}

pub fn demonstrate(data: &DataArgs, format: dfs_command::args::Format) -> Outcome {
    demo::run(&find(data)?, format)
}

/// Finds the development cluster that the arguments select.
fn find(arguments: &DataArgs) -> Outcome<DevCluster> {
    let candidates: Vec<PathBuf> = match &arguments.data {
        Some(directory) => vec![std::path::absolute(directory)?],
        None => known::directories(),
    };
    let found = candidates
        .iter()
        .find(|directory| directory.join(CLUSTER_FILE).exists());
    match found {
        Some(directory) => DevCluster::open(directory),
        None => Err(Failure::new(format!(
            "no development cluster in {}; start one: dfs dev up MOUNTPOINT",
            candidates.iter().map(|directory| directory.display()).join(" or ")
        ))),
    }
}

fn kill(cluster: &DevCluster, name: &str) -> Outcome {
    cluster.check_name(name)?;
    let Some(process) = cluster.live_process(name) else {
        return Err(Failure::new(format!("{name} is not running; see: dfs dev ps")));
    };
    if !process.signal(Signal::KILL) {
        return Err(Failure::new(format!(
            "{name} (pid {}) could not be killed",
            process.pid
        )));
    }
    down::wait_killed(name, process)?;
    if name == MOUNT && cluster.is_mounted()? {
        // Detach the dead mount that the process leaves behind.
        dfs_fuse::unmount(&cluster.mount_point()?, IfInUse::Detach)?;
    }
    Ok(Code::Ok)
}
