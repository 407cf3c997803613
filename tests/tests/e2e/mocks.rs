//! Our side of services of others, against the mocks in tests/suites/mocks. Long checks use the
//! real programs.

use std::process::Command;

use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, run};

use crate::observe::script;

#[test]
fn openbao_wraps_the_master_key() {
    script(&DevCluster::up(), "../mocks/openbao");
}

#[test]
fn an_identity_provider_vouches_for_a_user() {
    script(&DevCluster::up(), "../mocks/provider");
}

#[test]
fn a_collector_gets_the_spans() {
    script(&DevCluster::up(), "../mocks/collector");
}

#[test]
fn a_bucket_gets_backups_that_are_whole_or_fail() {
    script(&DevCluster::up(), "../mocks/bucket");
}

#[test]
fn the_credentials_of_roles_are_used_and_renewed() {
    let (scratch, mut python) = (tempfile::tempdir().unwrap(), Command::new("unshare"));
    let roles = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/mocks/roles.py");
    python.args(["--net", "python3", "-B", roles]).arg(dfs_binary());
    let _ = run(python.current_dir(&scratch)).expect_ok("the script");
}
