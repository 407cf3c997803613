//! Random programs on three mounts, with the kernel's caches in between (tests/suites/kernel).

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use dfs_tests::DevCluster;
use dfs_tests::process::{Running, dfs_binary};

use crate::administration::script;

const SERVERS: [&str; 6] = ["meta-1", "storage-1", "meta-2", "storage-2", "meta-3", "storage-3"];

fn three_mounts() -> (DevCluster, [PathBuf; 3]) {
    let mut cluster = DevCluster::up();
    let mounts = [cluster.mount.clone(), cluster.mount_again(), cluster.mount_again()];
    cluster.open_to_all();
    (cluster, mounts)
}

/// Programs in this directory. Some of them stop a mount for a while, or replace its program.
fn programs(cluster: &DevCluster, mounts: &[PathBuf], directory: &str, seed: u64, seconds: u64) -> Command {
    let mut command = Command::new("python3");
    command.arg("-B");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/kernel/run.py"));
    command.args(mounts.iter().map(|mount| mount.join(directory)));
    command.args([format!("--seed={seed}"), format!("--seconds={seconds}")]);
    let daemons = mounts.iter().map(|mount| cluster.pid_of_mount(mount).to_string());
    command.arg("--daemons").args(daemons).arg("--dfs").arg(dfs_binary());
    command
}

/// On three mounts of a token. Their allowances compete for a small quota.
fn with_tokens(cluster: &mut DevCluster, seed: u64, seconds: u64) -> Command {
    let holder = cluster.add_user("holder", &[]);
    cluster.add_user("giver", &[]);
    script(cluster, "kernel/lend");
    let token = cluster.local().join("token");
    let arguments = ["--token", token.to_str().unwrap()];
    let mounts = ["a", "b", "c"].map(|name| cluster.mount_with(&holder, name, &arguments));
    let mut command = programs(cluster, &mounts, ".", seed, seconds);
    command.env("KERNEL_ONE_OWNER", "1");
    command
}

#[test]
fn random_programs_get_only_results_that_posix_allows() {
    let (mut cluster, mounts) = three_mounts();
    assert!(programs(&cluster, &mounts, ".", 1, 60).status().unwrap().success());
    assert!(with_tokens(&mut cluster, 1_001, 15).status().unwrap().success());
}

/// Files move between tiers in the middle of each program. A rule tries that for open files too.
#[test]
#[ignore = "long: cargo xtask long kernel"]
fn random_programs_pass_while_files_move_between_tiers() {
    let seconds = std::env::var("KERNEL_SECONDS").map_or(3_600, |text| text.parse().unwrap()) / 6;
    let mut cluster = DevCluster::up_with(&["--storage", "7"]);
    script(&cluster, "kernel/tiers");
    let mounts = [cluster.mount.clone(), cluster.mount_again(), cluster.mount_again()];
    cluster.open_to_all();
    let _mover = Running::start(
        Command::new(dfs_binary())
            .args(["tier", "run"])
            .env("DFS_CLUSTER", cluster.config()),
    );
    let passes = ["plain", "volume"].map(|directory| {
        let mut command = programs(&cluster, &mounts, directory, 3_000_001, seconds / 2);
        command
            .arg("--tiers")
            .env("DFS_CLUSTER", cluster.config())
            .status()
            .unwrap()
            .success()
    });
    assert_eq!(passes, [true; 2]);
}

/// A third of the time each: with tokens, in a volume with quotas, and outside volumes.
#[test]
#[ignore = "long: cargo xtask long kernel"]
fn random_programs_pass_while_servers_are_killed() {
    let setting = |name, default| std::env::var(name).map_or(default, |text: String| text.parse().unwrap());
    let (seconds, seed) = (setting("KERNEL_SECONDS", 3_600), setting("KERNEL_SEED", 1_000));
    let (mut cluster, mounts) = three_mounts();
    script(&cluster, "kernel/places");
    let parts = [
        ("tokens", with_tokens(&mut cluster, seed + 2_000_000, seconds / 3)),
        (
            "volume",
            programs(&cluster, &mounts, "volume", seed + 1_000_000, seconds / 3),
        ),
        ("plain", programs(&cluster, &mounts, "plain", seed, seconds / 3)),
    ];
    let mut victims = SERVERS.into_iter().cycle();
    for (directory, mut command) in parts {
        let mut programs = command.spawn().unwrap();
        let mut kills = 0;
        while programs.try_wait().unwrap().is_none() {
            thread::sleep(Duration::from_secs(15));
            let victim = victims.next().unwrap();
            cluster.wait_settled(Duration::from_mins(2));
            cluster.kill(victim);
            thread::sleep(Duration::from_secs(3));
            cluster.start(victim);
            kills += 1;
        }
        println!("{directory}: {kills} servers were killed");
        assert!(programs.wait().unwrap().success());
    }
}
