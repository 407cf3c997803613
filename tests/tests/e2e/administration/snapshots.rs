//! `dfs snapshot`, `.snapshots` and `dfs inventory`.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn snapshots_keep_a_tree_through_changes_a_resync_and_rotations() {
    script(&DevCluster::up(), "snapshots/kept");
}

#[test]
fn snapshots_have_the_permissions_of_their_time_and_wait_for_writers() {
    script(&DevCluster::up(), "snapshots/users");
}
