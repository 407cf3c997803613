//! What an ordinary user of a machine with a mount or a server must not be able to do.

use std::fs;
use std::path::Path;

use dfs_tests::{DevCluster, run_in, shell};

/// Root runs this; the children run as nobody. Prints "ok" at the end.
const WORK: &str = r#"
import ctypes, os, sys, time
first, second = sys.argv[1], sys.argv[2]

def as_nobody(work):
    child = os.fork()
    if child == 0:
        os.setgroups([]); os.setgid(65534); os.setuid(65534)
        work()
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0

# A mount that has not heard of the setuid bit takes it away all the same.
path = "/program"
os.close(os.open(first + path, os.O_CREAT | os.O_WRONLY, 0o666))
os.chmod(first + path, 0o666)
def write_into_it():
    file = os.open(second + path, os.O_WRONLY)
    os.write(file, b"harmless")
    os.fsync(file)
    open(sys.argv[3] + "/ready", "w").close()
    while not os.path.exists(sys.argv[3] + "/go"):
        time.sleep(0.01)
    os.write(file, b"program!")
    os.close(file)
child = os.fork()
if child == 0:
    os.setgroups([]); os.setgid(65534); os.setuid(65534)
    write_into_it()
    os._exit(0)
while not os.path.exists(sys.argv[3] + "/ready"):
    time.sleep(0.01)
os.chmod(first + path, 0o4777)
open(sys.argv[3] + "/go", "w").close()
assert os.waitpid(child, 0)[1] == 0
for mount in (first, second):
    assert os.stat(mount + path).st_mode & 0o7777 == 0o777, oct(os.stat(mount + path).st_mode)

# So does fallocate.
os.chmod(first + path, 0o6777)
as_nobody(lambda: os.posix_fallocate(os.open(first + path, os.O_RDWR), 0, 100))
assert os.stat(first + path).st_mode & 0o7777 == 0o777, oct(os.stat(first + path).st_mode)

# And so does every other change of the content through a descriptor that was opened before.
libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]
def fallocate(file, mode, offset, length):
    assert libc.fallocate(file, mode, offset, length) == 0, ctypes.get_errno()
KEEP_SIZE, PUNCH_HOLE = 1, 2
changes = {
    "shorten": lambda file: os.ftruncate(file, 4),
    "extend": lambda file: os.ftruncate(file, 100),
    "punch": lambda file: fallocate(file, KEEP_SIZE | PUNCH_HOLE, 2, 4),
    "allocate": lambda file: fallocate(file, 0, 0, 100),
}
modes = {}
for name, change in changes.items():
    with open(f"{first}/{name}", "wb") as file:
        file.write(b"program!")
    os.chmod(f"{first}/{name}", 0o666)
    file = os.open(f"{second}/{name}", os.O_WRONLY)
    os.chmod(f"{first}/{name}", 0o4777)
    as_nobody(lambda: change(file))
    os.close(file)
    modes[name] = {oct(os.stat(f"{mount}/{name}").st_mode & 0o7777) for mount in (first, second)}
assert all(seen == {"0o777"} for seen in modes.values()), modes

# Root's chown does not make a program of somebody else setuid root.
os.chown(first + path, 65534, 65534)
as_nobody(lambda: os.chmod(second + path, 0o4777))
os.chown(first + path, 0, 0)
for mount in (first, second):
    assert os.stat(mount + path).st_mode & 0o7777 == 0o777, oct(os.stat(mount + path).st_mode)

# Its former owner cannot do so either, nor take it back, although the kernel remembers that owner.
os.chown(first + path, 65534, 65534)
file = os.open(second + path, os.O_RDONLY)
os.fstat(file)
os.chown(first + path, 0, 0)
def go_on_as_owner():
    for change, arguments in ((os.fchmod, [0o4755]), (os.fchmod, [0o700]), (os.fchown, [65534, -1])):
        try:
            change(file, *arguments)
        except PermissionError:
            continue
        raise AssertionError((change, arguments))
as_nobody(go_on_as_owner)
os.close(file)

# A new owner is the owner at once, at every mount.
for turn in range(3):
    name = f"/given-{turn}"
    os.close(os.open(first + name, os.O_CREAT | os.O_WRONLY))
    os.stat(second + name)
    # By then the second mount may cache the name.
    time.sleep(0.6)
    os.stat(second + name)
    os.chown(first + name, 65534, 65534)
    os.seteuid(65534)
    os.chmod(second + name, 0o600)
    os.seteuid(0)

# Who may write a file may not weaken what keeps it.
def weaken(path):
    for name in ("write_level", "read_level", "conflict"):
        try:
            os.setxattr(first + path, "user.dfs." + name, b"ONE" if name != "conflict" else b"lww")
        except PermissionError:
            continue
        raise AssertionError(name)
as_nobody(lambda: weaken(path))
os.setxattr(first + path, "user.dfs.write_level", b"ALL")

# The same for a directory, whose policy new files inherit. Its owner may.
os.mkdir(first + "/shared")
os.chmod(first + "/shared", 0o777)
as_nobody(lambda: weaken("/shared"))
os.chown(first + "/shared", 65534, 65534)
as_nobody(lambda: os.setxattr(first + "/shared", "user.dfs.write_level", b"ALL"))

# Attributes of the administrator are not listed, as on other file systems.
os.setxattr(first + path, "trusted.secret", b"1")
assert "trusted.secret" in os.listxattr(first + path)
def list_all():
    assert "trusted.secret" not in os.listxattr(first + path)
as_nobody(list_all)

# A deep tree is its owner's trouble alone.
os.mkdir(first + "/deep")
os.chown(first + "/deep", 65534, 65534)
def dig():
    os.chdir(first + "/deep")
    def descend(levels):
        for level in range(levels):
            os.mkdir("d")
            os.chdir("d")
    descend(4200)
    os.mkdir("one"); os.mkdir("two"); os.mkdir("one/x")
    # Neighbours are near each other, however deep they lie.
    for _ in range(50):
        os.rename("one/x", "two/x")
        os.rename("two/x", "one/x")
    bottom = os.open(".", os.O_RDONLY)
    os.chdir(first + "/deep")
    os.mkdir("branch"); os.chdir("branch")
    descend(1100)
    try:
        os.rename("one/x", "x", src_dir_fd=bottom)
    except OSError as error:
        assert error.errno == 40, error
    else:
        raise AssertionError("moved")
    os.fchdir(bottom)
    # Within one directory, and for files, the depth does not matter.
    os.rename("one", "three")
    os.close(os.open("three/file", os.O_CREAT | os.O_WRONLY))
    os.rename("three/file", "two/file")
as_nobody(dig)
print("ok")
"#;

#[test]
fn ordinary_users_get_no_more_than_is_theirs() {
    let mut cluster = DevCluster::up();
    let first = cluster.mount.clone();
    let second = cluster.mount_again();
    for mount in [&first, &second] {
        let line = shell(&format!("grep ' {} ' /proc/mounts", mount.display()));
        assert!(line.contains("nosuid") && line.contains("nodev"), "{line}");
    }
    // Nobody else may access keys, data and logs, nor the lock file that ensures that a server runs
    // alone.
    let open = shell(&format!("find {} ! -type l -perm /077", cluster.data.display()));
    assert_eq!(open.trim(), "");
    cluster.kill("storage-1");
    let node = cluster.data.join("nodes/storage-1");
    let data = fs::read_dir(&node).unwrap().map(|entry| entry.unwrap().path());
    let data = data.into_iter().find(|path| path.join("LOCK").exists()).unwrap();
    shell(&format!("chmod 755 {}", data.display()));
    cluster.start("storage-1");
    assert_eq!(shell(&format!("stat -c %a {}", data.display())).trim(), "700");

    let _ = run_in(&first, "chmod o+x .. && chmod 755 .").expect_ok("chmod");
    let local = cluster.local();
    fs::write(local.join("work.py"), WORK).unwrap();
    shell(&format!("chmod 777 {}", local.display()));
    let text = |path: &Path| path.display().to_string();
    let line = format!(
        "timeout 100 python3 work.py {} {} {}",
        text(&first),
        text(&second),
        text(&local)
    );
    assert_eq!(run_in(&local, &line).expect_ok("the work").stdout.trim(), "ok");
}

#[test]
fn an_ordinary_user_can_write_to_a_development_cluster_of_their_own() {
    let scratch = dfs_tests::Scratch::default();
    let mut shell = std::process::Command::new("unshare");
    shell.args([
        "--mount",
        "--pid",
        "--fork",
        "--mount-proc",
        "--kill-child",
        "bash",
        concat!(env!("CARGO_MANIFEST_DIR"), "/suites/steps/own-cluster.sh"),
    ]);
    let done = dfs_tests::run(shell.env("DFS", dfs_tests::process::dfs_binary()).current_dir(&scratch));
    assert_eq!(
        done.expect_ok("dev up").stdout,
        "first\nsecond\n65534:65534\n65534:65534\n"
    );
}
