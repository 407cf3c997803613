//! Wrong clocks, of a metadata leader and of a mount. Files still get the right time, and health
//! names the clock.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use dfs_tests::{DevCluster, run_in, shell, step};

/// The test checks times less than a minute after they were set.
const NEAR_SECONDS: i64 = 60;

const AHEAD: &str = "+400d";
const WAIT: Duration = Duration::from_secs(30);

/// This server stands for election first.
const WRONG: &str = "meta-1";

#[track_caller]
fn assert_made_now(path: &Path) {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_secs()
        .cast_signed();
    let found = fs::symlink_metadata(path).unwrap();
    for (which, seconds) in [("mtime", found.mtime()), ("ctime", found.ctime())] {
        let off = seconds - now;
        assert!(off.abs() < NEAR_SECONDS, "{which} of {} is {off} s off", path.display());
    }
}

/// Runs everything that sets a time implicitly, and checks the times here and at another mount.
fn use_it(at: &Path, also: &Path, name: &str) {
    let script = step("clocks-set-times", &[&name]);
    let _ = run_in(at, &script).expect_ok(name);
    for mount in [at, also] {
        let directory = mount.join(name);
        assert_made_now(&directory);
        for entry in fs::read_dir(&directory).unwrap() {
            assert_made_now(&entry.unwrap().path());
        }
    }
    let explicit = at.join(name).join("file");
    shell(&format!("touch -d '2036-01-01 UTC' {}", explicit.display()));
    assert_eq!(
        fs::metadata(&explicit).unwrap().mtime(),
        2_082_758_400,
        "whoever names a time gets it"
    );
}

fn wait_for(what: &str, done: impl Fn() -> bool, why: impl Fn() -> String) {
    let start = Instant::now();
    while !done() {
        assert!(start.elapsed() < WAIT, "waited for {what}: {}", why());
        thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn files_get_the_right_time_from_a_leader_and_a_mount_whose_clocks_are_wrong() {
    let mut cluster = DevCluster::up();
    let detail = |cluster: &DevCluster| cluster.admin(&["health", "detail"]).stdout;
    cluster.kill(WRONG);
    cluster.start_with_clock(WRONG, AHEAD);
    cluster.wait_settled(WAIT);
    // On a slow machine another server may stand for election before it.
    while cluster.leader() != WRONG {
        cluster.wait_settled(WAIT);
        let leader = cluster.leader();
        cluster.kill(&leader);
        let is_another = |status: serde_json::Value| status["meta"]["leader"].as_str().is_some_and(|now| now != leader);
        wait_for(
            "another leader",
            || cluster.status().is_some_and(is_another),
            || cluster.logs(),
        );
        cluster.start(&leader);
    }
    let (mount, other) = (cluster.mount.clone(), cluster.mount_again());
    use_it(&mount, &other, "led-by-it");
    let named = format!("{WRONG}: its clock is 400 days ahead of the cluster's");
    wait_for(
        "health to name the clock",
        || detail(&cluster).contains(&named),
        || detail(&cluster),
    );

    cluster.kill(WRONG);
    wait_for(
        "another leader",
        || cluster.status().is_some_and(|status| status["meta"]["leader"] != WRONG),
        || cluster.logs(),
    );
    use_it(&mount, &other, "after-it");
    cluster.start(WRONG);
    cluster.wait_healthy(WAIT);

    let wrong = cluster.mount_with_clock("+10y");
    use_it(&wrong, &other, "by-it");
    wait_for(
        "health to name the mount",
        || {
            let detail = detail(&cluster);
            detail.contains("mnt-clock: its clock is 36") && detail.contains("days ahead of the cluster's")
        },
        || detail(&cluster),
    );
    let _ = cluster.down().expect_ok("dev down");
}
