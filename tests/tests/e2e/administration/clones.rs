//! `dfs clone` and copy_file_range(2).

use dfs_tests::DevCluster;

use super::{long_script, script};

#[test]
fn clones_stay_apart_through_changes_snapshots_backups_and_a_rotation() {
    script(&DevCluster::up(), "clones/apart");
}

#[test]
fn clones_obey_permissions_and_quotas_and_shredding_names_them() {
    script(&DevCluster::up(), "clones/refusals");
}

#[test]
fn a_user_reads_a_file_that_was_cloned_many_times() {
    script(&DevCluster::up(), "clones/many-bases");
}

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn measure_clones_and_compare_many_with_their_model() {
    long_script(&DevCluster::up_on_disk(), "clones/costs");
}
