//! Imports and restores into a target that has an earlier copy, or users of its own.

use dfs_tests::DevCluster;

use super::backups::with_standby;
use super::script;

#[test]
fn an_import_follows_the_access_lists_of_its_source_and_keeps_that_of_its_target() {
    script(&DevCluster::up(), "repeated-copies/lists");
}

#[test]
fn files_are_replaced_if_they_lack_holes_or_their_owner_cannot_read_them() {
    script(&DevCluster::up(), "repeated-copies/overwritten");
}

#[test]
fn a_copy_in_another_cluster_is_not_opened_to_its_users() {
    with_standby("repeated-copies/strangers");
}

#[test]
fn many_users_are_restored_in_batches() {
    with_standby("repeated-copies/many-users");
}

#[test]
fn nobody_gets_the_name_or_the_number_of_one_who_was_removed_before_the_backup() {
    with_standby("repeated-copies/removed");
}
