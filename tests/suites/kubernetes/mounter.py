"""Each volume has a mount of its own, which outlives the driver and the mounter. Each mounter has its own process
namespace, so no mount sees its callers."""

import atexit
import errno
import fcntl
import json
import mmap
import os
import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from calls import (
    EXISTS,
    NOT_FOUND,
    PRECONDITION,
    UNAVAILABLE,
    control,
    create,
    driver,
    failure,
    publish,
    sanity,
    unpublish,
)
from cluster import DATA, DFS, LOCAL, MOUNT, ask, dfs, free_port, start, until, write

sys.path.append(os.path.dirname(__file__) + "/../upgrade")
from writer import Writer

HOST, METRICS = Path(LOCAL, "host"), f"127.0.0.1:{free_port()}"
ONE_POD = {2: {}, 3: {1: 6}}


def children(pid):
    tasks = Path(f"/proc/{pid}/task").iterdir()
    return [int(child) for task in tasks for child in (task / "children").read_text().split()]


def is_mount(pid):
    try:
        return b"\0mount\0" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return False


class Mounter:
    def __init__(self):
        ready = Path(LOCAL, f"ready-{time.monotonic_ns()}")
        container = "unshare --pid --fork --kill-child --mount-proc --propagation unchanged".split()
        options = ["--directory", HOST, "--ready-file", ready, "--metrics", METRICS, "--log", "warn"]
        self.container = start(*container, DFS, "csi", "mounter", *options)
        until("the mounter", ready.exists)
        [self.pid] = children(self.container.pid)

    def signal(self, number):
        os.kill(self.pid, number)

    def wait(self):
        return self.container.wait(60)

    def replace(self):
        """As the kubelet does with a deleted pod: the next one starts later."""
        self.signal(signal.SIGTERM)
        successor = Mounter()
        assert self.wait() == 0
        return successor


def node():
    return driver("node", "node", "--node-id", "node", "--mounter", HOST)


def volume_mounts():
    points = [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines()]
    return [point for point in points if point.startswith(f"{HOST}/")]


def remove_mounts():
    for point in [*volume_mounts(), HOST]:
        subprocess.run(["umount", "-l", point], check=False)


def goes_on(writer):
    count = writer.count
    until("the writer", lambda: writer.count > count + 10 or writer.failures)
    assert not writer.failures, writer.failures[:3]


def is_locked(path):
    return subprocess.run(["flock", "--nonblock", path, "true"], check=False).returncode == 1


def lock_waiter(path):
    child = start("flock", path, "true")
    until("the wait", lambda: "request_wait_answer" in Path(f"/proc/{child.pid}/wchan").read_text())
    time.sleep(0.5)
    return child


def seen(volume):
    return f"{MOUNT}/kubernetes/{volume}/data"


def credentials_reach_one_volume():
    description = Path(DATA, "cluster.toml").read_text().splitlines()
    [place] = HOST.glob("*/first/credentials")
    lines = [f"credentials = {json.dumps(str(place))}" if it.startswith("credentials") else it for it in description]
    Path("stolen.toml").write_text("\n".join(lines))
    assert os.stat(HOST).st_mode & 0o077 == 0 or os.stat(place.parent.parent).st_mode & 0o077 == 0
    write(f"{MOUNT}/secret")
    os.mkdir("stolen")
    dfs("mount stolen --cluster stolen.toml")
    try:
        assert os.listdir("stolen") == ["data"] and os.path.exists("stolen/data/writer/log")
    finally:
        dfs("umount stolen")
    for line in ["volume list", "session list", "user add intruder"]:
        dfs(f"{line} --cluster stolen.toml", codes=range(1, 128))


def access_modes_and_flags_hold():
    publish("node", "absent", code=NOT_FOUND)
    publish("node", "first", read_only=1, code=EXISTS)
    publish("node", "first", pod="-alone", capability=ONE_POD, code=PRECONDITION)
    reader = publish("node", "first", read_only=1, pod="-reader")
    assert failure(f"{reader}/new", 1) == errno.EROFS and failure(f"{first}/new", 1) is None
    unpublish("node", "first", reader)


HOST.mkdir()
# As on GKE, nothing there can be run.
subprocess.run(["mount", "-t", "tmpfs", "-o", "noexec,mode=755", "--make-shared", "host", HOST], check=True)
atexit.register(remove_mounts)
controller, plugin = driver("controller", "controller"), node()
create("first", 64 << 20)
create("second", 64 << 20)
publish("node", "first", code=UNAVAILABLE)
mounter = Mounter()
first, second = publish("node", "first"), publish("node", "second")
assert os.stat(first).st_dev != os.stat(second).st_dev and len(volume_mounts()) == 2
writer = Writer(f"{first}/writer")
credentials_reach_one_volume()
access_modes_and_flags_hold()

print("open files, mappings, locks and waits for locks outlive the mounter and the driver")
held, foreign = open(f"{second}/held", "w+b"), open(f"{seen('second')}/foreign", "w")
for file in (held, foreign):
    fcntl.flock(file, fcntl.LOCK_EX)
held.truncate(4096)
mapping = mmap.mmap(held.fileno(), 4096)
mapping[:6] = b"before"
killed, patient = lock_waiter(f"{second}/foreign"), lock_waiter(f"{second}/foreign")
mounter = mounter.replace()
goes_on(writer)
plugin.kill()
mounter = mounter.replace()
plugin = node()
goes_on(writer)
assert is_locked(f"{seen('second')}/held") and patient.poll() is None
killed.kill()
killed.wait(15)
foreign.close()
assert patient.wait(15) == 0
mapping[6:11] = b"after"
mapping.close()
held.close()
until("the mapped bytes", lambda: Path(seen("second"), "held").read_bytes().startswith(b"beforeafter"))
writer.finish(f"{seen('first')}/writer")


def metrics():
    try:
        return urllib.request.urlopen(f"http://{METRICS}/metrics", timeout=10).read().decode()
    except OSError:
        return ""


until("both mounts' metrics", lambda: all(f'volume="{it}"' in metrics() for it in ("first", "second")))

print("a pod keeps its volume when the mounter is killed, and loses only its open files")
script = f"exec 3>> {first}/lost; echo; read _; cat {first}/writer/last; ! echo lost >&3"
pod = start("bash", "-ec", script, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
pod.stdout.readline()
mounter.signal(signal.SIGKILL)
mounter.wait()
print(file=pod.stdin, flush=True)
mounter = Mounter()
read, complaint = pod.communicate(timeout=60)
assert int(read) == writer.count - 1 and os.strerror(errno.EIO) in complaint, (read, complaint)
until("the second mount", lambda: failure(f"{second}/again", 1) is None)
write(f"{first}/again")

print("a mount outlives its process and its certificate, and nothing is left of it after its last pod")
unpublish("node", "second", second)
assert len(volume_mounts()) == 1
sanity("node")
until("the end of the other processes", lambda: len(children(mounter.pid)) == 1)
for _ in range(3):
    [killed] = until("the mount's process", lambda: list(filter(is_mount, children(mounter.pid))))
    os.kill(killed, signal.SIGKILL)
    # Its command line goes with its first thread, and another one may still take a request with it.
    until("its end", lambda killed=killed: not Path(f"/proc/{killed}").exists())
    write(f"{first}/again")
dfs("cert revoke client-1")
until("the revocation", lambda: failure(f"{first}/again", 1))
dfs(f"credentials renew {DATA} client-1 --issue 1")
mounter = mounter.replace()
until("the new certificate", lambda: failure(f"{first}/again", 1) is None)
mounter.signal(signal.SIGTERM)
time.sleep(1)
write(f"{first}/last")
unpublish("node", "first", first)
assert mounter.wait() == 0
assert volume_mounts() == [] and not list(HOST.glob("*/*/credentials"))
for name in ("first", "second"):
    control("DeleteVolume", {1: name})
until("the end of the volumes", lambda: ask("volume list") == [])
