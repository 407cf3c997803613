//! The disks of metadata servers fill up: operations that take room are refused, everything else
//! continues, and full service returns by itself.

use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, LoopDisk, drop_caches, run_in, shell, step};

const SERVERS: [&str; 3] = ["meta-1", "meta-2", "meta-3"];
const WAIT: Duration = Duration::from_secs(30);

/// Longer than a server needs to notice anything, or to give up.
const A_WHILE: Duration = Duration::from_secs(8);

fn wait_for(what: &str, done: impl Fn() -> bool, why: impl Fn() -> String) {
    let start = Instant::now();
    while !done() {
        assert!(start.elapsed() < WAIT, "waited for {what}: {}", why());
        thread::sleep(Duration::from_millis(200));
    }
}

/// A cluster whose metadata servers have small disks of their own.
fn cluster() -> (DevCluster, Vec<LoopDisk>) {
    let cluster = DevCluster::up();
    let _ = cluster.down().expect_ok("dev down");
    let disks = SERVERS.map(|server| {
        // The size of the ballast depends on this machine's disk, so remove it.
        fs::remove_file(filler(&cluster, server).with_file_name("ballast")).unwrap();
        LoopDisk::under(&cluster, server, "ext4", 300)
    });
    let _ = cluster.start_all().expect_ok("dev up");
    cluster.wait_healthy(WAIT);
    (cluster, disks.into())
}

fn filler(cluster: &DevCluster, server: &str) -> PathBuf {
    cluster.data.join("nodes").join(server).join("data").join("of-others")
}

/// Fills the disk to the last byte.
fn fill(cluster: &DevCluster, server: &str) {
    let filler = filler(cluster, server);
    shell(&format!(
        "dd if=/dev/zero of={} bs=64K conv=fsync 2>/dev/null || true",
        filler.display()
    ));
}

#[test]
fn all_metadata_disks_are_full_and_are_emptied_again() {
    let (cluster, _disks) = cluster();
    let at = &cluster.mount;
    let _ = run_in(at, &step("metadata-full-files", &[])).expect_ok("files");
    let pids = SERVERS.map(|server| cluster.pid(server));
    let detail = || cluster.admin(&["health", "detail"]).stdout;

    for server in SERVERS {
        fill(&cluster, server);
    }
    for server in SERVERS {
        let named = format!("{server}: its disk is nearly full");
        wait_for("health to name the disk", || detail().contains(&named), detail);
    }
    // The mount makes names by itself until its next keep-alive has ended its hold.
    thread::sleep(Duration::from_millis(1_500));
    let refused = run_in(at, "mkdir new");
    assert!(refused.stderr.contains("No space left on device"), "{}", refused.stderr);
    // Another program takes the room that the ballast has given up.
    for server in SERVERS {
        shell(&format!(
            "dd if=/dev/zero of={}-2 bs=64K conv=fsync 2>/dev/null || true",
            filler(&cluster, server).display()
        ));
    }
    thread::sleep(A_WHILE);
    drop_caches(&cluster.mount);
    assert_eq!(fs::read_to_string(at.join("file-7")).unwrap(), "7\n", "reading goes on");
    for server in SERVERS {
        fs::remove_file(filler(&cluster, server).with_file_name("of-others-2")).unwrap();
    }
    let _ = run_in(at, &step("metadata-full-changes", &[])).expect_ok("what takes no room");

    for server in SERVERS {
        fs::remove_file(filler(&cluster, server)).unwrap();
    }
    cluster.wait_healthy(WAIT);
    let _ = run_in(at, "mkdir new && echo x > new/x && sync new/x").expect_ok("room again");
    assert_eq!(pids, SERVERS.map(|server| cluster.pid(server)), "no process ended");
    drop_caches(&cluster.mount);
    let names = run_in(at, "ls | wc -l; cat moved file-22 file-40")
        .expect_ok("ls")
        .stdout;
    assert_eq!(names, "21\n21\n22\nmore\n40\n");
    let _ = cluster.down().expect_ok("dev down");
}

#[test]
fn a_leader_whose_disk_is_full_makes_way() {
    let (cluster, _disks) = cluster();
    let at = &cluster.mount;
    let leader = cluster.leader();
    let pid = cluster.pid(&leader);
    fill(&cluster, &leader);
    let led = || {
        cluster
            .status()
            .and_then(|status| status["meta"]["leader"].as_str().map(str::to_owned))
    };
    wait_for(
        "another leader",
        || led().is_some_and(|now| now != leader),
        || cluster.logs(),
    );
    let named = format!("{leader}: its disk is nearly full");
    let detail = || cluster.admin(&["health", "detail"]).stdout;
    wait_for("health to name the disk", || detail().contains(&named), detail);
    let made = run_in(at, &step("metadata-full-directories", &[]));
    assert!(made.ok(), "two servers have room: {}", made.stderr);
    thread::sleep(A_WHILE);
    assert_ne!(led().as_ref(), Some(&leader));
    fs::remove_file(filler(&cluster, &leader)).unwrap();
    cluster.wait_healthy(WAIT);
    assert_eq!(pid, cluster.pid(&leader), "it went on by itself");
    let _ = cluster.down().expect_ok("dev down");
}

/// Removing metadata must free the room that it took.
#[test]
fn metadata_fills_its_disks_and_is_removed() {
    let (cluster, _disks) = cluster();
    let at = &cluster.mount;
    let script = "import os
for i in range(20000):
    open(f'full-{i}', 'w').close()
    os.setxattr(f'full-{i}', 'user.a', os.urandom(60000))";
    let filled = run_in(at, &format!("python3 -c \"{script}\""));
    assert!(filled.stderr.contains("No space left on device"), "{}", filled.stderr);
    println!("full after {} files", fs::read_dir(at).unwrap().count());
    let pids = SERVERS.map(|server| cluster.pid(server));
    let removed = run_in(at, "rm full-*");
    assert!(removed.ok(), "removing goes on: {}{}", removed.stderr, cluster.logs());
    let start = Instant::now();
    cluster.wait_healthy(2 * WAIT);
    println!("room again after {:?}", start.elapsed());
    // The remaining data is less than what the server leaves in place while it has room.
    for server in SERVERS {
        let state = filler(&cluster, server).with_file_name("state");
        let used = || shell(&format!("(du -sm {} 2>/dev/null || true) | cut -f1", state.display()));
        let is_small = || used().trim().parse::<u64>().is_ok_and(|mib| mib < 90);
        wait_for("the state to be small", is_small, used);
        println!("{server}: {} MiB after {:?}", used().trim(), start.elapsed());
    }
    let _ = run_in(at, "mkdir again").expect_ok("room again");
    let logs = cluster.logs();
    assert!(!logs.contains("takes no more rows"), "{logs}");
    assert_eq!(pids, SERVERS.map(|server| cluster.pid(server)), "no process ended");
    let _ = cluster.down().expect_ok("dev down");
}
