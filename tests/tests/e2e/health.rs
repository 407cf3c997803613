//! `dfs health` with real failures: codes are raised and cleared, can be muted, and are in the
//! history, also after the leader has changed.

use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::DevCluster;
use serde_json::Value;

const WAIT: Duration = Duration::from_secs(20);

fn wait_for(what: &str, bound: Duration, mut so: impl FnMut() -> bool) {
    let start = Instant::now();
    while !so() {
        assert!(start.elapsed() < bound, "{what}: not within {bound:?}");
        thread::sleep(Duration::from_millis(200));
    }
}

fn json(cluster: &DevCluster, arguments: &[&str]) -> Value {
    let shown = cluster.admin(&[arguments, &["-o", "json"]].concat());
    serde_json::from_str(&shown.stdout).unwrap_or_else(|_| panic!("{arguments:?}: {shown:?}"))
}

/// The changes of this code and subject, oldest first.
fn changes(cluster: &DevCluster, code: &str, subject: &str) -> Vec<String> {
    let events = json(cluster, &["events", "--since", "1h"]);
    let events = events.as_array().unwrap().iter();
    events
        .filter(|event| event["code"] == code && event["subject"] == subject)
        .map(|event| event["change"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn killed_servers_are_raised_muted_cleared_and_remembered() {
    let cluster = DevCluster::up();
    cluster.wait_healthy(WAIT);
    cluster.kill("storage-2");
    let shows = |code: &str| {
        let findings = json(&cluster, &["health"])["findings"].clone();
        findings.as_array().unwrap().iter().any(|finding| {
            assert!(!finding["remedy"].as_str().unwrap().is_empty(), "{finding}");
            finding["code"] == code
        })
    };
    wait_for("the node and its chains", WAIT, || {
        shows("NODE_DOWN") && shows("CHAIN_DEGRADED")
    });
    assert_eq!(cluster.admin(&["health"]).code, Some(3));
    wait_for("its event", WAIT, || {
        changes(&cluster, "NODE_DOWN", "storage-2") == ["raised"]
    });

    for code in ["NODE_DOWN", "CHAIN_DEGRADED"] {
        let _ = cluster
            .admin(&["health", "mute", code, "--for", "4h"])
            .expect_ok("mute");
    }
    let muted = cluster.admin(&["health"]).expect_ok("everything is muted");
    assert!(muted.stdout.contains("muted for 4 h 0 min"), "{}", muted.stdout);
    let _ = cluster.admin(&["health", "unmute", "NODE_DOWN"]).expect_ok("unmute");
    assert_eq!(cluster.admin(&["health"]).code, Some(3));

    // The next leader continues the history and keeps what is muted.
    let leader = cluster.leader();
    cluster.kill(&leader);
    wait_for("the next leader", WAIT, || {
        cluster
            .status()
            .is_some_and(|status| status["meta"]["leader"].is_string())
    });
    wait_for("the server's event", WAIT, || {
        changes(&cluster, "META_DOWN", &leader) == ["raised"]
    });
    let detail = cluster.admin(&["health", "detail"]).stdout;
    assert!(detail.contains("muted for"), "{detail}");
    cluster.start(&leader);
    cluster.start("storage-2");
    wait_for("the end of both", Duration::from_mins(1), || {
        changes(&cluster, "META_DOWN", &leader) == ["raised", "cleared"]
            && changes(&cluster, "NODE_DOWN", "storage-2") == ["raised", "cleared"]
    });
    cluster.wait_healthy(Duration::from_mins(1));
}

#[test]
fn health_knows_a_gateway_that_died_with_the_leader_and_a_leader_without_majority() {
    crate::administration::script(&DevCluster::up(), "codes/dead-leader");
}
