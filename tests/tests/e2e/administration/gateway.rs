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

#[test]
fn every_operation_works_or_changes_nothing() {
    script(&DevCluster::up(), "gateway/operations");
}

#[test]
fn gateways_and_mounts_agree_with_a_model() {
    script(&DevCluster::up(), "gateway/model");
}

#[test]
fn unusual_requests_have_their_full_meaning_or_are_refused() {
    script(&DevCluster::up(), "gateway/faults");
}

#[test]
fn sharing_gives_only_the_named_access() {
    script(&DevCluster::up(), "gateway/sharing");
}

#[test]
fn temporary_credentials_keep_to_their_limits() {
    script(&DevCluster::up(), "gateway/credentials");
}

#[test]
fn lifecycle_rules_expire_objects_and_uploads() {
    script(&DevCluster::up(), "gateway/lifecycle");
}

#[test]
fn many_users_share_a_session_and_keep_their_own_rights() {
    script(&DevCluster::up(), "gateway/many-users");
}

#[test]
fn a_caller_without_rights_learns_no_settings_and_keeps_no_download() {
    script(&DevCluster::up(), "gateway/withdrawn");
}
