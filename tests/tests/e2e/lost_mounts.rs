//! One of two mounts is killed, stopped or cut off while it has leases and data that is not sent.

use std::fs::{self, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use dfs_tests::HostCluster;

/// The 2 s of docs/concepts/semantics.md, and as much again for a busy machine.
const GOES_ON_WITHIN: Duration = Duration::from_secs(4);

/// Appends a synced line and one that stays in the buffer, and waits. Then prints what fsync says,
/// and what it reads of a file that it had cached.
const VICTIM: &str = r#"
import os, sys
log, note = sys.argv[1] + "/log", sys.argv[1] + "/note"
file = os.open(log, os.O_WRONLY | os.O_APPEND)
os.write(file, b"synced\n")
os.fsync(file)
cached = os.open(note, os.O_RDONLY)
assert os.pread(cached, 3, 0) == b"old"
os.write(file, b"buffered\n")
print("ready", flush=True)
sys.stdin.readline()
seen = os.pread(cached, 3, 0).decode()
try:
    os.fsync(file)
    print(seen, "synced", flush=True)
except OSError:
    print(seen, "failed", flush=True)
"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Stop,
    Cut,
    Kill,
}

fn goes_on_without(cluster: &mut HostCluster, fault: Fault) {
    let mounts = cluster.mount_points();
    let [faulty, sound] = [0, 1].map(|number| mounts[number].join(format!("{fault:?}")));
    fs::create_dir(&sound).unwrap();
    fs::write(sound.join("log"), "").unwrap();
    fs::write(sound.join("note"), "old").unwrap();
    let mut victim = Command::new("python3");
    victim.args(["-c", VICTIM]).arg(&faulty);
    let mut victim = victim.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut said = BufReader::new(victim.stdout.take().unwrap()).lines();
    assert_eq!(said.next().unwrap().unwrap(), "ready");
    match fault {
        Fault::Stop => cluster.signal_mount(0, "STOP"),
        Fault::Cut => cluster.cut_mount(0),
        Fault::Kill => cluster.kill_mount(0),
    }
    let began = Instant::now();
    let mut log = OpenOptions::new().append(true).open(sound.join("log")).unwrap();
    log.write_all(b"other\n").unwrap();
    log.sync_all().unwrap();
    drop(log);
    fs::write(sound.join("note"), "new").unwrap();
    let took = began.elapsed();
    match fault {
        Fault::Stop => cluster.signal_mount(0, "CONT"),
        Fault::Cut => cluster.reconnect_mount(0),
        Fault::Kill => victim.kill().unwrap(),
    }
    drop(victim.stdin.take());
    let report = said.next().transpose().unwrap();
    let _ = victim.wait();
    let log = fs::read_to_string(sound.join("log")).unwrap();
    println!("{fault:?}: the other mount went on after {took:?}; the log is {log:?}; the victim says {report:?}");
    assert!(took < GOES_ON_WITHIN);
    // The buffer may have left before the fault.
    let is_lost = log == "synced\nother\n";
    assert!(is_lost || log == "synced\nbuffered\nother\n");
    if fault != Fault::Kill {
        assert!(report.as_deref() == Some("new failed") || (!is_lost && report.as_deref() == Some("new synced")));
        fs::write(faulty.join("again"), "works").unwrap();
        assert_eq!(fs::read_to_string(sound.join("again")).unwrap(), "works");
    }
}

#[test]
fn the_other_mount_goes_on_and_the_faulty_one_is_told_what_it_lost() {
    let mut cluster = HostCluster::in_memory(2);
    for fault in [Fault::Stop, Fault::Cut, Fault::Kill] {
        goes_on_without(&mut cluster, fault);
    }
}
