//! What administrators type does what it says, on what it names. The tests are the shell scripts in
//! `tests/suites/administration`.

mod backup_histories;
mod backups;
mod backups_at_length;
mod byzantine;
mod byzantine_at_length;
mod clones;
mod codes;
mod feed;
mod gateway;
mod gateway_at_length;
mod key_servers;
mod liar;
mod paths;
mod repeated_copies;
mod snapshots;
mod snapshots_at_length;
mod tables;
mod text;
mod tiering;
mod transactions;

use std::process::Command;

use dfs_tests::process::path_with_dfs;
use dfs_tests::{DevCluster, run};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/administration");

/// Runs a script with its arguments, such as `liar/primary is`, in the cluster's scratch directory
/// `$L`. `$M` is its mount, and `$D` its data.
#[track_caller]
pub(crate) fn script(cluster: &DevCluster, line: &str) {
    let _ = run(&mut script_command(cluster, line)).expect_ok(line);
}

/// The same without a time limit. It prints as it goes.
#[track_caller]
pub(crate) fn long_script(cluster: &DevCluster, line: &str) {
    assert!(script_command(cluster, line).status().unwrap().success());
}

/// Runs a single command line with the variables and functions that every script has.
#[track_caller]
pub(crate) fn shell_line(cluster: &DevCluster, line: &str) {
    let text = format!(". \"$SCRIPTS/lib/prelude.sh\"; {line}");
    let _ = run(bash(cluster).args(["-c", &text])).expect_ok(line);
}

fn script_command(cluster: &DevCluster, line: &str) -> Command {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let mut command = bash(cluster);
    // Without `-c`, bash lists jobs that have ended, and the prelude could kill a reused PID.
    command
        .args(["-c", r#". "$0""#])
        .arg(format!("{SCRIPTS}/{name}.sh"))
        .args(arguments.split_whitespace());
    command
}

fn bash(cluster: &DevCluster) -> Command {
    let local = cluster.local();
    let mut bash = Command::new("bash");
    bash.env("SCRIPTS", SCRIPTS).current_dir(&local);
    bash.env("PATH", path_with_dfs(&local))
        .env("HOME", &local)
        .env("DFS_CLUSTER", cluster.config());
    bash.env("L", &local).env("M", &cluster.mount).env("D", &cluster.data);
    bash
}
