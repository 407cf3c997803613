"""What the SLA report and the planner say about a cluster under load."""
from cluster import *

recorder = start(DFS, "sla", "record", MOUNT, "--file", "recording")
WORK = """import os, sys, time
os.mkdir(sys.argv[1]); os.chdir(sys.argv[1]); end = time.monotonic() + 20
while time.monotonic() < end:
    for n in range(200): os.mknod(f'a{n}')
    for n in range(200): os.rename(f'a{n}', f'b{n}')
    for n in range(200): os.unlink(f'b{n}')"""
workers = [start(sys.executable, "-c", WORK, f"{MOUNT}/{number}") for number in range(4)]
assert all(worker.wait() == 0 for worker in workers)
time.sleep(2)
recorder.terminate()
assert recorder.wait() == 0
print(dfs("sla report --file recording", codes=(0, 3)), flush=True)
assert ask("sla report --file recording")["all"]["failed"] == 0

# Scrapes without a pause keep one node busy, and nothing else may suffer.
SCRAPE = """import sys, urllib.request
while True: urllib.request.urlopen(f'http://{sys.argv[1]}/metrics').read()"""
with open(f"{DATA}/metrics.json") as file:
    addresses = {target["labels"]["node"]: target["targets"][0] for target in json.load(file)}
time.sleep(5)
for name in "storage-2", "storage-3":
    scraper = start(sys.executable, "-c", SCRAPE, addresses[name])
    time.sleep(1)
    nodes = ask("risk --live")["nodes"]
    write(f"{MOUNT}/meanwhile")
    assert scraper.poll() is None
    scraper.kill()
    print(f"{name} is loaded:", ", ".join(f"{node['name']} {node['risk']:.3f}" for node in nodes))
    assert nodes[0]["name"] == name
