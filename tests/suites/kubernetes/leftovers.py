"""A deleted claim leaves no volume, key or snapshot, whatever its pods, schedules and backups have done."""

import os
import subprocess
import threading
from pathlib import Path

from calls import control, create, driver
from cluster import DFS, LOCAL, MOUNT, ask, dfs, until, write

SIZE = 64 << 20
Path("passphrase").write_text("a long passphrase\n")
os.environ["DFS_PASSPHRASE_FILE"] = f"{LOCAL}/passphrase"


def data(volume):
    return Path(MOUNT, "kubernetes", volume, "data")


def claim(name, source=None):
    answer = create(name, SIZE, source)
    until("the volume", data(name).exists)
    return answer


def nothing_is_left():
    until("the end of the volumes", lambda: ask("volume list") == [], 90)
    assert [it for it in ask("snapshot list")["snapshots"] if it["volume"] != 0] == []
    until("the end of the keys", lambda: len(dfs("keys list").strip().splitlines()) == keys, 90)
    until("the end of the directories", lambda: os.listdir(f"{MOUNT}/kubernetes") == [])


def back_up_until(event, results):
    while not event.is_set():
        results.append(subprocess.run([DFS, "backup", "create", MOUNT, "--to", "repository"], capture_output=True))


def deep_tree(top, depth):
    at = os.open(top, os.O_RDONLY)
    for _ in range(depth):
        os.mkdir("d", dir_fd=at)
        at, above = os.open("d", os.O_RDONLY, dir_fd=at), at
        os.close(above)
    os.fsync(at)
    os.close(at)


controller = driver("controller", "controller")
write(f"{MOUNT}/file")
keys = len(dfs("keys list").strip().splitlines())
dfs("backup init repository")

print("backups go on while claims come and go")
stop, results = threading.Event(), []
backups = threading.Thread(target=back_up_until, args=(stop, results), daemon=True)
backups.start()
number = 0
while number < 12 or len(results) < 4:
    claim(f"short-{number}")
    write(data(f"short-{number}") / "file")
    control("DeleteVolume", {1: f"short-{number - 2}"})
    number += 1
stop.set()
backups.join()
assert all(it.returncode == 0 for it in results), [it.stderr for it in results if it.returncode]
for last in (1, 2):
    control("DeleteVolume", {1: f"short-{number - last}"})
nothing_is_left()
dfs("backup check repository")

print("a clone shares large files, outlives its source, and may be deep")
claim("source")
content = os.urandom(3 << 20)
(data("source") / "large").write_bytes(content)
deep_tree(data("source"), 300)
dfs(f"snapshot schedule {data('source').parent} --keep minutely=5")
dfs(f"policy set {data('source')} --trash 1d")
write(data("source") / "trashed")
os.remove(data("source") / "trashed")
dfs(f"backup create {MOUNT} --to repository")
from_source = {6: {2: {1: "source"}}}
assert b"sharedBytes\x12\x073145728" in claim("shared", from_source)
assert b"copiedBytes\x12\x073145728" in claim("copied", {**from_source, 4: {1: "sourceData", 2: "copy"}})
control("DeleteVolume", {1: "source"})
until("the end of the source", lambda: len(ask("volume list")) == 2, 90)
for clone in ("shared", "copied"):
    assert (data(clone) / "large").read_bytes() == content and data(clone).joinpath(*"d" * 300).is_dir()
    control("DeleteVolume", {1: clone})
nothing_is_left()
assert controller.poll() is None
