//! `dfs txn`, and transactions of the library while processes are killed.

use std::process::Command;

use dfs_tests::process::harness_binary;
use dfs_tests::{DevCluster, run};

use super::script;

#[test]
fn a_command_changes_everything_or_nothing() {
    let cluster = DevCluster::up();
    // The second script kills a client, whose session would delay snapshots and rotations.
    script(&cluster, "transactions/inline");
    script(&cluster, "transactions/commands");
}

#[test]
fn transfers_are_serializable_while_processes_are_killed() {
    let _ = run(Command::new(harness_binary("transfers")).args(["--seconds", "8", "--clients", "4"]))
        .expect_ok("transfers");
}
