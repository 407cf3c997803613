//! How machines and people get certificates, and lose them.

mod expiry;
mod joining;
mod logins;

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, Finished};

const WAIT: Duration = Duration::from_secs(30);

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[track_caller]
fn eventually(what: &str, mut is_done: impl FnMut() -> bool) {
    let start = Instant::now();
    while !is_done() {
        assert!(start.elapsed() < WAIT, "waited for {what}");
        thread::sleep(Duration::from_millis(100));
    }
}

#[track_caller]
fn refused(finished: &Finished, why: &str) {
    let said = &finished.stderr;
    assert!(
        !finished.ok() && said.contains(why) && said.lines().count() == 1,
        "{said}"
    );
}

/// Waits until the audit trail has a record with all these texts.
#[track_caller]
fn audited(cluster: &DevCluster, parts: &[&str]) {
    eventually(&format!("a record with {parts:?}"), || {
        let trail = cluster.admin(&["audit", "search"]).stdout;
        trail.lines().any(|line| parts.iter().all(|part| line.contains(part)))
    });
}
