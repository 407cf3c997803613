//! Classes, tiering and erasure coding on real processes.

use dfs_tests::DevCluster;

use super::{long_script, script};

fn seven_nodes() -> DevCluster {
    DevCluster::up_with(&["--storage", "7"])
}

#[test]
fn files_move_between_classes_and_to_shards_unnoticed() {
    script(&seven_nodes(), "tiering/files");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn cold_files_work_with_the_other_features() {
    long_script(&seven_nodes(), "tiering/features");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn a_mover_carries_out_the_rules() {
    long_script(&seven_nodes(), "tiering/rules");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn cold_files_on_seven_machines_are_small_and_fast() {
    crate::machines::script("tiering.sh 4096 0 speed");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn cold_files_survive_each_pair_of_machines_and_damage() {
    crate::machines::script("tiering.sh 4096 0 pairs,damage,loss");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn moves_survive_power_cuts() {
    crate::machines::script("tiering.sh 1024 40 power");
}

#[test]
#[ignore = "long: cargo xtask long tiering"]
fn a_recovery_keeps_cold_files_that_have_four_shards() {
    crate::machines::script("tiering.sh 32 0 recover");
}
