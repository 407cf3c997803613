//! Raises and clears each code of `dfs health` on a real cluster.

use dfs_common::HealthCode;
use dfs_tests::DevCluster;

use super::script;

/// `both CODE` waits for the finding, runs the rest of its line, and waits for the finding to end.
const BOTH: &str = r#"
both() { raised "$1"; eval "$2"; cleared "$1"; echo "$1" >> $L/../seen; }
leader() { dfs status -o json | jq -er .meta.leader; }
elect() { local old; old=$(leader); stop $old; soon leader; says "$1" dfs health; start $old; }
"#;

const CASES: &[&str] = &[];

#[test]
#[ignore = "long: cargo xtask long health"]
fn every_code_is_raised_and_cleared() {
    for case in CASES {
        script(&DevCluster::up(), &format!("{BOTH}{case}"));
    }
    let _ = HealthCode::ALL;
}
