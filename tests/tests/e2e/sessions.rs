//! `dfs session`: an administrator ends the session of a mount that is stuck.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, run_in, shell, step};
use serde_json::Value;

fn sessions(cluster: &DevCluster) -> Vec<Value> {
    let listed = cluster
        .admin(&["session", "list", "-o", "json"])
        .expect_ok("session list");
    serde_json::from_str(&listed.stdout).unwrap()
}

/// The number of a mount's session.
fn session_of(cluster: &DevCluster, mount: &Path) -> String {
    let suffix = mount.display().to_string();
    let listed = sessions(cluster);
    let is_its = |row: &&Value| row["mount"].as_str().is_some_and(|mount| mount.ends_with(&suffix));
    listed.iter().find(is_its).expect("it is listed")["session"].to_string()
}

/// An evicted mount may still run, and may still have unsent data. None of it arrives after others
/// have written.
#[test]
fn a_running_mount_overwrites_nothing_after_its_eviction() {
    const WRITER: &str = "import os, sys
file = os.open(sys.argv[1], os.O_WRONLY)
os.write(1, b'x')
while True:
    try:
        os.pwrite(file, b'a' * 65536, 0)
    except OSError:
        pass";
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    for round in 0..4 {
        let name = format!("file-{round}");
        fs::write(second.join(&name), [b'-'; 65_536]).unwrap();
        let mut writer = Command::new("python3")
            .args(["-c", WRITER])
            .arg(first.join(&name))
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        // A file that is opened after the eviction may be written to.
        std::io::Read::read_exact(writer.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        thread::sleep(Duration::from_millis(400));
        let _ = cluster
            .admin(&["session", "evict", &session_of(&cluster, &first)])
            .expect_ok("session evict");
        let mut file = File::options().write(true).open(second.join(&name)).unwrap();
        file.write_all(&[b'b'; 65_536]).unwrap();
        file.sync_all().unwrap();
        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(1) {
            let found = fs::read(second.join(&name)).unwrap();
            assert!(found == [b'b'; 65_536], "round {round}: the evicted mount wrote again");
        }
        writer.kill().unwrap();
        let _ = writer.wait().unwrap();
    }
}

#[test]
fn an_administrator_ends_the_session_of_a_stuck_mount() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    let listed = sessions(&cluster);
    assert_eq!(listed.len(), 2, "{listed:?}");
    let suffix = format!("{}", first.display());
    let of_first = |row: &&Value| row["mount"].as_str().is_some_and(|mount| mount.ends_with(&suffix));
    let stuck = listed.iter().find(of_first).expect("the first mount is listed");
    assert!(stuck["silent_ms"].as_u64().unwrap() < 10_000, "{stuck}");
    let number = stuck["session"].to_string();

    // A process has a lock and unsent data there when the mount stops.
    let local = cluster.local();
    let holder = format!(
        "import fcntl, time, os, sys
file = open('{0}/file', 'a')
fcntl.flock(file, fcntl.LOCK_EX)
open('ready', 'w').close()
while not os.path.exists('go'):
    time.sleep(0.05)
try:
    file.write('lost'); file.flush(); os.fsync(file.fileno())
except OSError:
    sys.exit(7)",
        first.display()
    );
    fs::write(local.join("holder.py"), holder).unwrap();
    let pid = cluster.pid("mount");
    let script = step("sessions-stop-mount", &[&pid]);
    let started = local.clone();
    let holding = thread::spawn(move || run_in(&started, &script));
    while !local.join("stopped").exists() {
        thread::sleep(Duration::from_millis(50));
    }
    let ended = cluster.admin(&["session", "evict", &number]).expect_ok("session evict");
    assert!(ended.stdout.contains(&suffix), "{}", ended.stdout);
    let start = Instant::now();
    let _ = run_in(&local, &format!("timeout 20 flock {}/file true", second.display())).expect_ok("the lock is free");
    assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
    let again = cluster.admin(&["session", "evict", &number]);
    assert!(!again.ok() && again.stderr.contains("there is no session"), "{again:?}");

    shell(&format!("kill -CONT {pid}"));
    fs::write(local.join("go"), "").unwrap();
    let _ = holding.join().unwrap().expect_ok("the holder's script");
    assert_eq!(
        fs::read_to_string(local.join("code")).unwrap().trim(),
        "7",
        "its file is not its own any more"
    );
    // The mount goes on in a new session.
    let mut file = File::create(first.join("new")).unwrap();
    file.write_all(b"kept").unwrap();
    file.sync_all().unwrap();
    assert_eq!(fs::read(second.join("new")).unwrap(), b"kept");
    assert!(sessions(&cluster).iter().all(|row| row["session"] != stuck["session"]));
}
