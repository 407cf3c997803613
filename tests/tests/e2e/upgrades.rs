//! Upgrades without an outage. The checks are in tests/suites/upgrade.

use dfs_tests::DevCluster;

use crate::observe::script;

#[test]
fn a_mount_is_replaced_under_its_programs() {
    script(&DevCluster::up(), "../upgrade/mount");
}

#[test]
fn the_pages_of_a_mount_stay_current_while_it_is_replaced() {
    let driver = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/upgrade/pages.py");
    let text = format!("mkdir two; dfs mount two; python3 -B {driver} $M $L/two");
    crate::administration::shell_line(&DevCluster::up(), &text);
}

#[test]
#[ignore = "long: cargo xtask long upgrade"]
fn postgresql_goes_on_while_its_mount_is_replaced() {
    script(&DevCluster::up_on_disk(), "../upgrade/postgresql");
}

#[test]
#[ignore = "long: cargo xtask long upgrade"]
fn a_cluster_is_rolled_forward_back_forward_and_finalized() {
    let before = std::env::var("DFS_RELEASE").expect("DFS_RELEASE names the dfs of the release before");
    script(&DevCluster::up_on_disk(), &format!("../upgrade/rolling {before}"));
}

#[test]
#[ignore = "long: cargo xtask long upgrade"]
fn apt_and_systemd_roll_a_full_cluster_forward_back_and_forward() {
    crate::machines::script("rolling.sh");
}

#[test]
fn servers_restart_only_when_the_cluster_can_spare_them() {
    script(&DevCluster::up_on_disk(), "../upgrade/turns");
}
