"""Records an SLA while servers fail, and has the report recomputed. Further arguments: the number
of faults, and the seconds between them."""
import itertools
from cluster import *

faults, gap = map(int, sys.argv[4:])
recorder = start(DFS, "sla", "record", MOUNT, "--file", "recording")
LOAD = f"""import os, time
while True: os.mkdir('{MOUNT}/d'); os.rename('{MOUNT}/d', '{MOUNT}/e'); os.rmdir('{MOUNT}/e'); time.sleep(.02)"""
load = start(sys.executable, "-c", LOAD)
leader = lambda: ask("status")["meta"]["leader"]


def kill(name):
    dev(f"kill {name}")
    time.sleep(3)
    dev(f"start {name}")


def pause(*names):
    with Paused(*map(pid, names)):
        time.sleep(4)


KINDS = [
    lambda: pause("meta-1", "meta-2", "meta-3"),
    lambda: kill(leader()),
    lambda: kill("storage-1"),
    lambda: pause(leader()),
    lambda: pause("storage-2"),
]
began = time.monotonic()
for number, fault in zip(range(faults), itertools.cycle(KINDS)):
    time.sleep(max(0, began + (number + 0.5) * gap - time.monotonic()))
    fault()
    heal()
time.sleep(max(3, began + faults * gap - time.monotonic()))
assert load.poll() is None, "a program has got an error"
recorder.terminate()
assert recorder.wait() == 0
print(dfs("sla report --file recording", codes=(3,)), flush=True)
report = ask("sla report --file recording")
assert report["outages"]["count"] >= 1 and report["by_probes"]["bad"] >= 2
assert report["operations"]["rename"]["requests"] > 0 and report["head"][0]["status"] == "missed"
again = [sys.executable, os.path.dirname(__file__) + "/recompute.py"]
subprocess.run(again, input=json.dumps(report), text=True, check=True)
