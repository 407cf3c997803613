"""Locks stay correct on a mount in another process namespace, to which the kernel names no caller."""

import atexit
import fcntl
import os
import subprocess
import sys
import time

from cluster import DFS, LOCAL, MOUNT, start, until

HOST = f"{LOCAL}/host"
TOP = f"{HOST}/mount"
CROSSWISE = """
import errno, fcntl, os, sys, time
mine, other = (open(name, "a") for name in sys.argv[1:])
fcntl.lockf(mine, fcntl.LOCK_EX)
open(mine.name + ".held", "w").close()
while not os.path.exists(other.name + ".held"):
    time.sleep(0.1)
try:
    fcntl.lockf(other, fcntl.LOCK_EX)
except OSError as error:
    sys.exit(error.errno)
"""

os.makedirs(TOP)
subprocess.run(["mount", "--bind", "--make-shared", HOST, HOST], check=True)
atexit.register(subprocess.run, ["umount", "-l", HOST])
container = "unshare --pid --fork --kill-child --mount-proc --propagation unchanged".split()
start(*container, DFS, "mount", "--foreground", "--log", "error", TOP, stdout=subprocess.DEVNULL)
until("the mount", lambda: os.path.ismount(TOP))

with open(f"{MOUNT}/lock", "w") as holder:
    fcntl.flock(holder, fcntl.LOCK_EX)
    os.fsync(holder)
    killed, patient = (start("flock", f"{TOP}/lock", "true") for _ in range(2))
    assert start("flock", "--wait", "1", f"{TOP}/lock", "true").wait(15) == 1
    killed.kill()
    killed.wait(15)
    time.sleep(0.5)
    assert patient.poll() is None
assert patient.wait(15) == 0

with open(f"{TOP}/both", "w") as one, open(f"{TOP}/both", "w") as two:
    fcntl.flock(one, fcntl.LOCK_EX)
    fcntl.lockf(two, fcntl.LOCK_EX | fcntl.LOCK_NB)

pair = [start(sys.executable, "-c", CROSSWISE, f"{TOP}/{a}", f"{TOP}/{b}") for a, b in ("ab", "ba")]
assert 35 in [child.wait(30) for child in pair], "neither gets EDEADLK"
