//! Clusters of several machines, as the manual sets them up. The tests are the scripts in
//! `tests/suites/machines`.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use dfs_tests::process::dfs_binary;

const REASON_LINES: usize = 20;

/// Passes a script's output on, and returns its last lines before the servers' logs. Those logs
/// bury the reason of a failure in an output that is cut short.
fn show(output: io::PipeReader) -> String {
    let mut transcript = Vec::new();
    for said in BufReader::new(output).split(b'\n') {
        let said = String::from_utf8_lossy(&said.unwrap()).into_owned();
        let _ = writeln!(io::stderr(), "{said}");
        transcript.push(said);
    }
    let logs = transcript.iter().position(|it| it.starts_with("==> /var/tmp/"));
    let end = logs.unwrap_or(transcript.len());
    transcript[end.saturating_sub(REASON_LINES)..end].join("\n")
}

#[track_caller]
pub(crate) fn script(line: &str) {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/machines").join(name);
    let (output, input) = io::pipe().unwrap();
    let mut bash = Command::new("bash")
        .arg(path)
        .args(arguments.split_whitespace())
        .env("DFS_BINARY", dfs_binary())
        .stdout(input.try_clone().unwrap())
        .stderr(input)
        .spawn()
        .unwrap();
    let (sender, reason) = mpsc::sync_channel(1);
    thread::spawn(move || sender.send(show(output)));
    let ended = bash.wait().unwrap();
    // A process that outlives the script may keep the pipe open.
    let reason = reason.recv_timeout(Duration::from_secs(2)).unwrap_or_default();
    assert!(ended.success(), "{line} has failed:\n{reason}");
}

#[test]
fn a_lost_machine_is_replaced_and_another_added_under_load() {
    script("life.sh");
}

#[test]
fn joins_that_are_interrupted_go_on() {
    script("interrupted.sh");
}

#[test]
fn one_machine_recovers_a_cluster_and_shuts_out_the_lost_ones() {
    script("recover.sh 3");
}

#[test]
fn old_tokens_and_directories_depose_nobody_and_disks_are_used_again() {
    script("mistakes.sh");
}

#[test]
fn broken_links_in_a_group_are_reported_and_a_deposed_leader_keeps_nobody() {
    script("partitions.sh");
}

#[test]
fn a_leader_behind_a_slow_link_makes_way() {
    script("remote-leader.sh");
}

#[test]
fn health_is_true_and_its_remedies_work() {
    script("operator.sh 1 4");
}

#[test]
#[ignore = "long: cargo xtask long operations"]
fn operations_of_200_steps_keep_health_true() {
    script("operator.sh 2 200");
}

#[test]
#[ignore = "long: cargo xtask long operations"]
fn operations_recover_from_each_survivor_from_old_metadata_and_in_byzantine_mode() {
    (1..=3).for_each(|survivor| script(&format!("recover.sh {survivor}")));
    script("recover-stale.sh");
    script("recover-byzantine.sh");
}

#[test]
#[ignore = "long: cargo xtask long operations"]
fn operations_go_on_after_the_round_trip_has_jumped() {
    for jump in ["120 5", "250 .3", "250 5"] {
        script(&format!("jump.sh {jump}"));
    }
}

#[test]
#[ignore = "long: cargo xtask long operations"]
fn operations_measure_30_kills_of_each_role() {
    script("kills.sh 30");
}

#[test]
fn host_names_are_resolved_again_and_ipv6_works() {
    script("names.sh");
}

#[test]
fn mount_8_and_fstab_work() {
    script("fstab.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn findings_about_machines_are_raised_and_cleared() {
    script("domains.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn a_cluster_of_the_last_release_is_spread_under_load() {
    script("upgrade.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn new_data_follows_capacity_after_growth() {
    script("growth.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn costs_are_measured() {
    script("costs.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn servers_and_clients_far_apart_fail_over() {
    script("far.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn the_package_and_the_image_run_a_cluster() {
    script("package.sh");
}

#[test]
#[ignore = "long: cargo xtask long machines"]
fn systemd_starts_servers_and_mounts_at_boot() {
    script("boot.sh");
}
