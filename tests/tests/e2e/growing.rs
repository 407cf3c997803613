//! Appending to a log and syncing it sends nothing to the metadata group. The file's length is
//! still correct, whoever reads it and whichever process dies.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, shell};
use rustix::process::{Pid, Signal, kill_process};

/// Record `number` of a log, which has that number in every byte.
fn record(number: usize, size: usize) -> Vec<u8> {
    vec![(number % 251) as u8; size]
}

fn append(file: &mut File, records: std::ops::Range<usize>, size: usize) {
    for number in records {
        file.write_all(&record(number, size)).unwrap();
        file.sync_data().unwrap();
    }
}

/// Checks that the file has at least `count` records, and that they are correct.
#[track_caller]
fn check(path: &Path, count: usize, size: usize) {
    let content = fs::read(path).unwrap();
    assert!(
        content.len() >= count * size,
        "{}: {} bytes of {}",
        path.display(),
        content.len(),
        count * size
    );
    for (number, found) in content.chunks(size).enumerate().take(count) {
        assert!(found == record(number, size), "{}: record {number}", path.display());
    }
}

fn mount_of(cluster: &DevCluster) -> Pid {
    Pid::from_raw(cluster.pid("mount").cast_signed()).unwrap()
}

fn lengths_found(cluster: &DevCluster) -> usize {
    shell(&format!(
        "cat {}/log/meta-*.log | grep -c 'writer went without a word is found' || true",
        cluster.data.display()
    ))
    .trim()
    .parse()
    .unwrap()
}

/// Writes logs and keeps them open. Only this process has the files: their lengths are reported
/// whenever a process that has inherited them closes its copies, and the other tests start
/// processes all the time.
const KEPT_OPEN: &str = r#"
import os, sys, time
mount, ready = sys.argv[1:]

def append(file, numbers, size):
    for number in numbers:
        assert file.write(bytes([number % 251]) * size) == size
        os.fdatasync(file.fileno())

# Small records, records that span several blocks or several chunks, and one log with a hole.
files = []
for size in (100, 4_096, 70_001, 1_500_000):
    files.append(open(f"{mount}/log-{size}", "wb", buffering=0))
    append(files[-1], range(12), size)
sparse = open(mount + "/sparse", "wb", buffering=0)
append(sparse, range(4), 10)
sparse.seek(900_000_000)
append(sparse, range(4, 6), 10)
# A file that was truncated before its last records.
cut = open(mount + "/cut", "wb", buffering=0)
append(cut, range(40), 100_000)
cut.truncate(150_000)
cut.seek(0, os.SEEK_END)
append(cut, range(7, 12), 10)
# A file that was closed normally, so nothing has to be found out about it.
with open(mount + "/closed", "wb", buffering=0) as closed:
    append(closed, range(12), 1_000)
# Waits for the report of that close.
os.fsync(os.open(mount, os.O_RDONLY))
open(ready, "w").close()
time.sleep(600)
"#;

#[test]
fn what_was_synced_without_a_word_survives_its_mount() {
    // Another cluster on the same disk can make the hold lapse, and then lengths are reported.
    let cluster = DevCluster::up();
    let pid = mount_of(&cluster);
    let ready = cluster.local().join("ready");
    let mut writer = Command::new("python3")
        .args(["-c", KEPT_OPEN])
        .args([&cluster.mount, &ready])
        .spawn()
        .unwrap();
    while !ready.exists() {
        assert!(writer.try_wait().unwrap().is_none(), "the writer has ended");
        thread::sleep(Duration::from_millis(10));
    }

    kill_process(pid, Signal::KILL).unwrap();
    writer.kill().unwrap();
    let _ = writer.wait().unwrap();
    // A killed process takes a moment to end, and longer on a busy machine.
    let (killed, data) = (Instant::now(), cluster.data.display().to_string());
    let _ = loop {
        let started = dfs(["dev", "start", "mount", "--data", &data]);
        let still_ends = !started.ok() && started.stderr.contains("is running already");
        if !still_ends || killed.elapsed() > Duration::from_secs(10) {
            break started.expect_ok("the mount starts again");
        }
        thread::sleep(Duration::from_millis(20));
    };
    let sizes = [100, 4_096, 70_001, 1_500_000];
    for size in sizes {
        check(&cluster.mount.join(format!("log-{size}")), 12, size);
        assert_eq!(
            fs::metadata(cluster.mount.join(format!("log-{size}"))).unwrap().len(),
            12 * size as u64
        );
    }
    assert_eq!(fs::metadata(cluster.mount.join("sparse")).unwrap().len(), 900_000_020);
    assert_eq!(fs::metadata(cluster.mount.join("cut")).unwrap().len(), 150_050);
    assert_eq!(fs::metadata(cluster.mount.join("closed")).unwrap().len(), 12_000);
    // The mount holds a truncated file again after the truncation, so that one counts too.
    assert_eq!(lengths_found(&cluster), 6, "of those that were open");
    // They are ordinary files now.
    for size in sizes {
        let path = cluster.mount.join(format!("log-{size}"));
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        append(&mut file, 12..15, size);
        check(&path, 15, size);
    }
    assert_eq!(lengths_found(&cluster), 6);
    cluster.verify_replicas();
}

#[test]
fn a_users_log_in_a_volume_survives_its_mount_and_counts_exactly() {
    let mut cluster = DevCluster::up();
    let user = cluster.add_user("alice", &["--role", "engineer"]);
    let volume = cluster.mount.join("volume");
    let create = [
        "volume",
        "create",
        volume.to_str().unwrap(),
        "--bytes",
        "1G",
        "--owner",
        "alice",
    ];
    let _ = dfs(create).expect_ok("volume create");
    let mount = cluster.mount_as(&user);
    let ready = cluster.local().join("ready");
    // The second log outgrows what the volume counts in advance, again and again.
    let script = KEPT_OPEN.split("# Small records").next().unwrap().to_owned()
        + r#"
files = [open(f"{mount}/log-{size}", "wb", buffering=0) for size in (100, 200_000)]
for number in range(12):
    for file, size in zip(files, (100, 200_000)):
        append(file, [number], size)
os.kill(int(os.environ["MOUNT"]), 9)
os._exit(0)
"#;
    let mut writer = Command::new("python3");
    writer.args(["-c", &script]).args([&mount.join("volume"), &ready]);
    assert!(
        writer
            .env("MOUNT", cluster.pid_of_mount(&mount).to_string())
            .status()
            .unwrap()
            .success()
    );
    for size in [100, 200_000] {
        check(&volume.join(format!("log-{size}")), 12, size);
    }
    assert!(lengths_found(&cluster) > 0, "every fsync has reported its length");
    let listed = dfs([
        "volume",
        "list",
        "-o",
        "json",
        "--cluster",
        cluster.config().to_str().unwrap(),
    ])
    .expect_ok("volume list");
    assert!(listed.stdout.contains("2401200"), "{}", listed.stdout);
}

#[test]
fn another_mount_sees_every_synced_record_and_its_time() {
    let mut cluster = DevCluster::up();
    let (a, b) = (cluster.mount.clone(), cluster.mount_again());
    for round in 0..3 {
        let name = format!("log-{round}");
        let mut file = File::create(a.join(&name)).unwrap();
        append(&mut file, 0..30, 1_000);
        let seen = fs::metadata(b.join(&name)).unwrap();
        let own = file.metadata().unwrap();
        assert_eq!(
            (seen.len(), seen.mtime(), seen.mtime_nsec()),
            (30_000, own.mtime(), own.mtime_nsec())
        );
        check(&b.join(&name), 30, 1_000);
        // The second mount truncates the file. The first one must continue at the new end, whatever
        // it had not reported yet.
        append(&mut file, 30..40, 1_000);
        check(&b.join(&name), 40, 1_000);
        OpenOptions::new()
            .write(true)
            .open(b.join(&name))
            .unwrap()
            .set_len(5_000)
            .unwrap();
        thread::sleep(Duration::from_millis(1_300));
        assert_eq!(fs::metadata(b.join(&name)).unwrap().len(), 5_000);
        assert_eq!(file.metadata().unwrap().len(), 5_000);
        fs::remove_file(b.join(&name)).unwrap();
    }
    assert_eq!(lengths_found(&cluster), 0, "a running mount reports its lengths itself");
}

#[test]
fn a_writer_that_stands_still_does_not_undo_what_others_did() {
    let mut cluster = DevCluster::up();
    let (a, b) = (cluster.mount.clone(), cluster.mount_again());
    let pid = mount_of(&cluster);
    let mut cut = File::create(a.join("cut")).unwrap();
    append(&mut cut, 0..30, 1_000);
    let mut removed = File::create(a.join("removed")).unwrap();
    append(&mut removed, 0..30, 1_000);
    let mut longer = File::create(a.join("longer")).unwrap();
    append(&mut longer, 0..30, 1_000);
    kill_process(pid, Signal::STOP).unwrap();
    let start = Instant::now();
    let others = thread::spawn(move || {
        check(&b.join("cut"), 30, 1_000);
        fs::write(b.join("cut"), b"anew").unwrap();
        fs::remove_file(b.join("removed")).unwrap();
        let mut more = OpenOptions::new().append(true).open(b.join("longer")).unwrap();
        append(&mut more, 30..40, 1_000);
        b
    });
    while !others.is_finished() && start.elapsed() < Duration::from_secs(20) {
        thread::sleep(Duration::from_millis(20));
    }
    let waited = start.elapsed();
    kill_process(pid, Signal::CONT).unwrap();
    let b = others.join().unwrap();
    assert!(waited < Duration::from_secs(8), "{waited:?}");
    // Give the first mount time to send what it had not reported.
    thread::sleep(Duration::from_millis(2_500));
    assert_eq!(fs::read(b.join("cut")).unwrap(), b"anew");
    assert_eq!(fs::read(a.join("cut")).unwrap(), b"anew");
    assert!(fs::metadata(a.join("removed")).is_err());
    check(&a.join("longer"), 40, 1_000);
    // Its open file must have the length that the others gave it.
    assert_eq!(longer.metadata().unwrap().len(), 40_000);
    drop((cut, removed, longer));
    assert_eq!(fs::metadata(b.join("longer")).unwrap().len(), 40_000);
    assert_eq!(fs::read(b.join("cut")).unwrap(), b"anew");
}

/// A mount is paused, as when a virtual machine is stunned, and other mounts take over its holds
/// meanwhile. Data that was fsynced just before or just after the pause must still be there.
#[test]
fn what_was_synced_around_a_standstill_stays() {
    const LOGS: usize = 6;
    let mut cluster = DevCluster::up();
    let (a, b) = (cluster.mount.clone(), cluster.mount_again());
    let pid = mount_of(&cluster);
    let (stop, synced) = (AtomicBool::new(false), [const { AtomicUsize::new(0) }; LOGS]);
    let path = |of: &Path, log: usize| of.join(format!("log-{log}"));
    let counts = || synced.each_ref().map(|synced| synced.load(Ordering::SeqCst));
    thread::scope(|scope| {
        for (log, synced) in synced.iter().enumerate() {
            let mut file = File::create(path(&a, log)).unwrap();
            let stop = &stop;
            scope.spawn(move || {
                for number in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    append(&mut file, number..number + 1, 1_000);
                    synced.store(number + 1, Ordering::SeqCst);
                }
            });
        }
        for round in 0..4 {
            let resumed = counts();
            thread::sleep(Duration::from_millis(900 + 13 * round));
            // Every log must go on after a pause, also on a slow disk.
            let waiting = Instant::now();
            while counts().iter().zip(&resumed).any(|(now, was)| *now < was + 6) && waiting.elapsed().as_secs() < 10 {
                thread::sleep(Duration::from_millis(7));
            }
            kill_process(pid, Signal::STOP).unwrap();
            let before = counts();
            let from = Instant::now();
            for (log, &synced) in before.iter().enumerate() {
                check(&path(&b, log), synced, 1_000);
            }
            thread::sleep(Duration::from_secs(2).saturating_sub(from.elapsed()));
            kill_process(pid, Signal::CONT).unwrap();
            thread::sleep(Duration::from_millis(5 * round));
            for (log, synced) in synced.iter().enumerate() {
                check(&path(&b, log), synced.load(Ordering::SeqCst), 1_000);
            }
        }
        stop.store(true, Ordering::Relaxed);
    });
    for (log, synced) in synced.iter().enumerate() {
        let synced = synced.load(Ordering::SeqCst);
        assert!(synced > 20, "log {log}: only {synced} records");
        check(&path(&b, log), synced, 1_000);
    }
}
