//! Processes are paused, as when a virtual machine moves to another host or a laptop sleeps.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use dfs_tests::{DevCluster, dfs, run, shell};

const LENGTH: usize = 30 << 20;

/// Longer than a lease.
const PAUSE: Duration = Duration::from_millis(1_300);

/// All storage nodes lose their leases one after the other, while each has a file in memory and
/// none has it on disk. None of them has forgotten anything, so nothing may be reported as lost.
#[test]
fn storage_nodes_that_only_stood_still_have_lost_nothing() {
    let cluster = DevCluster::up();
    let nodes = ["storage-1", "storage-2", "storage-3"];
    for round in 0..6 {
        let path = cluster.mount.join(format!("file-{round}"));
        // More than the mount keeps in order to write it again.
        let bytes = vec![b'a' + round; LENGTH];
        let mut file = File::create(&path).unwrap();
        file.write_all(&bytes).unwrap();
        let pauses: Vec<_> = (0..nodes.len())
            .map(|turn| {
                let pid = cluster.pid(nodes[(turn + usize::from(round)) % nodes.len()]);
                let apart = Duration::from_millis(150 * u64::from(round % 3)) * u32::try_from(turn).unwrap();
                thread::spawn(move || {
                    thread::sleep(apart);
                    shell(&format!("kill -STOP {pid}"));
                    thread::sleep(PAUSE);
                    shell(&format!("kill -CONT {pid}"));
                })
            })
            .collect();
        let synced = file.sync_all();
        for pause in pauses {
            pause.join().unwrap();
        }
        assert!(synced.is_ok(), "round {round}: {synced:?}");
        assert!(std::fs::read(&path).unwrap() == bytes, "round {round}: other bytes");
        cluster.wait_healthy(Duration::from_mins(1));
    }
    let _ = cluster.down().expect_ok("dev down");
}

/// Precedes the programs below. `paused` stops the first of two mounts.
const PRELUDE: &str = r#"
import contextlib, errno, fcntl, mmap, os, signal, sys, time
here, there, mount = sys.argv[1:]

@contextlib.contextmanager
def paused():
    os.kill(int(mount), signal.SIGSTOP)
    try: yield
    finally: os.kill(int(mount), signal.SIGCONT)

def put(path, data):
    with open(path, "wb") as file: file.write(data)

def get(path):
    with open(path, "rb") as file: return file.read()

def fails(call, *arguments):
    try: call(*arguments)
    except OSError as error: return errno.errorcode[error.errno]
"#;

fn run_on(cluster: &DevCluster, there: &Path, program: &str) {
    let mut python = Command::new("timeout");
    python.args(["200", "python3", "-c", &format!("{PRELUDE}{program}")]);
    python
        .args([&cluster.mount, there])
        .arg(cluster.pid("mount").to_string());
    let _ = run(&mut python).expect_ok("the program");
}

#[test]
fn closed_files_survive_a_pause_of_their_mount_while_another_one_looks_at_them() {
    const PROGRAM: &str = r#"
for round in range(2):
    # A mount holds a new directory once the others have left its parent alone for a while.
    time.sleep(1)
    os.mkdir(f"{here}/{round}")
    time.sleep(0.1)
    for number in range(20):
        put(f"{here}/{round}/new", b"x" * 1000)
        os.truncate(f"{here}/{round}/new", 1001)
        os.chmod(f"{here}/{round}/new", 0o600)
        os.rename(f"{here}/{round}/new", f"{here}/{round}/{number}")
    with paused():
        os.listdir(f"{there}/{round}")
        time.sleep(0.5)
    os.fsync(os.open(f"{here}/{round}", os.O_RDONLY))
    paths = [f"{there}/{round}/{name}" for name in os.listdir(f"{there}/{round}")]
    assert [(get(path), os.stat(path).st_mode & 0o777) for path in paths] == [(b"x" * 1000 + b"\0", 0o600)] * 20
"#;
    let mut cluster = DevCluster::up();
    let there = cluster.mount_again();
    run_on(&cluster, &there, PROGRAM);
}

#[test]
fn what_a_paused_mount_had_buffered_replaces_nothing_newer_and_its_loss_is_reported() {
    const PROGRAM: &str = r#"
files = {name: os.open(f"{here}/{name}", os.O_RDWR | os.O_CREAT) for name in ("written", "truncated", "read")}
for file in files.values():
    os.write(file, b"0123456789")
    os.fsync(file)
for file in files.values(): os.pwrite(file, b"old", 2)
taken = os.open(f"{here}/taken", os.O_WRONLY | os.O_CREAT)
os.write(taken, b"first")
with paused():
    with open(f"{there}/written", "r+b") as file: file.write(b"newer!")
    os.truncate(f"{there}/truncated", 0)
    get(f"{there}/read")
    # The creation may have been reported in time.
    is_taken = not fails(os.mknod, f"{there}/taken")
assert [fails(os.fsync, file) for file in files.values()] == ["EIO", "EIO", None]
for mount in (here, there):
    assert [get(f"{mount}/{name}") for name in files] == [b"newer!6789", b"", b"01old56789"]
began = time.time()
assert bool(fails(os.fsync, taken)) == is_taken
fails(os.close, taken)
assert time.time() - began < 20, "the writes to a file that was never created are sent for ever"
"#;
    let mut cluster = DevCluster::up();
    let there = cluster.mount_again();
    run_on(&cluster, &there, PROGRAM);
}

#[test]
fn a_mount_that_slept_breaks_only_the_handles_that_lost_something_and_occupies_no_other_volume() {
    const PROGRAM: &str = r#"
names = ("same", "changed", "written", "locked", "removed")
for name in names: put(f"{here}/{name}", b"o" * 300000)
files = {name: os.open(f"{here}/{name}", os.O_RDWR if name == "written" else os.O_RDONLY) for name in names}
same, changed = (mmap.mmap(files[name], 0, prot=mmap.PROT_READ) for name in names[:2])
assert changed[:3] == b"ooo"
os.pwrite(files["written"], b"1", 0)
os.fsync(files["written"])
fcntl.flock(files["locked"], fcntl.LOCK_EX)
time.sleep(1)

with paused():
    wakes = time.time() + 66
    put(f"{there}/volume/first", bytes(6 << 20))
    assert fails(put, f"{there}/volume/second", bytes(6 << 20)) == "EDQUOT"
    os.unlink(f"{there}/volume/first")
    until = time.time() + 25
    while fails(put, f"{there}/volume/second", bytes(6 << 20)):
        assert time.time() < until, "the removed file still counts"
        time.sleep(1)
    with open(f"{there}/changed", "r+b") as file: file.write(b"new")
    os.unlink(f"{there}/removed")
    time.sleep(wakes - time.time())

assert same[200000:200003] == os.pread(files["same"], 3, 100000) == b"ooo"
assert os.pread(files["changed"], 3, 0) == changed[:3] == b"new"
os.pwrite(files["written"], b"2", 1)
os.fsync(files["written"])
assert get(f"{there}/written")[:3] == b"12o"
for name in ("locked", "removed"): assert fails(os.pread, files[name], 3, 200000), name
"#;
    let mut cluster = DevCluster::up();
    let there = cluster.mount_again();
    let volume = there.join("volume");
    let _ = dfs(["volume", "create", volume.to_str().unwrap(), "--bytes", "10M"]).expect_ok("volume create");
    run_on(&cluster, &there, PROGRAM);
}
