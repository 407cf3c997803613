//! `dfs risk` and `dfs plan`, as docs/guides/planner.md shows them and on a running cluster.

use std::fs;
use std::path::Path;

use dfs_tests::{DevCluster, dfs};
use serde_json::Value;

#[test]
fn the_document_shows_what_the_commands_print() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let document = fs::read_to_string(root.join("docs/guides/planner.md")).unwrap();
    let session = document
        .split("```")
        .find(|block| block.starts_with("console"))
        .unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("system.toml");
    fs::write(&file, dfs(["risk", "--example"]).expect_ok("example").stdout).unwrap();
    let shown = session
        .split("\n$ dfs ")
        .skip(2)
        .map(|part| part.split_once('\n').unwrap());
    for (command, expected) in shown {
        let arguments = command.replace("system.toml", file.to_str().unwrap());
        let printed = dfs(arguments.split(' ')).expect_ok(command).stdout;
        assert_eq!(printed.trim_end(), expected.trim_end(), "{command}");
    }
}

#[test]
fn a_running_cluster_is_ranked_by_load_and_damage() {
    let cluster = DevCluster::up();
    let riskiest = |arguments: &[&str]| {
        let arguments = [&["risk", "--live", "-o", "json"], arguments].concat();
        let printed = cluster.admin(&arguments).expect_ok("risk").stdout;
        let view: Value = serde_json::from_str(&printed).unwrap();
        view["nodes"][0].clone()
    };
    assert_eq!(riskiest(&["--cpu", "storage-3=90"])["name"], "storage-3");
    let idle = riskiest(&[]);
    assert!(
        idle["load_source"] == "measured" && idle["risk"].as_f64() > Some(0.0),
        "{idle}"
    );
    crate::rot::kill_and_wait(&cluster, "storage-2");
    let dead = riskiest(&[]);
    assert_eq!(
        (&dead["name"], &dead["level"]),
        (&"storage-2".into(), &"critical".into())
    );
    assert_eq!(dead["signs"][0], "does not answer");

    let table = cluster.admin(&["risk", "--live"]).expect_ok("risk").stdout;
    let check = cluster.admin(&["plan", "check"]);
    assert_eq!(check.code, Some(3), "{check:?}");
    assert!(check.stdout.contains("servers that are away: 1"), "{}", check.stdout);
    for line in table.lines().chain(check.stdout.lines()) {
        assert!(line.chars().count() <= 100, "{line}");
    }
}
