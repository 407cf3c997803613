//! Clusters of several machines, as the manual sets them up. The tests are the scripts in
//! `tests/suites/machines`.

use std::path::Path;
use std::process::Command;

use dfs_tests::process::dfs_binary;

#[track_caller]
fn script(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/machines").join(name);
    let ended = Command::new("bash").arg(path).env("DFS_BINARY", dfs_binary()).status();
    assert!(ended.unwrap().success(), "{name} has failed");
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
