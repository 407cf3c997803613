//! The S3 gateway with real clients, and the disk cache.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn clients_and_mounts_see_the_same_objects() {
    script(&DevCluster::up(), "gateway/objects");
}

#[test]
fn a_gateway_with_tls_holds_a_backup_repository() {
    script(&DevCluster::up(), "gateway/backup-over-tls");
}
