"""Rolls a cluster of the release before forward, back and forward under load, and finalizes it.
The last argument is that release's program."""

import atexit
import json
import os
import signal
import subprocess
import sys
import time

import cluster
from cluster import DFS, LOCAL, ask, dfs, heal, mount, pid, until, user
from writer import Writer

OLD, DATA, OLD_MOUNT = sys.argv[-1], f"{LOCAL}/data", f"{LOCAL}/old"


def run(program, line):
    return subprocess.run([program, *line.split()], capture_output=True, text=True, timeout=90)


def formats():
    paths = [f"{DATA}/nodes/meta-{number}/data/node.json" for number in (1, 2, 3)]
    return {json.loads(subprocess.check_output(["cat", path]))["format"] for path in paths}


def stop(name):
    os.kill(pid(name), signal.SIGTERM)
    until("its end", lambda: any(it["name"] == name and it["state"] != "running" for it in processes()))


def processes():
    return json.loads(cluster.dev("ps -o json"))


def roll(program, protocol):
    def is_due():
        servers = ask("upgrade status")["servers"]
        left = [it for it in servers if it["protocol"] != protocol]
        safe = [it["name"] for it in left if it["protocol"] and not it["needed_for"]]
        return safe[0] if safe else not left

    while (name := until("a server that can be spared", is_due, 90)) is not True:
        stop(name)
        assert run(program, f"dev start {name} --data {DATA}").returncode == 0
        time.sleep(2)
    heal()
    report(f"to protocol {protocol}")


def report(step):
    stalls.append(max(writer.stall() for writer in writers.values()))
    print(f"{step}: the longest call took {stalls[-1]:.3f} s", flush=True)


def refusal():
    refused = run(DFS, "upgrade finalize --force")
    assert refused.returncode == 1, refused
    return refused.stderr


cluster.dev("down")
cluster.DATA, os.environ["DFS_CLUSTER"] = DATA, f"{DATA}/cluster.toml"
os.mkdir(OLD_MOUNT)
atexit.register(run, DFS, f"dev down --force --data {DATA}")
assert run(OLD, f"dev up {OLD_MOUNT} --data {DATA}").returncode == 0
old_protocol, new_protocol = (int(run(it, "version").stdout.split()[-1].strip(")")) for it in (OLD, DFS))
old_formats = formats()
new_mount, alice = mount("new"), mount("alice", user("alice"))
dfs(f"volume create {new_mount}/alice --owner alice --bytes 1G")
tops = {"by-old": OLD_MOUNT, "by-new": new_mount, "alice/work": alice}
writers, stalls = {name: Writer(f"{top}/{name}") for name, top in tops.items()}, []

assert "release before" in refusal()
roll(DFS, new_protocol)
assert formats() == old_formats and OLD_MOUNT in refusal()
roll(OLD, old_protocol)
roll(DFS, new_protocol)
writers.pop("by-old").finish(f"{new_mount}/by-old")
dfs(f"umount {OLD_MOUNT}")
until("all run the new release", lambda: ask("upgrade status")["can_finalize"])
dfs("upgrade finalize")
until("the new format", lambda: min(formats()) > max(old_formats))
time.sleep(2)
report("finalizing")
assert ask("upgrade status")["protocol"] == new_protocol and "finalize-upgrade" in dfs("audit search --user admin-1")
assert "upgrade the older one" in run(OLD, f"mount {OLD_MOUNT}").stderr
stop("meta-1")
assert "use a newer dfs" in run(OLD, f"dev start meta-1 --data {DATA}").stderr
cluster.dev("start meta-1")
heal()
fresh = mount("fresh")
for name, writer in writers.items():
    writer.finish(f"{fresh}/{name}")
    print(f"{name}: {writer.count} rounds, no failed call")
assert max(stalls) < 1
