//! Raises and clears each code of `dfs health` on a real cluster.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::HealthCode;
use dfs_tests::{DevCluster, HostCluster, hosts};

use super::{script, shell_line};

/// The codes that a script must see raised, or cleared.
fn named(text: &str, verbs: &[&str]) -> BTreeSet<HealthCode> {
    let words: Vec<_> = text.split([' ', ';', '\n']).collect();
    let pairs = words.windows(2).filter(|pair| verbs.contains(&pair[0]));
    pairs.filter_map(|pair| pair[1].parse().ok()).collect()
}

#[test]
fn every_code_has_a_case() {
    let text = [
        include_str!("../../../suites/administration/codes/servers.sh"),
        include_str!("../../../suites/administration/codes/disks.sh"),
        include_str!("../../../suites/administration/codes/room.sh"),
        include_str!("../../../suites/administration/codes/machines.sh"),
        include_str!("../../../suites/administration/codes/keys.sh"),
        include_str!("../../../suites/administration/codes/limits.sh"),
        include_str!("../../../suites/administration/codes/protection.sh"),
        include_str!("../../../suites/administration/gateway/bad-days.sh"),
        include_str!("../../../suites/administration/tiering/rules.sh"),
        include_str!("../../../suites/machines/domains.sh"),
        include_str!("../../../suites/machines/far.sh"),
        include_str!("../../../suites/administration/byzantine/spare.sh"),
        include_str!("../../../suites/administration/byzantine/conversion.sh"),
    ]
    .concat();
    let mut all: BTreeSet<_> = HealthCode::ALL.iter().copied().collect();
    // These have tests of their own, below, in `liar`, `releases` and `acknowledged`.
    all.retain(|code| {
        ![
            HealthCode::NodeUnheard,
            HealthCode::RemovedFilesOpen,
            HealthCode::NodeOutvoted,
            HealthCode::ChangesLost,
            HealthCode::UpgradeOpen,
        ]
        .contains(code)
    });
    assert_eq!(named(&text, &["raised", "survives"]), all);
    assert_eq!(named(&text, &["cleared"]), all);
}

fn play(case: &str) {
    script(&DevCluster::up(), case);
}

#[test]
fn of_limits() {
    play("codes/limits");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_servers() {
    play("codes/servers");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_disks() {
    play("codes/disks");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_room() {
    play("codes/room");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_machines() {
    play("codes/machines");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_keys() {
    play("codes/keys");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_snapshots_and_backups() {
    super::long_script(&DevCluster::up(), "codes/protection");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_a_removed_file_that_stays_open() {
    let cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    let file = std::fs::File::create(&path).unwrap();
    file.sync_all().unwrap();
    std::fs::remove_file(path).unwrap();
    thread::sleep(Duration::from_mins(10));
    script(&cluster, "codes/survives REMOVED_FILES_OPEN");
    drop(file);
    shell_line(&cluster, "cleared REMOVED_FILES_OPEN");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_nodes_that_do_not_hear_each_other() {
    let mut cluster = HostCluster::in_memory(1);
    let [one, other] = ["storage-1", "storage-2"].map(|name| cluster.servers[cluster.index(name)].host);
    let _writer = dfs_tests::history::Appender::start(&cluster.mount_points()[0].join("log"));
    cluster
        .hosts
        .set_rules(one, &[format!("ip saddr {} drop", hosts::address(other))], &[]);
    let began = Instant::now();
    while !cluster.admin(&["health"]).stdout.contains("NODE_UNHEARD") {
        assert!(began.elapsed() < Duration::from_mins(1));
        thread::sleep(Duration::from_millis(100));
    }
    cluster.hosts.clear_rules(one);
    cluster.wait_healthy(Duration::from_mins(2)).unwrap();
}
