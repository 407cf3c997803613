//! Our side of services of others, against the mocks in tests/suites/mocks. Long checks use the
//! real programs.

use dfs_tests::DevCluster;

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
