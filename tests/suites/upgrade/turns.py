"""`dfs upgrade restart` on a machine of `dfs bootstrap`, with a copy of the program as the new one."""

import atexit
import os
import shutil
import signal
import subprocess

import cluster
from cluster import DFS, LOCAL, dfs, mount
from writer import Writer

HOME, NEW = f"{LOCAL}/home", shutil.copy(DFS, f"{LOCAL}/dfs-new")


def pid(name):
    with open(f"{HOME}/nodes/{name}.pid") as file:
        return int(file.read())


def upgraded():
    names = [name.removesuffix(".pid") for name in os.listdir(f"{HOME}/nodes") if name.endswith(".pid")]
    return {name: os.path.realpath(f"/proc/{pid(name)}/exe") == NEW for name in names}


def restart(wait):
    return subprocess.run([NEW, "upgrade", "restart", HOME, "--wait", wait], capture_output=True, text=True)


cluster.dev("down")
os.environ["DFS_CLUSTER"] = f"{HOME}/cluster.toml"
disks = [f"{LOCAL}/disk-{number}" for number in (1, 2, 3)]
for disk in disks:
    os.mkdir(disk)
atexit.register(dfs, f"machine stop {HOME}")
dfs(f"bootstrap {HOME} --address 127.0.0.1 " + " ".join(f"--disk {disk}" for disk in disks))
top = mount("top")
writer = Writer(f"{top}/writer", pause=0.2)

os.kill(pid("storage-3"), signal.SIGKILL)
refused = restart("25s")
assert refused.returncode == 3 and "fewer than two replicas" in refused.stderr, refused
assert f"{top} runs dfs" in refused.stdout and not upgraded()["storage-1"] and not upgraded()["storage-2"], refused
subprocess.run([NEW, "machine", "start", HOME], check=True)
done = restart("2m")
assert done.returncode == 0 and all(upgraded().values()), (done, upgraded())
assert restart("1s").stdout == ""
print(f"the longest call took {writer.stall():.3f} s")
writer.finish(f"{mount('other')}/writer")
