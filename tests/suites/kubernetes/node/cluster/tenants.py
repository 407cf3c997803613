"""What the steps' tenants do, and what they may leave behind."""

import json
import os
from pathlib import Path
from typing import Any

from cluster import kube, release
from cluster.shell import until

# It keeps one file open and locked, and replaces another. Any error ends it.
WRITER = """
import fcntl, json, os, time
log = os.open("/data/log", os.O_CREAT | os.O_RDWR)
fcntl.lockf(log, fcntl.LOCK_EX)
count = longest = 0
while not os.path.exists("/tmp/stop"):
    began, record = time.monotonic(), b"%15d\\n" % count
    os.pwrite(log, record, count * 16)
    os.fsync(log)
    with open("/data/new", "xb") as file:
        file.write(record)
    os.rename("/data/new", "/data/last")
    count, longest = count + 1, max(longest, time.monotonic() - began)
    with open("/tmp/new", "w") as file:
        json.dump({"count": count, "longest": longest}, file)
    os.rename("/tmp/new", "/tmp/progress")
    time.sleep(0.02)
assert [int(line) for line in open("/data/log")] == list(range(count))
"""


class Writer:
    """A pod that writes to a claim until `finish`."""

    def __init__(self, name: str, claim: str, **mount: Any):
        self.name = name
        kube.make_pods(kube.pod(name, claim, mount, script=f"python3 << 'END'{WRITER}END"))
        until("the first write", self.progress)

    def progress(self) -> Any:
        return json.loads(kube.sh(self.name, "cat /tmp/progress"))

    def goes_on(self, after: str) -> None:
        count = self.progress()["count"]
        until("the writer", lambda: self.progress()["count"] > count + 10)
        print(f"  {self.name} writes after {after}; its longest round so far took {self.progress()['longest']:.1f} s")

    def finish(self) -> None:
        kube.sh(self.name, "(sleep 1; touch /tmp/stop) > /dev/null 2>&1 &")
        kube.wait("jsonpath={.status.phase}=Succeeded", f"pod/{self.name}")


def volume_paths() -> list[str]:
    return [volume["path"] for volume in release.ask("volume list")]


def remove(pods: list[str], claims: list[str]) -> None:
    """Deletes pods and claims, and checks that neither the node nor dfs keeps anything of them."""
    volumes = [kube.get(f"pvc/{name}")["spec"]["volumeName"] for name in claims]
    if pods:
        kube.delete(*(f"pod/{name}" for name in pods))
    for volume in volumes:
        until("the unmount", lambda volume=volume: volume not in Path("/proc/self/mountinfo").read_text())
    kube.delete(*(f"pvc/{name}" for name in claims))
    kube.wait("delete", *(f"pv/{volume}" for volume in volumes))
    until("the volumes' end", lambda: not {os.path.basename(path) for path in volume_paths()} & set(volumes), 600)
