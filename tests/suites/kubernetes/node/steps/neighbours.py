"""A tenant uses up all that it can, beside another on the same node."""

import json
import time

from cluster import kube
from cluster.shell import until
from cluster.steps import step
from cluster.tenants import Writer, remove

# It keeps all that it has got, and goes on asking for more.
GLUTTON = """
import errno, fcntl, itertools, json, os, resource, threading, time
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
os.chdir("/data")
ends, held = {}, []

def exhaust(name, take):
    began = time.monotonic()
    try:
        for count in itertools.count():
            take(count)
    except OSError as error:
        ends[name] = [count, errno.errorcode[error.errno], round(time.monotonic() - began)]

def lock(count):
    held.append(os.open(f"locked-{count}", os.O_CREAT | os.O_RDWR))
    fcntl.flock(held[-1], fcntl.LOCK_EX)

def fill(_):
    os.write(held[0], bytes(1 << 20))
    os.fsync(held[0])

def insist():
    while True:
        exhaust("more", lambda count: os.mkdir(f"more-{count}"))

exhaust("locks", lock)
waiters = [os.open("locked-0", os.O_RDWR) for _ in range(500)]
for _ in range(1500):
    os.mkdir("d")
    os.chdir("d")
os.chdir("/data")
exhaust("bytes", fill)
exhaust("inodes", lambda count: os.close(os.open(f"empty-{count}", os.O_CREAT)))
exhaust("descriptors", lambda count: held.append(os.open(f"empty-{count % ends['inodes'][0]}", os.O_RDONLY)))
os.close(held.pop())
for waiter in waiters:
    threading.Thread(target=fcntl.flock, args=(waiter, fcntl.LOCK_EX), daemon=True).start()
with open("/tmp/ends", "w") as file:
    json.dump(ends, file)
for _ in range(4):
    threading.Thread(target=insist).start()
"""


@step
def greedy_tenant():
    kube.make_claim("modest")
    kube.make_claim("greedy", size="256Mi")
    neighbour = Writer("neighbour", "modest")
    script = f"python3 << 'END'{GLUTTON}END"
    kube.make_pods(kube.pod("glutton", "greedy", script=script, terminationGracePeriodSeconds=5))
    ends = json.loads(until("the glutton's limits", lambda: kube.sh("glutton", "cat /tmp/ends"), 900))
    print(f"  the glutton's counts, errors and seconds: {ends}")
    assert [ends[it][1] for it in ("locks", "bytes", "inodes")] == ["ENOLCK", "EDQUOT", "EDQUOT"]
    neighbour.goes_on("the glutton's limits")
    kube.sh(
        "neighbour",
        "cd /data; for n in $(seq 100); do flock lock-$n touch file-$n; done; head -c 50M /dev/zero > big; sync big",
    )
    kube.make_claim("newcomer")
    kube.make_pods(kube.pod("newcomer", "newcomer"))
    kube.sh("newcomer", "flock /data/lock cp /etc/passwd /data; sync /data/passwd")
    began = time.monotonic()
    kube.delete("pod/glutton")
    print(f"  the glutton's pod is gone after {time.monotonic() - began:.0f} s")
    remove([], ["greedy"])
    neighbour.goes_on("the glutton's removal")
    neighbour.finish()
    remove(["neighbour", "newcomer"], ["modest", "newcomer"])
