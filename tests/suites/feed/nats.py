"""Sends events through a real NATS server while the leader, the exporter and the broker are killed.

Usage: nats.py EVENTS, with a cluster's mount in $M and its data in $D. Prints the delay in peace.
"""

import itertools
import json
import os
import socket
import subprocess
import sys
import threading
import time

MOUNT, DATA, EVENTS = os.environ["M"], os.environ["D"], int(sys.argv[1])
EVENTS_PER_FILE = 4
KILLS = 3 if EVENTS < 50_000 else 12
PINGS = 20 if EVENTS < 50_000 else 500

with socket.socket() as probe:
    probe.bind(("127.0.0.1", 0))
    PORT = probe.getsockname()[1]

COMMANDS = {
    "broker": f"nats-server -js -sd nats -a 127.0.0.1 -p {PORT} -l nats.log --auth secret",
    "exporter": f"dfs feed run all --nats nats://127.0.0.1:{PORT} --nats-auth-file auth",
}
running = {}


def dfs(*words):
    return subprocess.run(["dfs", *words], check=True, stdout=subprocess.PIPE).stdout


def restart(name):
    if name in running:
        running[name].kill()
        running[name].wait()
    running[name] = subprocess.Popen(COMMANDS[name].split())


def kill_leader():
    leader = json.loads(dfs("status", "-o", "json"))["meta"]["leader"]
    dfs("dev", "kill", leader, "--data", DATA)
    time.sleep(1)
    dfs("dev", "start", leader, "--data", DATA)


class Reader:
    """Receives the stream from its beginning."""

    def __init__(self):
        self.socket = socket.create_connection(("127.0.0.1", PORT), timeout=60)
        self.lines = self.socket.makefile("rb")
        config = {"deliver_subject": "events", "ack_policy": "none", "flow_control": True, "idle_heartbeat": 10**11}
        request = json.dumps({"stream_name": "dfs_all", "config": config})
        self.send('CONNECT {"verbose":false,"headers":true,"auth_token":"secret"}', "SUB events 1")
        self.send(f"PUB $JS.API.CONSUMER.CREATE.dfs_all unread {len(request)}", request)

    def send(self, *lines):
        self.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def event(self):
        while True:
            words = self.lines.readline().decode().split()
            if words == ["PING"]:
                self.send("PONG")
            elif words[0] == "HMSG":
                body = self.lines.read(int(words[-1]) + 2)[int(words[-2]) : -2]
                if body:
                    event = json.loads(body)
                    return event["id"], (event["event"], event["path"])
                if len(words) == 6:
                    self.send(f"PUB {words[3]} 0", "")


def kill_in_turn(made):
    faults = itertools.cycle([kill_leader, lambda: restart("exporter"), lambda: restart("broker")])
    for number in range(1, KILLS + 1):
        while len(made) < EVENTS * number // (KILLS + 1):
            time.sleep(0.005)
        next(faults)()
        killed.append(number)


def make_events(made):
    for number in range(EVENTS // EVENTS_PER_FILE):
        # Each kill meets events in flight, however long the one before it took.
        while len(killed) < KILLS and len(made) > EVENTS * (len(killed) + 1.9) // (KILLS + 1):
            time.sleep(0.005)
        new, final = f"/files/{number}.new", f"/files/{number}"
        with open(MOUNT + new, "w") as file:
            file.write("x")
        os.rename(MOUNT + new, MOUNT + final)
        os.unlink(MOUNT + final)
        made += [("create", new), ("write", new), ("rename", final), ("remove", final)]


def delays_in_peace(reader):
    delays = []
    for number in range(PINGS):
        time.sleep(0.013)
        began = time.monotonic()
        os.mkdir(f"{MOUNT}/files/ping{number}")
        assert reader.event()[1] == ("create", f"/files/ping{number}")
        delays.append(round(1000 * (time.monotonic() - began)))
    return sorted(delays)


def check():
    os.mkdir(f"{MOUNT}/files")
    dfs("feed", "add", "all", f"{MOUNT}/files")
    with open("auth", "w") as file:
        file.write("secret\n")
    restart("broker")
    restart("exporter")
    made = []
    killer = threading.Thread(target=kill_in_turn, args=(made,), daemon=True)
    killer.start()
    make_events(made)
    killer.join()
    end = time.monotonic() + 120
    while json.loads(dfs("feed", "list", "-o", "json"))[0]["unread_records"] > 0:
        assert time.monotonic() < end, "the feed stays behind"
        time.sleep(0.2)
    reader = Reader()
    ids, events = zip(*(reader.event() for _ in made), strict=True)
    assert list(ids) == sorted(set(ids)), "events are repeated or out of order"
    assert list(events) == made, next(pair for pair in zip(events, made, strict=True) if pair[0] != pair[1])
    delays = delays_in_peace(reader)
    middle, p99 = delays[len(delays) // 2], delays[len(delays) * 99 // 100]
    print(f"{len(made)} events, {len(killed)} kills; delay {middle} ms, p99 {p99} ms, most {delays[-1]} ms")


killed = []
try:
    check()
finally:
    for process in running.values():
        process.kill()
