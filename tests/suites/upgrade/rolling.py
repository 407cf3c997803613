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
    names = [f"{role}-{number}" for role in ("meta", "storage") for number in (1, 2, 3)]
    paths = [f"{DATA}/nodes/{name}/data/node.json" for name in names]
    return [json.loads(subprocess.check_output(["cat", path]))["format"] for path in paths]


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


def join(program, name):
    """A caller without a certificate negotiates no protocol."""
    dfs(f"host add {name} --uids 1000-1999:{200_000 + 1_000 * len(stalls)}")
    joined = run(program, f"join {dfs(f'host token {name}')} {LOCAL}/{name}")
    assert joined.returncode == 0, joined


def keep(program, name):
    """Stores what a snapshot, a clone and a backup need, for the other release to go on with."""
    with open(f"{new_mount}/kept/{name}", "w") as file:
        file.write(name * 9_000)
    for line in (
        f"clone {OLD_MOUNT}/kept/{name} {OLD_MOUNT}/kept/{name}.clone",
        f"snapshot create {OLD_MOUNT}/kept --name {name}",
        f"backup create {OLD_MOUNT}/kept --to repository",
    ):
        done = run(program, line)
        assert done.returncode == 0, done


def replace_mount(program):
    dfs(f"upgrade mount {OLD_MOUNT} --program {program}")
    assert os.path.samefile(f"/proc/{pid('mount')}/exe", program)
    time.sleep(1)
    report("replacing the mount's program")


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
# A new cluster raises its metadata format a moment after its start.
old_formats = [25, 25, 25, 6, 6, 6]
until("the formats of the release before", lambda: formats() == old_formats)
new_mount, alice = mount("new"), mount("alice", user("alice"))
dfs(f"volume create {new_mount}/alice --owner alice --bytes 1G")
dfs(f"volume create {new_mount}/kept")
os.environ["DFS_PASSPHRASE_FILE"] = f"{LOCAL}/passphrase"
with open("passphrase", "w") as passphrase:
    passphrase.write("a long passphrase")
dfs("backup init repository")
tops = {"by-old": OLD_MOUNT, "by-new": new_mount, "alice/work": alice}
writers, stalls = {name: Writer(f"{top}/{name}") for name, top in tops.items()}, []

assert f"protocol {old_protocol}" in refusal()
keep(OLD, "before")
join(DFS, "new-host")
roll(DFS, new_protocol)
assert formats() == old_formats
assert OLD_MOUNT in (why := refusal()), why
join(OLD, "old-host")
replace_mount(DFS)
keep(DFS, "forward")
replace_mount(OLD)
roll(OLD, old_protocol)
keep(OLD, "back")
roll(DFS, new_protocol)
replace_mount(DFS)
until("all run the new release", lambda: ask("upgrade status")["can_finalize"])
dfs("upgrade finalize")
until("the new format", lambda: all(new > old for new, old in zip(formats(), old_formats, strict=True)), 90)
time.sleep(2)
report("finalizing")
assert ask("upgrade status")["protocol"] == new_protocol and "finalize-upgrade" in dfs("audit search --user admin-1")
os.mkdir("refused")
assert "upgrade the older one" in run(OLD, "mount refused").stderr
for server in ("meta-1", "storage-1"):
    stop(server)
    assert "use a newer dfs" in run(OLD, f"dev start {server} --data {DATA}").stderr
    cluster.dev(f"start {server}")
    heal()
fresh = mount("fresh")
for name, writer in writers.items():
    writer.finish(f"{fresh}/{name}")
    print(f"{name}: {writer.count} rounds, no failed call")
dfs("backup restore repository restored")
for name in ("before", "forward", "back"):
    for top in ("restored", f"{fresh}/kept", f"{fresh}/kept/.snapshots/{name}"):
        with open(f"{top}/{name}.clone") as clone:
            assert clone.read() == name * 9_000
assert max(stalls) < 1
