//! Features of Linux beyond POSIX: files without a name, file capabilities and file handles.

use std::process::Command;
use std::time::Duration;

use dfs_tests::{DevCluster, run, run_in};

/// Prints "ok" at the end.
const WORK: &str = r#"
import os, subprocess, sys, time
first, second = sys.argv[1], sys.argv[2]

# A file without a name lives as long as it is open, longer than any report of what is open takes.
unnamed = os.open(first, os.O_TMPFILE | os.O_RDWR, 0o640)
os.write(unnamed, b"content")
assert os.fstat(unnamed).st_nlink == 0 and os.listdir(first) == []
time.sleep(3)
os.link(f"/proc/self/fd/{unnamed}", first + "/named", src_dir_fd=0, dst_dir_fd=0, follow_symlinks=True)
os.close(unnamed)
assert open(second + "/named", "rb").read() == b"content"
seen = os.stat(second + "/named")
assert (seen.st_nlink, seen.st_mode & 0o7777) == (1, 0o640), seen
for _ in range(50):
    os.write(os.open(first, os.O_TMPFILE | os.O_WRONLY, 0o600), b"x" * 10000)

# A file capability is kept, seen from everywhere, and gone when somebody writes or the owner changes.
CAPABILITY = bytes.fromhex("0100000200200000" + "00" * 12)
NAME = "security.capability"
def capability(mount):
    try:
        return os.getxattr(mount + "/named", NAME)
    except OSError as error:
        assert error.errno == 61, error
def grant():
    os.setxattr(first + "/named", NAME, CAPABILITY)
    assert capability(first) == capability(second) == CAPABILITY
grant()
os.chmod(first + "/named", 0o666)
subprocess.run(["su", "nobody", "-s", "/bin/sh", "-c", f"echo more >> {second}/named"], check=True)
assert capability(first) is None and capability(second) is None
grant()
with open(first + "/named", "ab") as file: file.write(b"from root")
assert capability(first) is None and capability(second) is None
grant()
os.chown(first + "/named", 12, 34)
assert capability(first) is None and capability(second) is None
print("ok")
"#;

#[test]
fn files_without_a_name_and_file_capabilities() {
    let mut cluster = DevCluster::up();
    let first = cluster.mount.clone();
    let second = cluster.mount_again();
    // Other users than root have to reach the mounts.
    let _ = run_in(&first, "chmod o+x .. && chmod o+rx .").expect_ok("chmod");
    let local = cluster.local();
    std::fs::write(local.join("work.py"), WORK).unwrap();
    let line = format!("timeout 60 python3 work.py {} {}", first.display(), second.display());
    assert_eq!(run_in(&local, &line).expect_ok("the work").stdout.trim(), "ok");
    // Files that never got a name leave nothing behind.
    cluster.wait_at_rest(Duration::from_secs(30));
    assert_eq!(cluster.status().unwrap()["inodes"], 2);
}

/// What an NFS server does with the handle of a client that comes back after hours.
const HANDLE: &str = r#"
import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)

class Handle(ctypes.Structure):
    _fields_ = [("size", ctypes.c_uint), ("kind", ctypes.c_int), ("bytes", ctypes.c_ubyte * 128)]

def drop_caches():
    assert os.spawnlp(os.P_WAIT, "mount", "mount", "--internal-only", "-o", "remount", sys.argv[1]) == 0

root = os.open(sys.argv[1], os.O_RDONLY)
os.makedirs(sys.argv[1] + "/a/b")
with open(sys.argv[1] + "/a/b/file", "w") as file: file.write("content")
for path in "a/b", "a/b/file":
    handle, mount = Handle(128), ctypes.c_int()
    assert libc.name_to_handle_at(root, path.encode(), ctypes.byref(handle), ctypes.byref(mount), 0) == 0
    drop_caches()
    opened = libc.open_by_handle_at(root, ctypes.byref(handle), os.O_RDONLY)
    assert opened >= 0, (path, os.strerror(ctypes.get_errno()))
    print(os.read(opened, 10) if path.endswith("file") else os.listdir(opened))
    os.close(opened)

os.unlink(sys.argv[1] + "/a/b/file")
drop_caches()
assert libc.open_by_handle_at(root, ctypes.byref(handle), os.O_RDONLY) < 0, "a removed file"
assert ctypes.get_errno() == 116, "ESTALE"
"#;

#[test]
fn file_handles_outlive_the_kernels_cache() {
    let cluster = DevCluster::up();
    let mut program = Command::new("timeout");
    program.args(["60", "python3", "-c", HANDLE]).arg(&cluster.mount);
    assert_eq!(
        run(&mut program).expect_ok("file handles").stdout,
        "['file']\nb'content'\n"
    );
}
