"""The cluster removes a tree by itself, and all features see ordinary removals."""

import itertools
import json
import os
from pathlib import Path

from cluster import DFS, MOUNT, ask, dev, dfs, mount, start, until, user, write

OTHER = mount("other")


def fill(path, directories):
    for directory in range(directories):
        os.makedirs(f"{MOUNT}{path}/{directory}")
        for name in range(200):
            os.symlink("/kept", f"{MOUNT}{path}/{directory}/{name:0100}")


def state(path):
    return next(it["state"] for it in ask("removal list") if it["path"] == path)


def followed():
    return [json.loads(it)["number"] for it in Path("followed").read_text().split("\n")[:-1]]


# Caches, an open file, a hard link, the trash, a snapshot and quotas.
una = user("una")
dfs("volume create dfs:/tenants/v --owner una --inodes 1000")
dfs("policy set dfs:/tenants/v --trash 1h")
fill("/tenants/v/tree", 1)
write(f"{MOUNT}/tenants/v/tree/file")
os.link(f"{MOUNT}/tenants/v/tree/file", f"{MOUNT}/tenants/v/link")
dfs("snapshot create dfs:/tenants/v --name before")
for path in ("dfs:/", MOUNT, "dfs:/tenants", "dfs:/tenants/v", "dfs:/tenants/v/.snapshots/before/tree"):
    dfs(f"removal start {path}", codes=(1,))
os.symlink("0", f"{MOUNT}/tenants/v/tree/alias")
for name in ("file", "0/..", "0/.", "alias", "alias/"):
    for base in ("dfs:", MOUNT):
        dfs(f"removal start {base}/tenants/v/tree/{name}", codes=(2,))
for path in ("", "/v", "/v/tree"):
    dfs(f"removal start dfs:/tenants{path} {una}", codes=(1,))
assert len(os.listdir(f"{OTHER}/tenants/v/tree/0")) == 200 and not ask("removal list")
with open(f"{MOUNT}/tenants/v/tree/open", "w+b", buffering=0) as opened:
    opened.write(b"unsynced")
    dfs(f"removal start {MOUNT}/tenants/v/tree --wait")
    assert os.pread(opened.fileno(), 9, 0) == b"unsynced"
for base in (MOUNT, OTHER):
    assert os.listdir(f"{base}/tenants/v") == ["link"] and os.stat(f"{base}/tenants/v/link").st_nlink == 1
dfs("trash restore dfs:/tenants/v/tree")
for path in ("tree", ".snapshots/before/tree"):
    assert len(os.listdir(f"{OTHER}/tenants/v/{path}/0")) == 200

# It needs neither its caller nor the first leader. A reader of the trail misses none of the burst.
dfs("volume create dfs:/large")
fill("/large", 25)
with open("followed", "w") as output:
    start(DFS, "audit", "tail", "-f", "-o", "json", stdout=output)
until("the first records", followed)
for number in range(8):
    dfs(f"removal start dfs:/large/{number}")
until("all records", lambda: Path("followed").read_text().count('"rmdir"') == 8, 60)
gaps = [it for it in itertools.pairwise(followed()) if it[0] + 1 != it[1]]
assert not gaps, gaps
leader = ask("status")["meta"]["leader"] or "meta-1"
dfs("removal start dfs:/large")
dev(f"kill {leader}")
until("the end", lambda: state("/large") == "done", 60)
assert os.listdir(OTHER) == ["tenants"] and len(ask("volume list")) == 1
