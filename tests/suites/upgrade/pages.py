"""One mount's program is replaced again and again, while it shares a mapped file with another mount.

Usage: pages.py STAYING REPLACED, the two mount points.
"""

import fcntl
import itertools
import mmap
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

STAYING, REPLACED = sys.argv[1:3]
REPLACEMENTS = 3


def truncate(staying, replaced, mappings, value):
    os.pwrite(staying, bytes([value]), 0)
    assert mappings[1][0] == value, "the mapping has an old byte"
    os.pwrite(replaced, b"x" * 4096, 16384)
    os.ftruncate(staying, 4095)
    with open(os.memfd_create("sink")) as sink:
        sent = os.sendfile(sink.fileno(), replaced, 0, 32768)
    assert sent == 4095, f"sendfile has copied {sent} bytes"


def store_under_locks(staying, replaced, mappings, value):
    # Most of the time passes while the lock is free and its last store is not written back.
    for _ in range(300):
        fcntl.flock(replaced, fcntl.LOCK_EX)
        mappings[1][1] = value
        fcntl.flock(replaced, fcntl.LOCK_UN)
    fcntl.flock(staying, fcntl.LOCK_EX)
    assert mappings[0][1] == value, "the lock has come before the store"
    fcntl.flock(staying, fcntl.LOCK_UN)


def repeat_during_replacements(step):
    # A process with open files on a mount must not start others.
    if not (child := os.fork()):
        command = ["dfs", "upgrade", "mount", REPLACED]
        os._exit(any(subprocess.call(command, stdout=subprocess.DEVNULL) for _ in range(REPLACEMENTS)))
    staying = os.open(f"{STAYING}/{step.__name__}", os.O_CREAT | os.O_RDWR)
    os.write(staying, bytes(4095))
    replaced = os.open(f"{REPLACED}/{step.__name__}", os.O_RDWR)
    with ThreadPoolExecutor() as pool, mmap.mmap(staying, 4095) as one, mmap.mmap(replaced, 4095) as other:
        replacing = pool.submit(os.waitpid, child, 0)
        for turn in itertools.takewhile(lambda _: not replacing.done(), itertools.count()):
            step(staying, replaced, (one, other), turn % 256)
        assert replacing.result()[1] == 0, "a replacement has failed"
    os.close(staying)
    os.close(replaced)


repeat_during_replacements(truncate)
repeat_during_replacements(store_under_locks)
