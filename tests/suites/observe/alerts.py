"""Prometheus and Alertmanager, with the files of monitoring/, watch a cluster that fails."""
import http.server, shutil, threading, urllib.request
from cluster import *

firing = set()


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]:
            name = alert["labels"]["alertname"], alert["labels"].get("node")
            (firing.add if alert["status"] == "firing" else firing.discard)(name)
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


hook, manager = http.server.HTTPServer(("127.0.0.1", 0), Webhook), free_port()
threading.Thread(target=hook.serve_forever, daemon=True).start()
shutil.copytree(os.path.dirname(__file__) + "/../../../monitoring", ".", dirs_exist_ok=True)
EDITS = f"s/:9093/:{manager}/; s/:9095/:{hook.server_port}/; s/receiver: pagerduty/receiver: webhook/"
subprocess.run(["sed", "-i", EDITS, "prometheus.yml", "alertmanager.yml"], check=True)
os.mkdir("targets")
os.symlink(f"{DATA}/metrics.json", "targets/dfs.json")
quiet = {"stderr": subprocess.DEVNULL}
start("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{free_port()}", **quiet)
start("prometheus-alertmanager", "--config.file=alertmanager.yml", "--storage.path=alerts", "--cluster.listen-address=", f"--web.listen-address=127.0.0.1:{manager}", **quiet)

subprocess.run("pip install -q --target py prometheus-client", shell=True, check=True)
sys.path.append("py")
from prometheus_client.openmetrics.parser import text_string_to_metric_families

writer = start(sys.executable, "-c", f"import os, time\nf = os.open('{MOUNT}/f', os.O_CREAT | os.O_WRONLY)\nwhile True: os.write(f, b'x'); os.fsync(f); time.sleep(.05)")
time.sleep(25)
with open("targets/dfs.json") as file:
    for target in json.load(file):
        address = f"http://{target['targets'][0]}/metrics"
        request = urllib.request.Request(address, headers={"Accept": "application/openmetrics-text"})
        families = list(text_string_to_metric_families(urllib.request.urlopen(request).read().decode()))
        subprocess.run(["promtool", "check", "metrics"], input=urllib.request.urlopen(address).read(), check=True)
        samples = [sample for family in families for sample in family.samples]
        print(target["labels"]["node"], len(samples), "samples,", sum(bool(it.exemplar) for it in samples), "exemplars")
assert not firing, firing


def expect(what, test, seconds):
    began = time.monotonic()
    until(what, test, seconds)
    print(f"{what} after {time.monotonic() - began:.0f} s", flush=True)


victims = [ask("status")["meta"]["leader"], "storage-1"]
for name in victims:
    dev(f"kill {name}")
expect(f"DfsNodeDown for {victims}", lambda: all(("DfsNodeDown", name) in firing for name in victims), 45)
for name in victims:
    dev(f"start {name}")
expect("cleared", lambda: all(name != "DfsNodeDown" for name, _ in firing), 120)

SLOW = "strace -f -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=230ms"
tracer = start(*SLOW.split(), "-p", str(pid("storage-2")), **quiet)
expect("DfsDiskSlow", lambda: ("DfsDiskSlow", "storage-2") in firing, 180)
tracer.terminate()
expect("cleared", lambda: ("DfsDiskSlow", "storage-2") not in firing, 300)

writer.kill()
writer.wait()
dev("down")
dfs(f"credentials renew {DATA} --for 6m")
dev(f"up {MOUNT}")
for number in (1, 2, 3):
    dev(f"kill keys-{number}")
expires = lambda: any(name == "DfsCertificateExpires" for name, _ in firing)
expect("DfsCertificateExpires, due after 240 s,", expires, 350)
for number in (1, 2, 3):
    dev(f"start keys-{number}")
expect("cleared", lambda: not expires(), 180)
