//! Backups in a real S3 server, and beside restic. Both programs come from conda-forge.

use dfs_tests::DevCluster;

use super::{long_script, script_command};

#[test]
#[ignore = "long: cargo xtask long backups"]
fn a_lost_cluster_comes_back_from_s3() {
    long_script(&DevCluster::up_on_disk(), "backups/disaster");
}

#[test]
#[ignore = "long: cargo xtask long backups"]
fn a_standby_is_promoted_and_a_rebuilt_primary_takes_over_again() {
    long_script(&DevCluster::up_on_disk(), "backups/failback");
}

fn measure(count: u32) {
    let (primary, standby) = (DevCluster::up_on_disk(), DevCluster::up_on_disk());
    let mut command = script_command(&primary, "backups/beside-restic");
    command.env("COUNT", count.to_string());
    command
        .env("OTHER", &standby.mount)
        .env("OTHER_CLUSTER", standby.config());
    assert!(command.status().unwrap().success());
}

#[test]
#[ignore = "long: cargo xtask long backups"]
fn measure_beside_restic() {
    measure(100_000);
}

#[test]
#[ignore = "long: cargo xtask long backups"]
fn measure_a_million_files_beside_restic() {
    measure(1_000_000);
}
