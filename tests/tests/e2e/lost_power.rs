//! Data that was written, not synced, and then lost in a power cut of every replica must not be
//! confirmed by a later fsync.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use dfs_tests::HostCluster;
use dfs_tests::faults::schedule::STORAGE;

/// Long enough for the mount to send its buffer, and too short for the kernel to write it to the
/// servers' disks.
const ON_ITS_WAY: Duration = Duration::from_secs(2);

#[test]
fn an_fsync_after_all_replicas_lost_their_power_does_not_lie() {
    let mut cluster = HostCluster::up(1, true);
    let path = cluster.mount_points()[0].join("log");
    // The file stays open across the cut, and this process starts others meanwhile. A child closes
    // its copy of the file, which flushes. That does not block here, because the cluster is healthy
    // whenever a process starts.
    let mut file = fs::File::create(&path).unwrap();
    file.write_all(&[1; 1000]).unwrap();
    file.sync_all().unwrap();
    file.write_all(&[2; 1000]).unwrap();
    std::thread::sleep(ON_ITS_WAY);
    cluster.cut_power(&STORAGE);
    for index in STORAGE {
        cluster.start(index);
    }
    cluster.wait_healthy(Duration::from_mins(1)).unwrap();
    let synced = file.sync_all();
    let found = read_past_caches(&path);
    assert!(
        synced.is_err() || found[1000..] == [2; 1000],
        "fsync returned 0, and the bytes are gone"
    );
    assert!(found[..1000] == [1; 1000], "what was synced before is there");
}

fn read_past_caches(path: &Path) -> Vec<u8> {
    dfs_tests::drop_caches(path);
    fs::read(path).unwrap()
}
