//! POSIX access control lists, with two mounts: one sets them, and the other obeys at once.

use std::fs;
use std::path::Path;

use dfs_tests::{DevCluster, dfs, run_in, step};

/// Root runs this; the children run as other users. Prints "ok" at the end.
const WORK: &str = r#"
import errno, os, struct, sys
first, second = sys.argv[1], sys.argv[2]
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
TAGS = {"u": 1, "user": 2, "g": 4, "group": 8, "m": 16, "o": 32}

def acl(*entries):
    "acl('u:7', 'user:1000:6', 'g:4', 'm:7', 'o:0')"
    value = struct.pack("<I", 2)
    for entry in entries:
        tag, *id, bits = entry.split(":")
        value += struct.pack("<HHI", TAGS[tag], int(bits), int(id[0]) if id else 0xffffffff)
    return value

def may(uid, gids, work):
    "Whether the work of another user is permitted."
    child = os.fork()
    if child == 0:
        os.setgroups(gids[1:]); os.setgid(gids[0]); os.setuid(uid)
        try:
            work()
        except PermissionError:
            os._exit(1)
        except BaseException as error:
            print(error, file=sys.stderr)
            os._exit(2)
        os._exit(0)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert status in (0, 1), status
    return status == 0

def mode(path):
    modes = {os.stat(mount + path).st_mode & 0o7777 for mount in (first, second)}
    assert len(modes) == 1, [oct(mode) for mode in modes]
    return modes.pop()

def fails(error, work):
    try:
        work()
    except OSError as found:
        assert found.errno == error, found
        return
    raise AssertionError("it did not fail")

read = lambda path: lambda: open(second + path).read()
append = lambda path: lambda: open(second + path, "a").write("x")

# A list admits one user, and only as far as its mask allows.
path = "/shared"
open(first + path, "w").write("text")
os.chmod(first + path, 0o600)
assert not may(1000, [1000], read(path))
os.setxattr(first + path, ACCESS, acl("u:6", "user:1000:6", "g:0", "group:50:4", "m:6", "o:0"))
assert mode(path) == 0o660
assert may(1000, [1000], append(path)) and not may(1001, [1001], read(path))
assert may(1001, [1001, 50], read(path)) and not may(1001, [1001, 50], append(path))
os.chmod(first + path, 0o640)
assert may(1000, [1000], read(path)) and not may(1000, [1000], append(path))
assert os.getxattr(second + path, ACCESS) == acl("u:6", "user:1000:6", "g:0", "group:50:4", "m:4", "o:0")
assert os.listxattr(second + path) == [ACCESS]
os.removexattr(first + path, ACCESS)
assert not may(1000, [1000], read(path)) and os.listxattr(second + path) == []
assert mode(path) == 0o640
os.removexattr(first + path, ACCESS)

# A list without names is the mode.
os.setxattr(first + path, ACCESS, acl("u:7", "g:5", "o:1"))
assert mode(path) == 0o751 and os.listxattr(second + path) == []

# The kernel keeps what it knows of a directory, and still obeys each change at once.
os.mkdir(first + "/gate")
open(first + "/gate/file", "w").write("text")
for _ in range(10):
    for bits in (5, 0):
        os.setxattr(first + "/gate", ACCESS, acl("u:7", f"user:1000:{bits}", "g:5", "m:5", "o:5"))
        assert may(1000, [1000], read("/gate/file")) == (bits == 5)

# What is created in a directory inherits its list, at any depth and from any mount. The umask of
# the creator does not matter there.
os.umask(0o077)
os.mkdir(first + "/team")
default = acl("u:7", "user:1000:7", "g:5", "m:7", "o:0")
os.setxattr(first + "/team", DEFAULT, default)
os.chmod(first + "/team", 0o755)
for mount, name in ((first, "/team/a"), (second, "/team/b")):
    os.mkdir(mount + name)
    open(mount + name + "/file", "w").write("text")
    assert mode(name) == 0o770 and mode(name + "/file") == 0o660
    assert os.getxattr(first + name, DEFAULT) == default
    assert may(1000, [1000], append(name + "/file"))
    assert not may(1001, [1001], append(name + "/file"))
    os.mkfifo(mount + name + "/fifo", 0o600)
    assert mode(name + "/fifo") == 0o600
    file = os.open(mount + name, os.O_TMPFILE | os.O_RDWR, 0o666)
    assert os.fstat(file).st_mode & 0o777 == 0o660
    os.close(file)
os.mkdir(first + "/alone")
open(first + "/alone/file", "w").close()
assert mode("/alone") == 0o700 and mode("/alone/file") == 0o600

# The owner who is not in the group cannot keep the bit that runs programs as it.
os.chown(first + path, 1000, 50)
for gids, kept in (([1000], 0), ([1000, 50], 0o2000)):
    os.chmod(first + path, 0o2750)
    assert may(1000, gids, lambda: os.setxattr(second + path, ACCESS, acl("u:7", "user:7:7", "g:5", "m:5", "o:0")))
    assert mode(path) == 0o750 | kept, (gids, oct(mode(path)))
assert not may(1001, [1001], lambda: os.removexattr(second + path, ACCESS))

fails(errno.EACCES, lambda: os.setxattr(first + path, DEFAULT, default))
fails(errno.EINVAL, lambda: os.setxattr(first + path, ACCESS, acl("u:7", "user:1000:7", "g:5", "o:0")))
fails(errno.EOPNOTSUPP, lambda: os.setxattr(first + path, "system.nfs4_acl", b"x"))
print("ok")
"#;

/// The expectations of this script hold on ext4 too, with the same directory for both mounts.
#[test]
fn access_control_lists_are_obeyed_on_every_mount() {
    let mut cluster = DevCluster::up();
    let (first, second) = (cluster.mount.clone(), cluster.mount_again());
    let _ = run_in(&first, "chmod o+x .. && chmod 755 .").expect_ok("chmod");
    let local = cluster.local();
    fs::write(local.join("work.py"), WORK).unwrap();
    let line = format!("timeout 100 python3 work.py {} {}", first.display(), second.display());
    assert_eq!(run_in(&local, &line).expect_ok("the work").stdout.trim(), "ok");
}

#[test]
fn default_lists_work_on_every_kind_of_mount_as_on_the_local_disk() {
    let mut cluster = DevCluster::up();
    cluster.open_to_all();
    let (local, host) = (cluster.local(), cluster.mount.clone());
    let alice = cluster.add_user("alice", &["--uid", "1500", "--gid", "1500", "--group", "2000"]);
    let farm = local.join("farm");
    let add = [
        "host",
        "add",
        "farm",
        "--uids",
        "1000-2999",
        "--to",
        farm.to_str().unwrap(),
    ];
    let _ = cluster.admin(&add).expect_ok("host add");
    let (alice, farm) = (cluster.mount_as(&alice), cluster.mount_as(&farm));
    let _ = dfs(["volume", "create", host.join("volume").to_str().unwrap()]).expect_ok("volume create");
    let _ = run_in(&host, "chmod 755 . volume").expect_ok("chmod");
    let work = |made_on: &Path, used_on: &Path, name: &str, switch: &str| {
        let (made, used) = (made_on.join(name), used_on.join(name));
        let line = format!("{} {switch}", step("acls-team", &[&made.display(), &used.display()]));
        run_in(&local, &line).expect_ok(name).stdout
    };
    let switch = "setpriv --reuid 1500 --regid 1500 --groups 2000";
    let expected = work(&local, &local, "team", switch);
    assert!(expected.contains("./d/g f 660 1500 2000"), "{expected}");
    assert_eq!(work(&host, &host, "volume/team", switch), expected);
    assert_eq!(work(&host, &farm, "mapped", switch), expected);
    // Whoever has made a user's mount is that user, and sees the owners accordingly.
    let after_owner = |text: &str| text.split_once("user::").unwrap().1.to_owned();
    assert_eq!(after_owner(&work(&host, &alice, "user", "")), after_owner(&expected));
}
