"""Makes volumes, snapshots and clones for nodes that mount the whole cluster, and kills the driver under a writer."""

import errno
import os
import sys

from calls import (
    EXISTS,
    INVALID,
    NOT_FOUND,
    UNAVAILABLE,
    control,
    create,
    driver,
    failure,
    publish,
    sanity,
    unpublish,
)
from cluster import LOCAL, MOUNT, ask, dfs, mount, until, user

sys.path.append(os.path.dirname(__file__) + "/../upgrade")
from writer import Writer


def drivers():
    nodes = [driver(name, "node", "--node-id", name, "--mount", top) for name, top in mounts.items()]
    return [driver("controller", "controller"), *nodes]


mounts = {"one": MOUNT, "two": mount("mount-two"), "bare": LOCAL}
running = drivers()
create("pvc", 2 << 20)
create("pvc", 2 << 20)
create("pvc", 4 << 20, code=EXISTS)
create("wrong", 1 << 20, {4: {1: "write", 2: "TWO"}}, INVALID)
create("wrong", 1 << 20, {6: {1: {1: "pvc@none"}}}, NOT_FOUND)
one, two = publish("one", "pvc"), publish("two", "pvc")
publish("one", "absent", code=NOT_FOUND)
publish("bare", "pvc", code=UNAVAILABLE)
assert os.statvfs(one).f_blocks * os.statvfs(one).f_frsize == 2 << 20
assert failure(f"{one}/large", 3 << 20) == errno.EDQUOT
control("ControllerExpandVolume", {1: "pvc", 2: {1: 64 << 20}})
until("the expansion", lambda: failure(f"{one}/large", 3 << 20) is None)

writer = Writer(f"{one}/writer")
for child in running:
    child.kill()
    child.wait()
count = writer.count
until("the writer", lambda: writer.count > count + 20)
running = drivers()
assert publish("one", "pvc") == one
writer.finish(f"{two}/writer")

control("CreateSnapshot", {1: "pvc", 2: "then"})
os.rename(f"{one}/large", f"{one}/later")
create("clone", 64 << 20, {6: {2: {1: "pvc"}}})
for node, target in [("one", one), ("two", two)]:
    unpublish(node, "pvc", target)
control("DeleteVolume", {1: "pvc"})
create("restored", 64 << 20, {6: {1: {1: "pvc@then"}}})
restored, clone = publish("two", "restored", read_only=1), publish("two", "clone")
assert os.path.getsize(f"{restored}/large") == os.path.getsize(f"{clone}/later") == 3 << 20
assert failure(f"{restored}/new", 1) == errno.EROFS and failure(f"{clone}/new", 1) is None
control("DeleteSnapshot", {1: "pvc@then"})
assert sorted(it["path"] for it in ask("volume list")) == ["/kubernetes/clone", "/kubernetes/restored"]
assert ask("snapshot list")["snapshots"] == []
alices = mount("alices", user("alice"))
create("owned", 1 << 20, {4: {1: "owner", 2: "alice"}})
assert failure(f"{alices}/kubernetes/owned/data/new", 1) is None
assert failure(f"{alices}/kubernetes/clone/data/new", 1) == errno.EACCES
dfs(f"umount {alices}")
sanity("one")
for child in running:
    child.terminate()
    assert child.wait() == 0
until("the controller's mounts end", lambda: len(ask("session list")) == 2)
