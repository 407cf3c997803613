//! Snapshots under databases and power cuts, and what they cost.

use std::process::Command;
use std::time::Duration;

use dfs_tests::{DevCluster, HostCluster, run, run_in};

use super::long_script;

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn databases_recover_from_twenty_snapshots_under_load() {
    let cluster = DevCluster::up_on_disk();
    cluster.open_to_all();
    long_script(&cluster, "snapshots/databases");
}

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn snapshots_keep_their_checksums_through_forty_power_cuts() {
    const SUMS: &str = "sha256sum file-*";
    let mut cluster = HostCluster::up(1, true);
    let (mount, mut taken) = (cluster.mount_points().remove(0), Vec::new());
    let shell = |line: &str| run_in(&mount, line).expect_ok(line).stdout;
    for number in 0..4 {
        shell(&format!("head -c 6M /dev/urandom > file-{number}"));
    }
    for round in 0..40 {
        let alter = |seek| {
            format!(
                "dd if=/dev/urandom of=file-{} bs=7001 count=99 seek={seek} conv=notrunc",
                round % 4
            )
        };
        shell(&format!(
            "{}; head -c 1M /dev/urandom > file-new-{}",
            alter(round * 17),
            round % 3
        ));
        let (name, sums) = (round.to_string(), shell(SUMS));
        let _ = cluster
            .admin(&["snapshot", "create", mount.to_str().unwrap(), "--name", &name])
            .expect_ok("create");
        taken.push((name, sums));
        if round % 4 == 3 {
            let (name, _) = taken.remove(round * 7 % taken.len());
            let _ = cluster
                .admin(&["snapshot", "remove", mount.to_str().unwrap(), "--name", &name])
                .expect_ok("remove");
        }
        // In every other round, the snapshot's own sync is the last.
        if round % 2 == 0 {
            let _ = run(Command::new("sh").args(["-c", &alter(round * 13)]).current_dir(&mount)).expect_ok("dd");
        }
        let all: Vec<usize> = (0..cluster.servers.len()).collect();
        cluster.cut_power(&all);
        cluster.kill_mount(0);
        for index in all {
            cluster.start(index);
        }
        if round % 13 == 12 {
            cluster.wait_healthy(Duration::from_mins(2)).unwrap();
            cluster.replace_disk(cluster.index(&format!("storage-{}", round / 13 + 1)));
        }
        cluster.wait_healthy(Duration::from_mins(2)).unwrap();
        let sessions = cluster.admin(&["session", "list", "-o", "json"]).stdout;
        for session in serde_json::from_str::<Vec<serde_json::Value>>(&sessions).unwrap() {
            let _ = cluster
                .admin(&["session", "evict", &session["session"].to_string()])
                .expect_ok("evict");
        }
        cluster.mount_again(0);
        if round % 16 == 15 {
            let _ = cluster.admin(&["keys", "rotate", "/"]).expect_ok("rotate");
        }
    }
    let _ = cluster.admin(&["scrub", "start"]).expect_ok("scrub");
    let _ = cluster.admin(&["chain", "verify", "--deep"]).expect_ok("verify");
    for (name, sums) in taken {
        assert_eq!(shell(&format!("cd .snapshots/{name}; {SUMS}")), sums, "snapshot {name}");
    }
}

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn measure_snapshots_of_half_a_million_files() {
    long_script(&DevCluster::up_on_disk(), "snapshots/costs");
}
