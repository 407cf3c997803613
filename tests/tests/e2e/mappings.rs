//! Programs on two mounts that have mapped the same file into memory.

use std::fs;
use std::process::Command;

use dfs_tests::{DevCluster, run};

/// Prints a line for each broken promise. The arguments are one directory on two mounts.
const PROGRAM: &str = r#"
import ctypes, errno, fcntl, mmap, os, re, sys, time
here, there = sys.argv[1:]

def new(name, how):
    """A file of zeros, mapped on both mounts."""
    with open(f"{here}/{name}", "wb") as file: file.write(bytes(3 * 4096))
    maps = []
    for root in (here, there):
        with open(f"{root}/{name}", how) as file:
            access = mmap.ACCESS_READ if how == "rb" else mmap.ACCESS_WRITE
            maps.append(mmap.mmap(file.fileno(), 0, access=access))
        maps[-1][0]
    return maps

def expect(true, what):
    if not true: print(what)

# Different bytes of one page, written back in either order.
for order in (1, -1):
    name = f"bytes{order}"
    maps = new(name, "r+b")
    maps[0][10] = 1
    maps[1][11] = 2
    for each in maps[::order]: each.flush()
    for root in (here, there):
        with open(f"{root}/{name}", "rb") as file: expect(file.read()[9:13] == b"\0\1\2\0", f"{name}: a byte is lost")
    for each in maps: expect(each[10:12] == b"\1\2", f"{name}: a mapping is outdated")

# Two loops that write to one page and sync it after every byte.
maps = new("loops", "r+b")
child = os.fork()
mine = maps[child == 0]
for number in range(1, 101):
    mine[500 + (child == 0)] = number
    mine.flush()
if child == 0: os._exit(0)
os.waitpid(child, 0)
for root in (here, there):
    with open(f"{root}/loops", "rb") as file: expect(file.read()[500:502] == b"dd", "loops: a byte is lost")

# A file that is open for appending is written back in place.
with open(f"{here}/appended", "wb") as file: file.write(bytes(4096))
with open(f"{here}/appended", "a+b") as file:
    try:
        mapped = mmap.mmap(file.fileno(), 0)
    except OSError as error:
        # The limit before Linux 6.6, and the way around it.
        version = [int(number) for number in re.findall(r"\d+", os.uname().release)]
        if error.errno != errno.ENODEV or version >= [6, 6]: raise
        with open(file.name, "r+b") as plain: mapped = mmap.mmap(plain.fileno(), 0)
    mapped[7] = 9
    mapped.flush()
with open(f"{there}/appended", "rb") as file: expect(file.read() == bytes(7) + b"\t" + bytes(4088), "appended: misplaced")

# After another mount's truncation, the read-ahead of a page fault must not set a wrong length.
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
for number in range(20):
    name = f"shortened{number}"
    mine, other = (os.open(f"{root}/{name}", os.O_CREAT | os.O_RDWR) for root in (here, there))
    # Python maps nothing beyond the end.
    address = libc.mmap(None, ctypes.c_size_t(65536), 3, mmap.MAP_SHARED, mine, ctypes.c_long(0))
    os.ftruncate(mine, 12289)
    ctypes.memset(address, 1, 20)
    os.lseek(other, 0, os.SEEK_END)
    os.ftruncate(other, 10085)
    ctypes.memset(address + 1591, 2, 20)
    expect(os.lseek(mine, 0, os.SEEK_END) == 10085, f"{name}: a wrong length")
    libc.munmap(ctypes.c_void_p(address), ctypes.c_size_t(65536))
    for each in (mine, other): os.close(each)

# A kernel writes back no page during a truncation, and each mount waits for the other's pages.
maps = new("truncated", "r+b")
began, child = time.time(), os.fork()
file = os.open(f"{(here, there)[child == 0]}/truncated", os.O_RDWR)
for number in range(1, 11):
    maps[child == 0][child == 0] = number
    os.ftruncate(file, (3 + number) * 4096)
if child == 0: os._exit(0)
os.waitpid(child, 0)
expect(time.time() - began < 20, "truncated: the mounts wait for each other")

# A descriptor that appends since F_SETFL, as after fdopen(3), finds the end after a truncation.
with open(f"{here}/flagged", "w+b", 0) as file:
    file.write(b"x" * 5000)
    mapped = mmap.mmap(file.fileno(), 0)
    fcntl.fcntl(file, fcntl.F_SETFL, os.O_APPEND)
    os.truncate(f"{there}/flagged", 3)
    file.write(b"y")
    expect(mapped[:5] == b"xxxy\0" and os.pread(file.fileno(), 9, 0) == b"xxxy", "flagged: misplaced")

# `cp` skips what SEEK_DATA calls a hole.
with open(f"{here}/sparse", "w+b") as file:
    file.truncate(1 << 20)
    mapped = mmap.mmap(file.fileno(), 0)
    mapped[500000] = 1
    expect(os.lseek(file.fileno(), 0, os.SEEK_DATA) <= 500000, "sparse: a store counts as a hole")

# Mappings show what another mount writes.
for how in ("rb", "r+b"):
    maps = new(f"seen-{how}", how)
    for root, mapped in ((here, maps[1]), (there, maps[0])):
        file = os.open(f"{root}/seen-{how}", os.O_RDWR)
        time.sleep(1)
        os.pwrite(file, b"first", 5000)
        expect(mapped[5000:5005] == b"first", f"{how}: a write to a file that was quiet is not seen at once")
        for number in range(20):
            os.pwrite(file, b"%05d" % number, 5000)
            expect(mapped[5000:5005] == b"%05d" % number, f"{how}: write {number} is not seen")
        os.close(file)
"#;

#[test]
fn mappings_on_two_mounts_lose_no_byte_and_show_the_writes_of_others() {
    let mut cluster = DevCluster::up();
    let (here, there) = (cluster.mount.clone(), cluster.mount_again());
    let mut program = Command::new("timeout");
    program.args(["100", "python3", "-c", PROGRAM]).arg(here).arg(there);
    assert_eq!(run(&mut program).expect_ok("the program with mappings").stdout, "");
}

/// Kills a mount whose kernel is dropping pages, while one of them cannot be read. The arguments
/// are a file on two mounts, the first mount's process and the storage nodes'.
const KILL: &str = r#"
import mmap, os, signal, sys, time
here, there, mount, *nodes = sys.argv[1:]
with open(here, "r+b") as file: mapped = mmap.mmap(file.fileno(), 0)
mapped[0]
for node in nodes: os.kill(int(node), signal.SIGSTOP)
reader = os.fork()
if reader == 0:
    mapped[30 << 20]
    os._exit(0)
time.sleep(0.3)
os.write(os.open(there, os.O_RDWR), b"x")
time.sleep(0.3)
os.kill(int(mount), signal.SIGKILL)
ended, until = 0, time.time() + 8
while not ended and time.time() < until:
    ended, _ = os.waitpid(reader, os.WNOHANG)
    time.sleep(0.01)
for node in nodes: os.kill(int(node), signal.SIGCONT)
print("ended" if ended else "hangs", flush=True)
os._exit(0)
"#;

#[test]
fn a_mount_that_is_killed_while_pages_are_dropped_leaves_nobody_waiting() {
    let mut cluster = DevCluster::up();
    let (here, there) = (cluster.mount.join("file"), cluster.mount_again().join("file"));
    fs::write(&there, vec![1; 32 << 20]).unwrap();
    let mut program = Command::new("timeout");
    program
        .args(["-s", "KILL", "60", "python3", "-c", KILL])
        .arg(here)
        .arg(there);
    for name in ["mount", "storage-1", "storage-2", "storage-3"] {
        program.arg(cluster.pid(name).to_string());
    }
    assert_eq!(run(&mut program).expect_ok("the program").stdout.trim(), "ended");
}
