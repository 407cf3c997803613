//! What a mount has acknowledged stays, with real programs at quotas, with tokens and across a
//! replacement of its program. `predictions` in dfs-client searches the same rules in memory.

use dfs_tests::DevCluster;

use crate::administration::script;

#[test]
fn what_no_wait_can_cure_ends_a_resumed_mount_and_a_schedule() {
    script(&DevCluster::up(), "acknowledged/incurable");
}

#[test]
fn programs_lose_nothing_at_a_quota_or_with_a_token() {
    script(&DevCluster::up(), "acknowledged/quotas-and-tokens");
}

#[test]
fn a_user_is_locked_out_and_the_mounts_program_is_replaced() {
    script(&DevCluster::up(), "acknowledged/lockouts");
}
