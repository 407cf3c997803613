//! Key servers are backed up, restored, moved and replaced.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn one_file_brings_back_the_keys_and_the_administration() {
    script(&DevCluster::up(), "key-servers/restored");
}

#[test]
fn key_servers_move_are_replaced_and_cannot_go_back_in_time() {
    script(&DevCluster::up(), "key-servers/moved");
}

#[test]
fn two_lost_key_servers_are_replaced_and_a_stranger_s_backup_is_refused() {
    script(&DevCluster::up(), "key-servers/lost");
}
