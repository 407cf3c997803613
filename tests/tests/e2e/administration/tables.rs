//! Many users and volumes.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn users_are_imported_and_listed_in_pages() {
    script(&DevCluster::up(), "tables/users");
}

#[test]
fn a_removed_volume_gives_its_keys_back() {
    script(&DevCluster::up(), "tables/volumes");
}
