//! Backups and standbys after the mishaps that need real processes. The seeded test of `dfs-backup`
//! has the others.

use dfs_tests::DevCluster;

use super::backups::with_standby;
use super::script;

#[test]
fn a_backup_has_the_directory_of_that_name_and_nothing_that_was_removed() {
    script(&DevCluster::up(), "backups/scheduled");
}

#[test]
fn the_last_write_of_a_dead_mount_is_listed_saved_and_undone() {
    script(&DevCluster::up(), "backups/dead-mount");
}

#[test]
fn a_standby_has_one_follower_which_notices_and_repairs_a_difference() {
    with_standby("backups/watched");
}

#[test]
fn renamed_volumes_keep_their_snapshots_on_a_standby_and_can_be_restored_into_a_volume() {
    with_standby("backups/renamed");
}

#[test]
fn the_nfs_handle_of_another_cluster_is_stale() {
    with_standby("backups/handles");
}
