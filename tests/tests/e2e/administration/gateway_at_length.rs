//! Gateways with more clients, behind HAProxy, under floods, and killed.

use dfs_tests::DevCluster;

use super::long_script;

fn play(case: &str) {
    long_script(&DevCluster::up_on_disk(), case);
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn rclone_and_restic_behind_haproxy() {
    play("gateway/behind-haproxy");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn tls_idle_connections_and_a_kill() {
    play("gateway/bad-days");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn three_gateways_hold_one_rate() {
    play("gateway/flood");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn a_large_upload_is_completed_in_place() {
    play("gateway/completion");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn default_clients_move_many_small_objects() {
    play("gateway/clients");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn forms_and_links_work_in_chromium() {
    play("gateway/browser");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn slow_transfers_take_little_memory() {
    play("gateway/slow");
}

#[test]
#[ignore = "long: cargo xtask long gateway"]
fn uploads_of_five_gib_complete() {
    play("gateway/large");
}
