"""Runs a command on the node: in namespaces where the kernel refuses every change to the machine.

The outer mount and pid namespaces belong to the machine's root. There, this file lays out the node's files on a
tmpfs and detaches the machine's own. The inner namespaces belong to a user namespace whose users are nobody on the
machine, so they cannot write its sysctls or cgroups, and their network has no link to the machine's. Every mount and
process ends with the outer namespaces.
"""

import ctypes
import json
import os
import shutil
import signal
import stat
import subprocess
import sys
from pathlib import Path

# The node's users 0 to 999,999 are these on the machine.
FIRST_ID, IDS = 1_000_000, 1_000_000
DEVICES = ["null", "zero", "full", "random", "urandom", "tty", "fuse"]
# A backstop against a scenario that fills the node's disk, which is memory.
DISK_SIZE = "50%"
ENVIRONMENT = {
    "PATH": "/opt/programs/bin:/usr/sbin:/usr/bin",
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "KUBECONFIG": "/etc/kubernetes/admin.conf",
    "PYTHONPATH": "/suite/node",
    "PYTHONUNBUFFERED": "1",
    "PYTHONDONTWRITEBYTECODE": "1",
}
CLONE_NEWUSER, MNT_DETACH, PR_SET_PDEATHSIG = 0x10000000, 2, 1
libc = ctypes.CDLL(None, use_errno=True)


def start(node_root: Path, binds: dict[str, Path], command: list[str]) -> subprocess.Popen[bytes]:
    """`binds` maps paths of the node to what they show, read-only. The node ends with this process."""
    plan = json.dumps([str(node_root), {target: str(source) for target, source in binds.items()}, command])
    outer = ["unshare", "--mount", "--pid", "--fork", "--kill-child", sys.executable, "-B", __file__, plan]
    return subprocess.Popen(
        outer, stdin=subprocess.DEVNULL, preexec_fn=lambda: libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    )


def descendants(pid: int) -> list[int]:
    """The first child of `pid`, the first child of that, and so on."""
    found = subprocess.run(["pgrep", "--oldest", "--parent", str(pid)], capture_output=True).stdout
    return [int(found), *descendants(int(found))] if found else []


def stop(outer: int) -> None:
    """Ends the outer namespace's first process. The kernel then kills all others, and `outer` ends last."""
    for pid in descendants(outer)[:1]:
        os.kill(pid, signal.SIGTERM)


def enter(outer: int, command: list[str], **options) -> int:
    _this_file, _unshare, init, *_ = descendants(outer)
    nsenter = [shutil.which("nsenter"), "--target", str(init), "--all", "--root", "--wd"]
    environment = {**ENVIRONMENT, "TERM": os.environ.get("TERM", "dumb")}
    return subprocess.run([*nsenter, *command], env=environment, **options).returncode


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def mount(*arguments: object) -> None:
    subprocess.run(["mount", "--no-mtab", *map(str, arguments)], check=True)


def lay_out(node_root: Path, binds: dict[str, str]) -> None:
    """Makes the node's root directory, and changes to it."""
    root = node_root / "mnt"
    mount("-t", "tmpfs", "-o", f"mode=755,size={DISK_SIZE},nr_inodes=0", "node", root)
    os.chdir(root)
    for name in "dev/pts dev/shm proc sys run tmp root var/lib var/log".split():
        os.makedirs(name)
    os.chmod("tmp", 0o1777)
    os.symlink("/run", "var/run")
    shutil.copytree(node_root / "etc", "etc", symlinks=True)
    for link in filter(Path.is_symlink, node_root.iterdir()):
        os.symlink(os.readlink(link), link.name)
    # Only the machine's root may make devices. It gives the node these and no others.
    for name in DEVICES:
        os.mknod(f"dev/{name}", stat.S_IFCHR, os.stat(f"/dev/{name}").st_rdev)
        os.chmod(f"dev/{name}", 0o666)
    subprocess.run(["chown", "--recursive", "--no-dereference", f"{FIRST_ID}:{FIRST_ID}", "."], check=True)
    for target, source in {"/usr": node_root / "usr", **binds}.items():
        place = root / target.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        place.mkdir() if os.path.isdir(source) else place.touch()
        mount("--bind", "-o", "ro,nosuid,nodev", source, place)
    # A user namespace may mount these two only where it sees them already.
    mount("-t", "proc", "proc", root / "proc")
    mount("-t", "sysfs", "sysfs", root / "sys")


def detach_machine() -> None:
    check(libc.pivot_root(b".", b"."))
    check(libc.umount2(b".", MNT_DETACH))
    os.chdir("/")


def run_as_nobody(command: list[str]) -> int:
    child = os.fork()
    if child == 0:
        os.setgroups([])
        check(libc.unshare(CLONE_NEWUSER))
        # Only a process outside the namespace may map its users.
        os.kill(os.getpid(), signal.SIGSTOP)
        os.setresgid(0, 0, 0)
        os.setresuid(0, 0, 0)
        inner = "unshare --net --mount --pid --ipc --uts --cgroup --fork --kill-child --mount-proc tini --".split()
        os.execve("/usr/bin/unshare", [*inner, *command], ENVIRONMENT)
    os.waitpid(child, os.WUNTRACED)
    for name in ("uid_map", "gid_map"):
        Path(f"/proc/{child}/{name}").write_bytes(b"0 %d %d" % (FIRST_ID, IDS))
    os.kill(child, signal.SIGCONT)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


if __name__ == "__main__":
    assert os.getpid() == 1, "this must run in the namespaces that start() makes"
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda number, _: os._exit(128 + number))
    os.umask(0o022)
    node_root, binds, command = json.loads(sys.argv[1])
    lay_out(Path(node_root), binds)
    detach_machine()
    sys.exit(run_as_nobody(command))
