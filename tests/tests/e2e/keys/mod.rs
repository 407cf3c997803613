//! The key service: who gets keys, what protects them, and that destroyed ones open nothing.

mod faults;
mod hostile;
mod member;
mod once;
mod retiring;
mod thief;
mod wrappers;

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, Finished, dfs};
use serde_json::Value;

const SERVERS: [&str; 3] = ["keys-1", "keys-2", "keys-3"];
const WAIT: Duration = Duration::from_secs(40);

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// `dfs keys status`, once `is_ready` accepts it.
#[track_caller]
fn status_when(cluster: &DevCluster, is_ready: impl Fn(&Value) -> bool) -> Value {
    let start = Instant::now();
    loop {
        let shown = cluster.admin(&["keys", "status", "-o", "json"]);
        let status = serde_json::from_str(&shown.stdout).unwrap_or_default();
        if is_ready(&status) {
            return status;
        }
        assert!(start.elapsed() < WAIT, "{}{}", shown.stdout, shown.stderr);
        thread::sleep(Duration::from_millis(100));
    }
}

fn servers(status: &Value) -> impl Iterator<Item = &Value> {
    status["servers"].as_array().into_iter().flatten()
}

/// Waits until keys are handed out, and exactly this many servers have a problem.
#[track_caller]
fn serves(cluster: &DevCluster, troubled: usize) -> Value {
    status_when(cluster, |status| {
        status["serves"] == true && servers(status).filter(|it| !it["problem"].is_null()).count() == troubled
    })
}

fn leader(cluster: &DevCluster) -> String {
    let status = status_when(cluster, |status| status["serves"] == true);
    let found = servers(&status).find(|server| server["state"] == "leader");
    found.unwrap()["name"].as_str().unwrap().to_owned()
}

/// Waits until `dfs health detail` has this text.
#[track_caller]
fn health_says(cluster: &DevCluster, what: &str) {
    let start = Instant::now();
    loop {
        let detail = cluster.admin(&["health", "detail"]).stdout;
        if detail.contains(what) {
            return;
        }
        assert!(start.elapsed() < WAIT, "no {what}: {detail}");
        thread::sleep(Duration::from_millis(200));
    }
}

/// Reads a file through a new mount, which has to fetch the keys. `Err`: the mount has failed.
fn read_anew(cluster: &DevCluster, name: &str) -> Result<String, Finished> {
    let at = cluster.local().join("anew");
    fs::create_dir_all(&at).unwrap();
    let mounted = dfs(["mount", "--cluster", text(&cluster.config()), text(&at)]);
    if !mounted.ok() {
        return Err(mounted);
    }
    let content = fs::read_to_string(at.join(name));
    let _ = dfs(["umount", text(&at)]).expect_ok("umount");
    Ok(content.unwrap())
}

fn rotate(cluster: &DevCluster, volume: &str) -> String {
    let rotated = cluster.admin(&["keys", "rotate", volume, "--wait"]);
    rotated.expect_ok("keys rotate").stdout
}

fn audit(cluster: &DevCluster) -> String {
    cluster.admin(&["audit", "search"]).expect_ok("audit search").stdout
}
