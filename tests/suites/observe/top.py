"""Five users work on three mounts, and `dfs top` has to tell who does what. With "tmux", it is also
used by keyboard. Then the logs of all that are checked against docs/reference/logs.md."""
import threading
from cluster import *

os.chmod(os.path.dirname(DATA), 0o755)
os.chmod(LOCAL, 0o755)
for name in ("in", "out", "names"):
    os.mkdir(f"{MOUNT}/{name}")
    os.chmod(f"{MOUNT}/{name}", 0o777)
write(f"{MOUNT}/in/file", 1 << 20)
alice, bob = mount("alice", user("alice")), mount("bob", user("bob"))
READS = "os.pread(os.open('{}/in/file', os.O_DIRECT), 65536, 0)"
WRITES = "f = os.open('{}/out/{}', os.O_CREAT | os.O_WRONLY); os.write(f, bytes(8192)); os.fsync(f)"
work = [
    (0, READS.format(alice)),
    (0, WRITES.format(bob, "b")),
    (1001, READS.format(MOUNT)),
    (1002, WRITES.format(MOUNT, "h")),
    (1003, f"os.mkdir('{MOUNT}/names/d'); os.rmdir('{MOUNT}/names/d')"),
]
for uid, line in work:
    loop = f"import os, time\nos.setuid({uid})\nwhile True: {line}; os.closerange(3, 9); time.sleep(.05)"
    start(sys.executable, "-c", loop)
time.sleep(5)


def top(arguments):
    return {row["name"]: row for row in ask(f"top {arguments}")["rows"]}


def all_at_work():
    rows = {name.split("/")[-1]: row for name, row in top("--by user").items()}
    signs = {"alice": "read_bytes", "bob": "written_bytes", "1001": "read_bytes", "1002": "written_bytes"}
    return "1003" in rows and all(name in rows and rows[name][sign] > 0 for name, sign in signs.items()) and rows


users = until("the work of all five", all_at_work)
print(dfs("top --once"))
for name, reads, writes in [("alice", 1, 0), ("bob", 0, 1), ("1001", 1, 0), ("1002", 0, 1), ("1003", 0, 0)]:
    row = users[name]
    assert (row["read_bytes"] > 0, row["written_bytes"] > 0) == (reads, writes), (name, row)
    assert row["count"] > 0 and row["waited_ns"] > 0 and row["errors"] == 0, (name, row)
assert len(top("--by mount")) == 3
assert top("--by directory --filter user=bob")["/out"]["written_bytes"] > 0
assert next(iter(top("--by directory --sort read"))) == "/in"
assert {"mkdir", "rmdir"} <= top("--by operation --filter directory=/names").keys()
assert top("--by node") and top("--by chain")

if "tmux" in sys.argv:
    tmux = lambda *words: subprocess.check_output(["tmux", "-S", "socket", *words], text=True)
    shows = lambda text: until(text, lambda: text in (it := tmux("capture-pane", "-p")) and it)
    tmux("new-session", "-d", "-x100", "-y12", f"{DFS} top --sort written --filter user=bob")
    atexit.register(subprocess.run, ["tmux", "-S", "socket", "kill-server"], capture_output=True)
    for key, text in [("", "bob"), ("Enter", "/out"), ("Enter", "fsync"), ("BSpace BSpace BSpace", "alice")]:
        tmux("send-keys", *key.split())
        print(shows(text))
    tmux("send-keys", "q")

with open(os.path.dirname(__file__) + "/../../../docs/reference/logs.md") as file:
    rows = [[cell.strip() for cell in line.split("|")] for line in file if line.startswith("| ")]
schema = {name: (kind, always == "yes") for _, name, kind, always, *_ in rows[1:]}
CHECK = """(to_entries | all($schema[.key][0] == (.value | type)))
  and ([$schema | to_entries[] | select(.value[1]).key] - keys == [])"""
lines = dfs("logs -o json")
jq = ["jq", "-c", "--argjson", "schema", json.dumps(schema), f"select(({CHECK}) | not)"]
assert not (wrong := subprocess.check_output(jq, input=lines, text=True)), wrong
assert {json.loads(line)["role"] for line in lines.splitlines()} == {"meta", "storage", "keys", "mount"}

follower = start(DFS, "logs", "--follow", "--level", "warn", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
threading.Timer(1, dev, ["kill storage-3"]).start()
signal.alarm(30)
print(next(line for line in follower.stdout if "is away node=3" in line))
