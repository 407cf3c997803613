//! What people type is understood, what users name is printed harmlessly, and replaced files keep
//! their owners.

use dfs_tests::DevCluster;

use super::script;

#[test]
fn input_is_understood_and_output_is_harmless() {
    script(&DevCluster::up(), "text/input-and-output");
}
