//! Byzantine mode: how long a bad primary stalls a writer, the demonstration, and snapshots.

use dfs_tests::DevCluster;

use super::long_script;

fn play(case: &str) {
    long_script(&DevCluster::up_with(&["--byzantine"]), case);
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn no_bad_primary_stalls_a_writer_for_a_second() {
    play("byzantine/stalls");
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn the_demonstration_bans_and_replaces_a_twin() {
    play("byzantine/demonstration");
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn servers_catch_up_from_snapshots() {
    play("byzantine/snapshots");
}
