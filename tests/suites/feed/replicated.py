"""Two feeds and another program publish to a stream with three replicas.

Usage: replicated.py NATS-SERVER [leaders] [growth], with a cluster's mount in $M. With `leaders`, the
stream's leader steps down and is killed. With `growth`, the stream begins with one replica.
"""

import atexit
import base64
import json
import os
import socket
import subprocess
import sys
import time

MOUNT, FEEDS, EVENTS, FAULTS = os.environ["M"], ["one", "two"], 300, sys.argv[2:]
probes = [socket.create_server(("127.0.0.1", 0)) for _ in range(6)]
PORTS = [probe.getsockname()[1] for probe in probes]
for probe in probes:
    probe.close()


def start(*command):
    process = subprocess.Popen(command)
    atexit.register(process.kill)
    return process


def broker(number):
    routes = ",".join(f"nats://127.0.0.1:{port}" for port in PORTS[3:])
    options = f"-js -a 127.0.0.1 -p {PORTS[number]} -n {number} -sd nats{number} -l nats{number}.log --routes {routes}"
    return start(sys.argv[1], *options.split(), "--cluster_name=c", f"--cluster=nats://127.0.0.1:{PORTS[3 + number]}")


def request(subject, body=None):
    """An empty answer: no broker has given one."""
    data = json.dumps(body) if body else ""
    for port in PORTS[:3]:
        try:
            with socket.create_connection(("127.0.0.1", port), 2) as link, link.makefile("rb") as lines:
                link.sendall(f'CONNECT {{"verbose":false}}\r\nSUB me{port} 1\r\n'.encode())
                link.sendall(f"PUB {subject} me{port} {len(data)}\r\n{data}\r\n".encode())
                for line in lines:
                    if line.startswith(b"MSG"):
                        return json.loads(lines.readline())
        except OSError:
            pass
    return {}


def until(what, test):
    end = time.monotonic() + 120
    while not (found := test()):
        assert time.monotonic() < end, f"no {what}"
        time.sleep(0.2)
    return found


def kill_leader():
    leader = int(until("leader", lambda: request("$JS.API.STREAM.INFO.events").get("cluster", {}).get("leader")))
    brokers[leader].kill()
    brokers[leader].wait()
    brokers[leader] = broker(leader)


def is_delivered():
    listed = subprocess.run(["dfs", "feed", "list", "-o", "json"], check=True, stdout=subprocess.PIPE).stdout
    return not any(feed["unread_records"] for feed in json.loads(listed))


def paths_of(feed):
    sequence = 0
    while True:
        query = {"seq": sequence + 1, "next_by_subj": f"dfs.events.{feed}"}
        found = until("message", lambda query=query: is_settled(request("$JS.API.STREAM.MSG.GET.events", query)))
        if "message" not in found:
            return
        sequence = found["message"]["seq"]
        yield json.loads(base64.b64decode(found["message"]["data"]))["path"]


def is_settled(answer):
    return answer if "message" in answer or answer.get("error", {}).get("code") == 404 else None


brokers = [broker(number) for number in range(3)]
STREAM = {"name": "events", "subjects": ["dfs.events.>"], "num_replicas": 1 if "growth" in FAULTS else 3}
until("stream", lambda: "config" in request("$JS.API.STREAM.CREATE.events", STREAM))
for feed in FEEDS:
    os.mkdir(f"{MOUNT}/{feed}")
    subprocess.run(["dfs", "feed", "add", feed, f"{MOUNT}/{feed}"], check=True)
    start("dfs", "feed", "run", feed, "--nats", ",".join(f"nats://127.0.0.1:{port}" for port in PORTS[:3]))
for number in range(EVENTS):
    for feed in FEEDS:
        os.mkdir(f"{MOUNT}/{feed}/{number}")
    time.sleep(0.01)
    if number == EVENTS // 4 and "growth" in FAULTS:
        subprocess.run(["dfs", "sync", MOUNT], check=True)
        until("delivery", is_delivered)
        until("replicas", lambda: "config" in request("$JS.API.STREAM.UPDATE.events", STREAM | {"num_replicas": 3}))
    elif number % 10 == 0 and number < EVENTS * 2 // 3:
        request("dfs.events.other", {"number": number})
    elif number == EVENTS * 2 // 3 and "leaders" in FAULTS:
        request("$JS.API.STREAM.LEADER.STEPDOWN.events")
    elif number == EVENTS * 5 // 6 and "leaders" in FAULTS:
        kill_leader()
subprocess.run(["dfs", "sync", MOUNT], check=True)
until("delivery", is_delivered)
for feed in FEEDS:
    paths = list(paths_of(feed))
    assert list(dict.fromkeys(paths)) == [f"/{feed}/{number}" for number in range(EVENTS)], paths
    print(f"feed {feed}: {EVENTS} events, {len(paths) - EVENTS} repeated")
