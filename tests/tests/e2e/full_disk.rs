//! Disks fill up: the application gets ENOSPC, nothing is lost, deleting works, and then service
//! resumes by itself.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use dfs_disk::{Disk, RealDisk};
use dfs_tests::{DevCluster, LoopDisk, MemoryDisk, drop_caches, run_in, shell};
use rustix::fs::statvfs;

/// Errors must come at once, not after some deadline.
const REPORTED_WITHIN: Duration = Duration::from_secs(20);

/// Deleted space becomes free after two keep-alives and a purge.
const FREED_WITHIN: Duration = Duration::from_secs(15);

/// Each call is timed alone: how long a disk takes to fill depends on the machine.
fn fill(path: &Path, mib: u32) -> io::Result<()> {
    fn timed(call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let start = Instant::now();
        let outcome = call();
        let took = start.elapsed();
        assert!(took < REPORTED_WITHIN, "told {outcome:?} after {took:?}");
        outcome
    }
    let (mut file, zeros) = (File::create(path).unwrap(), vec![0; 1 << 20]);
    let filled = (0..mib)
        .try_for_each(|_| timed(|| file.write_all(&zeros)))
        .and_then(|()| timed(|| file.sync_all()));
    timed(|| {
        drop(file);
        filled
    })
}

fn fill_and_recover(cluster: &DevCluster, over_mib: u32) {
    let at = &cluster.mount;
    let sum = |name: &str| shell(&format!("sha256sum < {}", at.join(name).display()));
    shell(&format!(
        "head -c 20000000 /dev/urandom > {0} && sync {0}",
        at.join("kept").display()
    ));
    let kept = sum("kept");

    let refusal = fill(&at.join("fill"), over_mib).expect_err("more was written than there is room");
    assert_eq!(refusal.kind(), io::ErrorKind::StorageFull, "{refusal}");
    let why = cluster.admin(&["why", "--last-error"]).stdout;
    assert!(why.contains("/fill") && why.contains("which disk is full"), "{why}");

    drop_caches(&cluster.mount);
    assert_eq!(sum("kept"), kept);
    let health = cluster.admin(&["health", "detail"]).stdout;
    assert!(
        health.starts_with("failed") && health.contains("STORAGE_FULL"),
        "{health}"
    );
    let _ = cluster
        .admin(&["health", "mute", "STORAGE_FULL", "--for", "1h"])
        .expect_ok("mute");
    // On a busy machine, a loop device may be so slow that its node stands aside for that reason.
    let health = cluster.admin(&["health", "detail"]);
    let _ = cluster.admin(&["health", "unmute", "STORAGE_FULL"]).expect_ok("unmute");
    let was_slow = || run_in(&cluster.data, "grep -q 'asked to stand aside' log/storage-*.log").ok();
    assert!(
        health.ok() || was_slow(),
        "a full disk causes no other fault: {}",
        health.stdout
    );
    shell(&format!(
        "mkdir {0} && mv {0} {0}.moved && rmdir {0}.moved",
        at.join("names").display()
    ));
    fs::remove_file(at.join("fill")).unwrap();

    let start = Instant::now();
    while !run_in(at, "dd if=/dev/urandom of=again bs=1M count=40 conv=fsync").ok() {
        assert!(
            start.elapsed() < FREED_WITHIN,
            "no room again after the file was removed"
        );
        thread::sleep(Duration::from_millis(500));
    }
    drop_caches(&cluster.mount);
    assert_eq!(sum("kept"), kept);
    cluster.wait_healthy(Duration::from_secs(if was_slow() { 120 } else { 10 }));
    cluster.verify_replicas();
}

#[test]
fn one_small_storage_node() {
    let cluster = DevCluster::up();
    let _ = cluster.down().expect_ok("dev down");
    let _disk = MemoryDisk::under(&cluster, "storage-2", 640);
    let _ = cluster.start_all().expect_ok("dev up");
    fill_and_recover(&cluster, 1500);
    let _ = cluster.down().expect_ok("dev down");
}

/// Space that other programs use on the same disk must not appear free in dfs, and must reappear
/// when they release it.
fn df_follows_the_disk(cluster: &DevCluster) {
    let free_mib = || {
        let of = statvfs(&cluster.mount).unwrap();
        (of.f_bavail * of.f_frsize) >> 20
    };
    let others = cluster.data.join("others");
    // When each node first measured the disk, the next ones had not created their first segments
    // yet. By now all of them have measured again.
    thread::sleep(Duration::from_secs(8));
    let before = free_mib();
    let wait_for = |what: &str, holds: &dyn Fn(u64) -> bool| {
        let start = Instant::now();
        while !holds(free_mib()) {
            assert!(
                start.elapsed() < Duration::from_secs(30),
                "{what}: {} MiB of {before}",
                free_mib()
            );
            thread::sleep(Duration::from_millis(200));
        }
    };
    shell(&format!("fallocate -l 1000M {}", others.display()));
    wait_for("taken by others", &|free| free + 900 < before);
    fs::remove_file(others).unwrap();
    wait_for("given back", &|free| free + 100 > before);
}

/// Replicas need their next segments at the same moment. If each only measured the disk first,
/// together they would take the room that is left to the metadata servers.
#[test]
fn nodes_that_grow_at_the_same_moment_leave_room_for_other_programs() {
    const SEGMENT_BYTES: u64 = 64 << 20;
    const LEFT_BYTES: u64 = 128 << 20;
    let scratch = tempfile::tempdir_in("/dev/shm").unwrap();
    let at = scratch.path().join("disk");
    fs::create_dir(&at).unwrap();
    let _disk = LoopDisk::create(&scratch.path().join("disk.img"), &at, "ext4", 700);
    let free = || statvfs(&at).map(|of| of.f_bavail * of.f_frsize).unwrap();
    let nodes = ["1", "2", "3"].map(|name| RealDisk::open(at.join(name)).unwrap());
    // There is room for one segment, and not for two.
    let others = free() - LEFT_BYTES - SEGMENT_BYTES * 3 / 2;
    shell(&format!("fallocate -l {others} {}", at.join("others").display()));
    nodes[0].create("segment", SEGMENT_BYTES).unwrap();
    nodes[0].remove("segment").unwrap();

    let together = &Barrier::new(nodes.len());
    for round in 0..300 {
        thread::scope(|scope| {
            for node in &nodes {
                scope.spawn(move || {
                    together.wait();
                    if let Err(error) = node.create("segment", SEGMENT_BYTES) {
                        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
                    }
                });
            }
        });
        assert!(free() >= LEFT_BYTES, "{} MiB are left in round {round}", free() >> 20);
        for node in &nodes {
            node.remove_if_there("segment").unwrap();
        }
    }
}

/// The metadata servers use the same small disk, and keep working.
#[test]
fn everything_on_one_small_disk() {
    // In memory, because the test requires a healthy cluster. On the machine's own disk, one node
    // may be far slower than the others for a moment, and then it stands aside.
    let image = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut disk = None;
    let cluster = DevCluster::up_on(|data: &Path| {
        fs::create_dir(data).unwrap();
        disk = Some(LoopDisk::create(&image.path().join("disk.img"), data, "ext4", 2_500));
    });
    df_follows_the_disk(&cluster);
    fill_and_recover(&cluster, 2_000);
    let _ = cluster.down().expect_ok("dev down");
    let _ = cluster.start_all().expect_ok("dev up");
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}
