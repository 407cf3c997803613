//! Commands act on what a path shows, on every kind of mount.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn commands_stay_within_what_a_mount_shows_and_allows() {
    script(&DevCluster::up(), "paths/mounts");
}

#[test]
fn the_directory_that_has_the_trash_comes_back_and_users_restore_their_own() {
    script(&DevCluster::up(), "paths/trash");
}
