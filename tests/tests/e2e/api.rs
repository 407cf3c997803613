//! The HTTP API, and paths in the cluster. The scripts are in tests/suites/api.

use dfs_tests::DevCluster;

use crate::observe::script;

#[test]
fn every_operation_admits_exactly_the_callers_of_its_description() {
    script(&DevCluster::up_with(&["--storage", "4"]), "../api/roles");
}

#[test]
fn callers_have_their_own_names_pages_jobs_and_keys() {
    script(&DevCluster::up(), "../api/callers");
}

#[test]
fn verbs_take_paths_in_the_cluster() {
    script(&DevCluster::up(), "../api/paths");
}

#[test]
fn the_cluster_removes_a_tree_by_itself() {
    script(&DevCluster::up(), "../api/removals");
}

#[test]
fn a_byzantine_group_removes_a_tree_too() {
    script(&DevCluster::up_with(&["--byzantine"]), "../api/removals");
}

#[test]
#[ignore = "long: cargo xtask long api"]
fn a_generated_client_works_and_schemathesis_finds_nothing() {
    script(&DevCluster::up_with(&["--storage", "4"]), "../api/tools");
}
