//! Locks apply across mounts: `flock`, `fcntl`, and the use that databases make of them.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use dfs_tests::{DevCluster, run_in, step};

/// Byte ranges of `fcntl` in two processes, one at each mount. Prints "ok" at the end.
const RANGES: &str = r#"
import fcntl, os, signal, struct, subprocess, sys, time
first, second = sys.argv[1] + "/ranges", sys.argv[2] + "/ranges"
a, b = open(first, "w+b"), open(second, "r+b")

def refused(file, kind, length, start, errno):
    try:
        fcntl.lockf(file, kind, length, start)
    except OSError as error:
        assert error.errno == errno, error
    else:
        raise AssertionError(f"locked {start}+{length}")

EX, SH, NB, UN = fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_NB, fcntl.LOCK_UN
fcntl.lockf(a, EX, 10, 0)
fcntl.lockf(b, EX | NB, 10, 10)
refused(b, EX | NB, 10, 5, 11)
refused(a, SH | NB, 0, 0, 11)
wanted = struct.pack("hhqqi", fcntl.F_WRLCK, 0, 5, 1, 0)
found = struct.unpack("hhqqi", fcntl.fcntl(b, fcntl.F_GETLK, wanted))
assert found[:4] == (fcntl.F_WRLCK, 0, 0, 10), found
# A part of a lock is given up, and shared locks live beside each other.
fcntl.lockf(a, UN, 5, 5)
fcntl.lockf(b, EX | NB, 5, 5)
fcntl.lockf(b, UN, 0, 0)
fcntl.lockf(a, SH, 0, 0)
fcntl.lockf(b, SH | NB, 0, 0)
refused(b, EX | NB, 1, 0, 11)

# A signal ends a wait, and so does SIGKILL.
class Rang(Exception):
    pass

def ring(*_):
    raise Rang

signal.signal(signal.SIGALRM, ring)
signal.setitimer(signal.ITIMER_REAL, 0.3)
began = time.monotonic()
try:
    fcntl.lockf(b, EX, 1, 0)
    raise AssertionError("locked beside a shared lock")
except Rang:
    assert time.monotonic() - began < 2
waiter = subprocess.Popen([sys.executable, "-c",
    f"import fcntl; fcntl.lockf(open('{second}', 'r+b'), fcntl.LOCK_EX)"])
time.sleep(0.5)
assert waiter.poll() is None
began = time.monotonic()
waiter.kill()
waiter.wait()
assert time.monotonic() - began < 1

# Nor does a lock go to a waiter that was killed in the moment in which it became free, also if its
# parent has not asked for it yet.
for mount in [sys.argv[1], sys.argv[2]]:
    for after in range(10):
        held = open(first + "-free", "a")
        fcntl.flock(held, EX)
        waiter = subprocess.Popen(["flock", mount + "/ranges-free", "true"])
        time.sleep(0.1)
        waiter.kill()
        time.sleep(after / 1000)
        held.close()
        other = open(second + "-free", "a")
        began = time.monotonic()
        while time.monotonic() - began < 5:
            try:
                fcntl.flock(other, EX | NB)
                break
            except BlockingIOError:
                time.sleep(0.01)
        else:
            raise AssertionError(f"a killed process has the lock ({mount}, {after} ms)")
        other.close()
        waiter.wait()

# Whoever closes any descriptor of a file has no locks of it any more.
open(first, "rb").close()
fcntl.lockf(b, EX | NB, 0, 0)
b.close()

# Two processes that wait for each other are told so.
c = open(first, "r+b")
fcntl.lockf(c, EX, 1, 0)
ready, told = os.pipe()
child = os.fork()
if child == 0:
    mine = open(first, "r+b")
    fcntl.lockf(mine, EX, 1, 1)
    os.write(told, b"x")
    fcntl.lockf(mine, EX, 1, 0)
    os._exit(0)
os.close(told)
assert os.read(ready, 1)
time.sleep(0.5)
refused(c, EX, 1, 1, 35)
c.close()
assert os.waitpid(child, 0)[1] == 0
print("ok")
"#;

/// Adds rows and counts them, in transactions.
const COUNT: &str = r#"
import sqlite3, sys
path, rows = sys.argv[1], int(sys.argv[2])
db = sqlite3.connect(path, timeout=60, isolation_level=None)
for row in range(rows):
    while True:
        try:
            db.execute("begin immediate")
            db.execute("update counter set n = n + 1")
            db.execute("insert into rows values (?)", (path + str(row),))
            db.execute("commit")
            break
        except sqlite3.OperationalError as error:
            if "locked" not in str(error):
                raise
            if db.in_transaction:
                db.execute("rollback")
"#;

/// Processes at two mounts wait for each other in a ring. One of them must get EDEADLK, and the
/// others their locks. Prints "ok" at the end.
const RING: &str = r#"
import errno, fcntl, os, sys, time
mounts = sys.argv[1:]

def ring(size, same_file):
    "Process n locks place n, then waits for place n + 1. Returns how many could not."
    def lock(number):
        number %= size
        path = "/ring" if same_file else f"/ring-{number}"
        file = os.open(mounts[at % 2] + path, os.O_RDWR | os.O_CREAT)
        fcntl.lockf(file, fcntl.LOCK_EX, 1, number if same_file else 0)
    ready, told = os.pipe()
    start, go = os.pipe()
    children = []
    for at in range(size):
        child = os.fork()
        if child == 0:
            lock(at)
            os.write(told, b"x")
            os.close(go)
            os.read(start, 1)
            # The order in which they begin to wait differs from ring to ring.
            time.sleep((at * 7 % size) * 0.02)
            try:
                lock(at + 1)
            except OSError as error:
                os._exit(1 if error.errno == errno.EDEADLK else 2)
            os._exit(0)
        children.append(child)
    for _ in children:
        os.read(ready, 1)
    os.close(go)
    began = time.monotonic()
    codes = [os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) for child in children]
    assert sorted(codes) == [0] * (size - 1) + [1], (size, same_file, codes)
    assert time.monotonic() - began < 5, time.monotonic() - began

for size in (2, 3, 4, 7):
    for same_file in (False, True):
        ring(size, same_file)

# Whoever takes locks in one order is in no deadlock, however many wait, and although some waits end
# by a signal.
import random, signal
class Rang(Exception):
    pass
def rang(*_):
    raise Rang
children = []
for at in range(8):
    child = os.fork()
    if child == 0:
        random.seed(at)
        signal.signal(signal.SIGALRM, rang)
        file = os.open(mounts[at % 2] + "/ring", os.O_RDWR)
        for _ in range(40):
            try:
                signal.setitimer(signal.ITIMER_REAL, random.choice([0.01, 0.1, 5]))
                for place in sorted(random.sample(range(5), 2)):
                    fcntl.lockf(file, fcntl.LOCK_EX, 1, place)
                signal.setitimer(signal.ITIMER_REAL, 0)
            except Rang:
                pass
            except OSError as error:
                print(error, file=sys.stderr)
                os._exit(1)
            fcntl.lockf(file, fcntl.LOCK_UN)
        os._exit(0)
    children.append(child)
assert all(os.waitpid(child, 0)[1] == 0 for child in children)
print("ok")
"#;

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Starts a process that locks the file for a minute.
fn hold(cluster: &DevCluster, file: &Path) -> Child {
    let program = "import fcntl, sys, time; f = open(sys.argv[1]); fcntl.flock(f, fcntl.LOCK_EX); time.sleep(60)";
    let holder = Command::new("python3").args(["-c", program]).arg(file).spawn();
    let until = Instant::now() + Duration::from_secs(10);
    let list = || cluster.admin(&["lock", "list", text(file)]).expect_ok("lock list");
    while !list().stdout.contains("exclusive") {
        assert!(Instant::now() < until, "{} is not locked", file.display());
    }
    holder.unwrap()
}

#[test]
fn an_administrator_breaks_a_lock() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.join("file"), cluster.mount_again().join("file"));
    fs::write(&first, "x").unwrap();
    let mut holder = hold(&cluster, &first);
    let file = text(&second);
    let local = cluster.local();
    assert!(!run_in(&local, &format!("flock -n {file} true")).ok());
    let broken = cluster.admin(&["lock", "break", file]).expect_ok("lock break");
    assert!(broken.stdout.contains("its locks are free"), "{broken:?}");
    let _ = run_in(&local, &format!("flock -n {file} true")).expect_ok("the lock is free");
    let none = cluster.admin(&["lock", "break", file]).expect_ok("lock break again");
    assert!(none.stdout.contains("no locks"), "{none:?}");
    holder.kill().unwrap();
    let _ = holder.wait().unwrap();
    // Once the mount has noticed that, it goes on in a new session.
    let again = step("locks-wait", &[&text(&first)]);
    let _ = run_in(&local, &format!("timeout 20 {again}")).expect_ok("the first mount");
}

#[test]
fn locks_hold_over_mounts() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    let (one, two) = (text(&first), text(&second));
    let local = cluster.local();
    fs::write(local.join("ranges.py"), RANGES).unwrap();
    fs::write(local.join("count.py"), COUNT).unwrap();

    // flock protects a counter that four processes at two mounts read and write.
    fs::write(first.join("counter"), "0\n").unwrap();
    let counted = run_in(&local, &step("locks-count", &[&one, &two])).expect_ok("a counter under flock");
    assert_eq!(counted.stderr, "", "the processes read:\n{}", counted.stdout);
    for mount in [&first, &second] {
        let counter = fs::read_to_string(mount.join("counter")).unwrap();
        assert_eq!(counter, "200\n", "the processes read:\n{}", counted.stdout);
    }
    let _ = run_in(
        &local,
        &format!(
            "flock {one}/held sh -c '! flock -n {two}/held true && ! flock -n {one}/held true' && flock -n {two}/held true"
        ),
    )
    .expect_ok("flock -n");

    // An administrator sees who has it.
    let path = format!("{two}/held");
    let mut holder = hold(&cluster, &first.join("held"));
    let listed = cluster.admin(&["lock", "list", &path]).expect_ok("lock list").stdout;
    assert!(
        listed.contains(one) && listed.contains("flock") && listed.contains("0 to end"),
        "{listed}"
    );
    holder.kill().unwrap();
    holder.wait().unwrap();

    let ranges = run_in(&local, &format!("timeout 60 python3 ranges.py {one} {two}")).expect_ok("byte ranges");
    assert_eq!(ranges.stdout.trim(), "ok");

    // SQLite with its rollback journal.
    let _ = run_in(&local, &step("locks-sqlite", &[&one, &two])).expect_ok("a database written from two mounts");
    for mount in [one, two] {
        let question = "select n from counter; select count(*) from rows; pragma integrity_check";
        let found = run_in(&local, &format!("sqlite3 {mount}/db '{question}'")).expect_ok("its counter");
        assert_eq!(found.stdout, "80\n80\nok\n");
    }
}

/// A process closes a locked file, of which its child still has a copy, and locks it again.
const REOPENED: &str = r#"
import fcntl, os, sys, time
paths = sys.argv[1:]

def lock(path, kind):
    """Whether another process gets the lock."""
    child = os.fork()
    if child == 0:
        try: fcntl.lockf(open(path, "r+b"), kind | fcntl.LOCK_NB)
        except OSError: os._exit(1)
        os._exit(0)
    return os.waitpid(child, 0)[1] == 0

for how, kind in ("r+b", fcntl.LOCK_EX), ("rb", fcntl.LOCK_SH):
    first = open(paths[0], how)
    fcntl.lockf(first, kind)
    child = os.fork()
    if child == 0:
        time.sleep(0.3)
        os._exit(0)
    first.close()
    second = open(paths[0], how)
    fcntl.lockf(second, kind)
    os.waitpid(child, 0)
    time.sleep(0.3)
    assert not any(lock(path, fcntl.LOCK_EX) for path in paths), f"{how}: the lock is lost"
    second.close()
    time.sleep(0.3)
    assert all(lock(path, fcntl.LOCK_EX) for path in paths), f"{how}: the lock stays"
print("ok")
"#;

#[test]
fn a_lock_outlives_descriptors_that_its_process_closed_before() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.join("file"), cluster.mount_again().join("file"));
    fs::write(&first, "x").unwrap();
    let local = cluster.local();
    fs::write(local.join("reopened.py"), REOPENED).unwrap();
    let line = format!("timeout 60 python3 reopened.py {} {}", text(&first), text(&second));
    assert_eq!(run_in(&local, &line).expect_ok("reopened files").stdout.trim(), "ok");
}

#[test]
fn processes_of_two_mounts_that_wait_for_each_other_are_told() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    let local = cluster.local();
    fs::write(local.join("ring.py"), RING).unwrap();
    let line = format!("timeout 100 python3 ring.py {} {}", text(&first), text(&second));
    assert_eq!(run_in(&local, &line).expect_ok("rings").stdout.trim(), "ok");
}

#[test]
fn a_mount_that_is_gone_keeps_nobody_from_locking_for_ever() {
    let mut cluster = DevCluster::up();
    let first = cluster.mount.clone();
    let second = cluster.mount_again();
    let (one, two) = (text(&first), text(&second));
    let local = cluster.local();
    let _ = run_in(&local, &format!("flock {one}/file true")).expect_ok("a lock");
    cluster.kill("mount");
    // The dead mount decided about the file's locks, so nobody knows them until its session has
    // ended.
    let start = Instant::now();
    let tried = run_in(&local, &format!("flock -n {two}/file true"));
    assert!(!tried.ok() && start.elapsed() < Duration::from_secs(10), "{tried:?}");
    let _ = run_in(&local, &format!("timeout 100 flock {two}/file true")).expect_ok("a lock after that");
}

/// Locks a file again and again, from the given time on for four seconds. Prints the number of
/// locks and the longest wait in milliseconds.
const GREEDY: &str = r#"
import fcntl, sys, time
path, call, start = sys.argv[1], getattr(fcntl, sys.argv[2]), float(sys.argv[3])
file, count, longest = open(path, "r+b"), 0, 0
# Whoever is alone at first or at the end gets more locks than its share.
time.sleep(max(0, start - time.time()))
while time.time() < start + 4:
    began = time.monotonic()
    call(file, fcntl.LOCK_EX)
    longest = max(longest, time.monotonic() - began)
    count += 1
    time.sleep(0.02)
    call(file, fcntl.LOCK_UN)
print(count, int(longest * 1000))
"#;

#[test]
fn a_process_that_locks_again_and_again_lets_other_mounts_have_their_turn() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    let (one, two) = (text(&first), text(&second));
    let local = cluster.local();
    fs::write(local.join("greedy.py"), GREEDY).unwrap();
    for call in ["flock", "lockf"] {
        fs::write(first.join(call), "x").unwrap();
        let start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3;
        let greedy = |mount: &str| format!("python3 greedy.py {mount}/{call} {call} {start} & ");
        let found = run_in(&local, &format!("{}{}{}wait", greedy(one), greedy(one), greedy(two))).expect_ok(call);
        let numbers = found
            .stdout
            .split_whitespace()
            .map(|number| number.parse::<u32>().unwrap());
        let numbers: Vec<u32> = numbers.collect();
        let counts = || numbers.iter().step_by(2);
        let (least, most) = (counts().min().unwrap(), counts().max().unwrap());
        let longest = numbers.iter().skip(1).step_by(2).max().unwrap();
        assert!(least * 2 >= *most && *longest < 1_500, "{call}: {}", found.stdout);
    }
}

#[test]
fn what_a_closed_descriptor_or_an_ended_program_had_blocks_no_other_mount() {
    const PROGRAM: &str = r#"
import fcntl, os, shutil, struct, subprocess, sys
here, there = sys.argv[1:]
with open(here + "/file", "wb") as file: file.write(bytes(8 << 20))
whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
for lock in (lambda file: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB), lambda file: fcntl.fcntl(file, 37, whole)):
    for round in range(30):
        first, second = (os.open(mount + "/file", os.O_RDWR) for mount in (here, there))
        lock(first)
        try:
            lock(second)
            sys.exit("both have the lock")
        except BlockingIOError:
            pass
        # The kernel reports the close only after the reads that it has begun.
        if round % 3 == 0:
            os.posix_fadvise(first, 0, 0, os.POSIX_FADV_DONTNEED)
            os.posix_fadvise(first, 0, 0, os.POSIX_FADV_WILLNEED)
        os.close(first)
        lock(second)
        os.close(second)
shutil.copy("/bin/true", here + "/program")
for _ in range(20):
    subprocess.run([here + "/program"], check=True)
    os.close(os.open(there + "/program", os.O_WRONLY))
"#;
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    fs::write(cluster.local().join("closes.py"), PROGRAM).unwrap();
    let line = format!("timeout 100 python3 closes.py {} {}", text(&first), text(&second));
    let _ = run_in(&cluster.local(), &line).expect_ok("the program");
}
