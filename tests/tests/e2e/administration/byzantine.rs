//! Byzantine mode: everyday work with a server down, the ban of a twin, and conversion.

use dfs_tests::DevCluster;

use super::script;

pub(super) fn play(case: &str) {
    script(&DevCluster::up_with(&["--byzantine"]), case);
}

#[test]
fn mounts_and_users_work_with_any_three_servers() {
    play("byzantine/everyday");
}

#[test]
fn a_twin_is_banned_and_a_spare_takes_its_place() {
    play("byzantine/spare");
}

#[test]
fn a_cluster_is_converted_there_and_back() {
    script(&DevCluster::up(), "byzantine/conversion");
}

#[test]
fn a_mount_signs_when_storage_nodes_demand_it() {
    script(&DevCluster::up(), "byzantine/signed-with-raft");
}
