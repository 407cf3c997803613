//! Random programs on three mounts, with the kernel's caches in between (tests/suites/kernel).

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use dfs_tests::{DevCluster, dfs};

const SERVERS: [&str; 6] = ["meta-1", "storage-1", "meta-2", "storage-2", "meta-3", "storage-3"];

fn three_mounts() -> (DevCluster, [PathBuf; 3]) {
    let mut cluster = DevCluster::up();
    let mounts = [cluster.mount.clone(), cluster.mount_again(), cluster.mount_again()];
    cluster.open_to_all();
    (cluster, mounts)
}

/// Programs in this directory. Some of them stop a mount for a while.
fn start(cluster: &DevCluster, mounts: &[PathBuf], directory: &str, seed: u64, seconds: u64) -> Child {
    let mut command = Command::new("python3");
    command.arg("-B");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/kernel/run.py"));
    command.args(mounts.iter().map(|mount| mount.join(directory)));
    command.args([format!("--seed={seed}"), format!("--seconds={seconds}")]);
    let daemons = mounts.iter().map(|mount| cluster.pid_of_mount(mount).to_string());
    command.arg("--daemons").args(daemons).spawn().unwrap()
}

#[test]
fn random_programs_get_only_results_that_posix_allows() {
    let (cluster, mounts) = three_mounts();
    assert!(start(&cluster, &mounts, ".", 1, 60).wait().unwrap().success());
}

/// Half of the time is spent in a volume.
#[test]
#[ignore = "long: cargo xtask long kernel"]
fn random_programs_pass_while_servers_are_killed() {
    let setting = |name, default| std::env::var(name).map_or(default, |text: String| text.parse().unwrap());
    let (seconds, seed) = (setting("KERNEL_SECONDS", 3_600), setting("KERNEL_SEED", 1_000));
    let (cluster, mounts) = three_mounts();
    fs::create_dir(cluster.mount.join("plain")).unwrap();
    let volume = cluster.mount.join("volume");
    let _ = dfs(["volume", "create", volume.to_str().unwrap(), "--bytes", "1G"]).expect_ok("volume create");
    fs::set_permissions(&volume, Permissions::from_mode(0o755)).unwrap();
    let mut victims = SERVERS.into_iter().cycle();
    for (directory, seed) in [("volume", seed + 1_000_000), ("plain", seed)] {
        let mut programs = start(&cluster, &mounts, directory, seed, seconds / 2);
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
