"""Calls the CSI driver as Kubernetes does, through curl."""

import atexit
import os
import shutil
import subprocess

from cluster import DFS, LOCAL, start, until, write

OK, INVALID, NOT_FOUND, EXISTS, PRECONDITION, OUT_OF_RANGE, UNAVAILABLE = 0, 3, 5, 6, 9, 11, 14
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


def control(method, message, code=OK):
    return call("controller", f"Controller/{method}", message, code)


def create(name, size, more=None, code=OK):
    return control("CreateVolume", {1: name, 2: {1: size}, 3: MANY_WRITERS, **(more or {})}, code)


def publish(node, volume, read_only=0, code=OK, pod="", capability=MANY_WRITERS):
    target = f"{LOCAL}/{node}-{volume}{pod}"
    atexit.register(subprocess.run, ["umount", "-l", target], capture_output=True)
    call(node, "Node/NodePublishVolume", {1: volume, 4: target, 5: capability, 6: read_only}, code)
    return target


def failure(path, size):
    try:
        write(path, size)
    except OSError as error:
        return error.errno


def unpublish(node, volume, target):
    call(node, "Node/NodeUnpublishVolume", {1: volume, 2: target})
    assert not os.path.exists(target)


def sanity(node):
    """Runs csi-sanity if it is on PATH."""
    if shutil.which("csi-sanity"):
        options = [f"--csi.controllerendpoint=unix://{LOCAL}/controller", f"--csi.endpoint=unix://{LOCAL}/{node}"]
        options += [f"--csi.mountdir={LOCAL}/target", f"--csi.stagingdir={LOCAL}/staging", "--ginkgo.no-color"]
        subprocess.run(["csi-sanity", *options, f"--csi.testvolumesize={64 << 20}", "--ginkgo.v"], check=True)
