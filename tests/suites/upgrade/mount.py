"""Replaces the programs of a host's and of a user's mount, under all that programs can have open."""

import errno
import fcntl
import mmap
import os
import shutil
import subprocess
import sys

from cluster import DFS, LOCAL, MOUNT, ask, dfs, mount, pid, start, user
from writer import Writer

NEW = shutil.copy(DFS, f"{LOCAL}/dfs-new")
LOCKER = "import fcntl, sys; f = open(sys.argv[1], 'r+'); fcntl.%s; print('got it', flush=True); sys.stdin.read()"


def locker(path, call):
    return start(sys.executable, "-c", LOCKER % call, path, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def is_locked(path, call):
    done = subprocess.run([sys.executable, "-c", LOCKER % call, path], stdin=subprocess.DEVNULL, capture_output=True)
    assert done.returncode == 0 or b"BlockingIOError" in done.stderr, done
    return done.returncode != 0


def opened(path, content):
    file = os.open(path, os.O_CREAT | os.O_RDWR)
    os.write(file, content)
    return file


def read(path):
    with open(path, "rb") as file:
        return file.read()


def create_in_turns(here, there, prefix):
    """No mount holds a directory that two change, so the metadata group numbers these files."""
    for number in range(12):
        for side, at in enumerate((here, there)):
            os.close(opened(f"{at}/shared/{prefix}-{side}-{number}", b"x"))
            os.listdir(f"{at}/shared")


def check(top, name, far):
    here, there = f"{top}/{name}/work", f"{far}/{name}/work"
    os.makedirs(f"{here}/many")
    for number in range(600):
        os.close(opened(f"{here}/many/{number}", b""))
    os.mkdir(f"{here}/shared")
    create_in_turns(here, there, "before")
    listing = os.scandir(f"{here}/many")
    listed = [next(listing).name]
    writer = Writer(f"{here}/writer")
    unsynced, removed = opened(f"{here}/unsynced", b"before"), opened(f"{here}/removed", b"kept")
    os.remove(f"{here}/removed")
    mapped = mmap.mmap(opened(f"{here}/mapped", bytes(8192)), 8192)
    mapped[:3] = b"old"
    ranges, whole = opened(f"{here}/ranges", b""), opened(f"{here}/whole", b"")
    fcntl.lockf(ranges, fcntl.LOCK_EX, 10, 5)
    fcntl.flock(whole, fcntl.LOCK_EX)
    waiter = locker(f"{here}/whole", "flock(f, fcntl.LOCK_EX)")
    shutil.copy("/bin/cat", f"{here}/cat")
    program = start(f"{here}/cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=here)

    for new in (NEW, DFS):
        assert "runs dfs" in dfs(f"upgrade mount {top} --program {new}")
    print(f"{name}: the longest call took {writer.stall():.3f} s")

    create_in_turns(here, there, "after")
    assert sorted(listed + [it.name for it in listing]) == sorted(map(str, range(600)))
    os.write(unsynced, b" and after")
    os.fsync(unsynced)
    assert read(f"{there}/unsynced") == b"before and after"
    mapped[4096:4099] = b"new"
    mapped.flush()
    assert read(f"{there}/mapped").replace(b"\0", b"") == b"oldnew"
    other = os.open(f"{there}/mapped", os.O_WRONLY)
    os.write(other, b"far")
    os.close(other)
    assert mapped[:3] == b"far"
    for at in (here, there):
        assert is_locked(f"{at}/ranges", "lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 14)")
        assert not is_locked(f"{at}/ranges", "lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 15)")
        assert is_locked(f"{at}/whole", "flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)")
    try:
        os.open(f"{there}/cat", os.O_WRONLY)
        raise AssertionError("a running program was opened for writing")
    except OSError as error:
        assert error.errno == errno.ETXTBSY, error
    assert program.communicate("still here")[0] == "still here"
    assert waiter.poll() is None
    os.close(whole)
    assert waiter.communicate("")[0] == "got it\n"
    os.close(ranges)
    assert not is_locked(f"{there}/ranges", "lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)")
    assert os.pread(removed, 9, 0) == b"kept"
    writer.finish(f"{there}/writer")


alice = mount("alice", user("alice"))
dfs(f"volume create {MOUNT}/of-alice --owner alice --bytes 1G")
before = pid("mount")
for wrong, why in [("/bin/true", "cannot take over"), (shutil.copy("/bin/true", MOUNT), "on the mount itself")]:
    refused = subprocess.run([DFS, "upgrade", "mount", MOUNT, "--program", wrong], capture_output=True, text=True)
    assert refused.returncode == 1 and why in refused.stderr, refused
check(MOUNT, "of-host", mount("far"))
check(alice, "of-alice", MOUNT)
assert pid("mount") == before
status = ask("upgrade status")
assert status["finalized"] and status["next"] is None and len(status["sessions"]) == 3, status
assert sorted(it["session"] for it in ask("session list"))[0] == 1
