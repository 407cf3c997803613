"""Calls the CSI driver as Kubernetes does, through curl, and kills it under a writer.
If csi-sanity is on PATH, it runs too."""

import atexit
import errno
import os
import shutil
import subprocess
import sys

from cluster import DFS, LOCAL, MOUNT, ask, mount, start, until, write

sys.path.append(os.path.dirname(__file__) + "/../upgrade")
from writer import Writer

OK, INVALID, NOT_FOUND, EXISTS, UNAVAILABLE = 0, 3, 5, 6, 14
MANY_WRITERS = {2: {}, 3: {1: 5}}


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message):
    """A message is a dictionary from the numbers of fields to numbers, texts or messages."""
    out = b""
    for field, value in message.items():
        if isinstance(value, int):
            out += varint(field << 3) + varint(value)
        else:
            data = value.encode() if isinstance(value, str) else encode(value)
            out += varint(field << 3 | 2) + varint(len(data)) + data
    return out


def call(socket, method, message, code=OK):
    data = encode(message)
    curl = ["curl", "-sS", "--http2-prior-knowledge", "--unix-socket", f"{LOCAL}/{socket}", "-D", "/dev/stderr"]
    curl += ["-H", "content-type: application/grpc", "--data-binary", "@-", f"http://localhost/csi.v1.{method}"]
    done = subprocess.run(curl, input=b"\0" + len(data).to_bytes(4, "big") + data, capture_output=True)
    assert code is None or f"grpc-status: {code}\r".encode() in done.stderr, (method, done.stderr)
    return done.stdout


def driver(socket, *arguments):
    child = start(DFS, "csi", *arguments, "--endpoint", f"unix://{LOCAL}/{socket}", "--log", "error")
    until("the driver", lambda: b"dfs.csi" in call(socket, "Identity/GetPluginInfo", {}, None))
    return child


def drivers():
    nodes = [driver(name, "node", "--node-id", name, "--mount", top) for name, top in mounts.items()]
    return [driver("controller", "controller"), *nodes]


def control(method, message, code=OK):
    return call("controller", f"Controller/{method}", message, code)


def create(name, size, more=None, code=OK):
    return control("CreateVolume", {1: name, 2: {1: size}, 3: MANY_WRITERS, **(more or {})}, code)


def publish(node, volume, read_only=0, code=OK):
    target = f"{LOCAL}/{node}-{volume}"
    atexit.register(subprocess.run, ["umount", "-l", target], capture_output=True)
    call(node, "Node/NodePublishVolume", {1: volume, 4: target, 5: MANY_WRITERS, 6: read_only}, code)
    return target


def failure(path, size):
    try:
        write(path, size)
    except OSError as error:
        return error.errno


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
    call(node, "Node/NodeUnpublishVolume", {1: "pvc", 2: target})
    assert not os.path.exists(target)
control("DeleteVolume", {1: "pvc"})
create("restored", 64 << 20, {6: {1: {1: "pvc@then"}}})
restored, clone = publish("two", "restored", read_only=1), publish("two", "clone")
assert os.path.getsize(f"{restored}/large") == os.path.getsize(f"{clone}/later") == 3 << 20
assert failure(f"{restored}/new", 1) == errno.EROFS and failure(f"{clone}/new", 1) is None
control("DeleteSnapshot", {1: "pvc@then"})
assert sorted(it["path"] for it in ask("volume list")) == ["/kubernetes/clone", "/kubernetes/restored"]
assert ask("snapshot list")["snapshots"] == []
if shutil.which("csi-sanity"):
    sanity = [f"--csi.controllerendpoint=unix://{LOCAL}/controller", f"--csi.endpoint=unix://{LOCAL}/one"]
    sanity += [f"--csi.mountdir={LOCAL}/target", f"--csi.stagingdir={LOCAL}/staging", "--ginkgo.no-color"]
    subprocess.run(["csi-sanity", *sanity, f"--csi.testvolumesize={64 << 20}"], check=True)
for child in running:
    child.terminate()
    assert child.wait() == 0
until("the controller's mounts end", lambda: len(ask("session list")) == 2)
