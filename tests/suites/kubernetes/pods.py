#!/usr/bin/env python3
"""Runs the chart's pods as local processes: the cluster forms on three nodes, and restarts at other addresses.

Needs root, PyYAML, helm and dfs on PATH, and a scratch directory in L.
"""

import argparse
import base64
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
from kubelet import Kubelet, run  # noqa: E402

HERE = Path(__file__).resolve().parent
CHART = HERE.parents[2] / "packaging/helm/dfs"
NAMESPACE = "files"
NODES = {1: "node-1", 2: "node-2", 3: "long-" * 20 + "3", 4: "node-1"}
SERVERS = [f"dfs-{role}-{number}" for role in ("meta", "keys", "storage") for number in (1, 2, 3)]
MOUNT = "/var/lib/dfs-csi/mount"
PATIENCE_S = 120


def soon(attempt):
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return attempt()
        except (AssertionError, OSError, RuntimeError, ValueError):
            if time.monotonic() > end:
                raise
            time.sleep(0.5)


def fails(text, attempt):
    try:
        attempt()
    except (OSError, RuntimeError) as error:
        assert text in str(error).rpartition(" ended with ")[2], error
    else:
        raise AssertionError(f"no failure with {text!r}")


class Scenario:
    def __init__(self, directory, skipped):
        self.directory, self.skipped = directory, skipped
        self.kubelet = Kubelet(directory, NAMESPACE)
        self.pods = self.kubelet.pods
        self.content = os.urandom(3 << 20)
        self.kubelet.apply(run("helm", "template", "dfs", CHART, "-n", NAMESPACE, "-f", HERE / "everything.yaml"))
        self.apply_secrets("keys", 3)

    def apply_secrets(self, name, storage_nodes):
        self.kubelet.apply(run(CHART / "secrets.sh", self.directory / name, "dfs", NAMESPACE, storage_nodes))

    def create_server(self, name, host_number):
        return self.kubelet.create(name, NODES[int(name[-1])], f"10.0.0.{host_number}")

    def wait_ready(self, pod):
        if not (pod.service and "probes" in self.skipped):
            for kind in ("startup", "readiness", "liveness"):
                try:
                    soon(lambda kind=kind: pod.probe(kind))
                except OSError as error:
                    raise AssertionError(f"the {kind} probe of {pod.name} fails") from error
        return pod

    def admin(self, *command, **options):
        return self.pods["dfs-admin-a"].execute("dfs", *command, **options)

    def wait_healthy(self):
        def check():
            status = json.loads(self.admin("status", "-o", "json"))
            found = {f"dfs-{node['name']}": node["address"] for node in status["storage"]}
            assert found == {name: f"{pod.ip}:7200" for name, pod in self.pods.items() if "storage" in name}, found
            self.admin("health", "detail")
            return status

        for name in SERVERS:
            self.wait_ready(self.pods[name])
        return soon(check)

    def on_node(self, number, name):
        return self.kubelet.host_path(NODES[number], "/srv/dfs-csi/mount") / name

    def check_files(self):
        """What one node writes, the other reads."""
        name = f"file-{time.monotonic_ns()}"
        with self.on_node(1, name).open("wb") as file:
            file.write(self.content)
            os.fsync(file)
        for each in (name, "first"):
            assert self.on_node(2, each).read_bytes() == self.content

    def cluster_forms(self):
        # The mounters, and the first servers, start before any name resolves.
        mounters = [self.kubelet.create(f"dfs-mounter-{number}", NODES[number]) for number in (1, 2)]
        # Both nodes have the bridge's address here, so only one can have the port.
        mounters[1].main = mounters[1].main | {"args": mounters[1].main["args"][:-1]}
        for pod in mounters:
            pod.start()
        for at, name in enumerate(SERVERS):
            self.create_server(name, 10 + at).start()
        admin = self.kubelet.create("dfs-admin-a", NODES[1], "10.0.0.100").start()
        self.kubelet.publish_names()
        for pod in [*mounters, admin]:
            self.wait_ready(pod)
        for pod in mounters:
            pod.execute("sh", "-ec", f"mkdir {MOUNT}; dfs mount -o allow_other --log-file /var/lib/dfs-csi/log {MOUNT}")
        soon(lambda: self.admin("keys", "backup", "--automatic", "/backup", input="a long passphrase\n"))
        status = self.wait_healthy()
        machines = [node["machine"] for node in status["storage"]]
        assert machines[:2] == ["node-1", "node-2"] and len(machines[2]) == 64, machines
        assert len(list((self.directory / "claims/key-backups").glob("*.backup"))) == 3
        self.on_node(1, "first").write_bytes(self.content)
        self.check_files()

    def servers_have_only_their_own_keys(self):
        keys = {name: (self.pods[name].volumes["data"] / "credentials/key.pem").read_text() for name in SERVERS}
        assert len(set(keys.values())) == len(SERVERS)
        for name in SERVERS:
            assert self.pods[name].execute("sh", "-c", "id -u; ls -A /tmp; test ! -e /seed") == "10001\n"
            assert (self.pods[name].volumes["data"] / "credentials/ca.key").exists() == ("keys" in name)
        assert self.pods["dfs-mounter-1"].execute("ls", "/etc/dfs").split() == ["cluster.toml", "credentials", "ready"]

    def gateway_serves(self):
        key, certificate = self.directory / "tls.key", self.directory / "tls.crt"
        request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=s3 -addext subjectAltName=DNS:s3.example"
        run(*request.split(), "-keyout", key, "-out", certificate)
        data = {file.name: base64.b64encode(file.read_bytes()).decode() for file in (key, certificate)}
        self.kubelet.apply(json.dumps({"kind": "Secret", "metadata": {"name": "s3-tls"}, "data": data}))
        self.pods["dfs-admin-a"].execute("mkdir", "-m", "1777", "/mnt/buckets")
        gateway = self.wait_ready(self.kubelet.create("dfs-gateway-a", NODES[2], "10.0.0.101").start())
        self.admin("user", "add", "alice")
        token = self.admin("s3", "token", "--as", "alice").strip()
        curl = ["curl", "-sS", "--fail-with-body", "--noproxy", "*", "--cacert", certificate, "-X", "PUT"]
        curl += ["--resolve", f"s3.example:9000:{gateway.ip}", "-H", f"Authorization: Bearer {token}"]
        run(*curl, "https://s3.example:9000/photos")
        run(*curl, "https://s3.example:9000/photos/cat", "--data-binary", "meow")
        assert self.on_node(1, "buckets/photos/cat").read_text() == "meow"
        assert gateway.delete() == 0

    def rolling_update_changes_every_address(self):
        for at, name in enumerate(SERVERS):
            assert self.pods[name].delete() == 0
            self.create_server(name, 30 + at).start()
            self.kubelet.publish_names()
            self.wait_healthy()
            self.check_files()

    def killed_servers_return_at_each_others_addresses(self):
        for name in SERVERS:
            self.pods[name].delete(signal.SIGKILL)
        for at, name in enumerate(SERVERS):
            self.create_server(name, 30 + (at + 1) % len(SERVERS)).start()
        self.kubelet.publish_names()
        self.wait_healthy()
        self.check_files()

    def storage_node_is_added(self):
        pod = self.create_server("dfs-storage-4", 50)
        fails("no credentials for this pod", pod.start)
        pod.delete()
        self.apply_secrets("keys", 4)
        self.wait_ready(self.create_server("dfs-storage-4", 50).start())
        self.wait_healthy()

    def lost_volumes_are_filled_again(self):
        for name in ("dfs-meta-2", "dfs-keys-2", "dfs-storage-2"):
            pod = self.pods[name]
            pod.delete(signal.SIGKILL)
            shutil.rmtree(pod.volumes["data"])
            self.kubelet.create(name, pod.node, pod.ip).start()
        self.wait_healthy()
        soon(lambda: self.admin("verify", "/mnt"))

    def only_new_credentials_replace_a_certificate(self):
        pod = self.pods["dfs-keys-1"]
        certificate = pod.volumes["data"] / "credentials/cert.pem"

        def restart():
            self.pods[pod.name].delete()
            self.kubelet.create(pod.name, pod.node, pod.ip).start()

        # It stands for a certificate that the server has renewed.
        renewed = certificate.read_text() + "\n"
        certificate.write_text(renewed)
        restart()
        assert certificate.read_text() == renewed
        self.apply_secrets("other-keys", 4)
        fails("belongs to another cluster", restart)
        assert certificate.read_text() == renewed
        run("dfs", "credentials", "renew", self.directory / "keys", "keys-1")
        self.apply_secrets("keys", 4)
        restart()
        assert certificate.read_text() == (self.directory / "keys/nodes/keys-1/credentials/cert.pem").read_text()
        self.wait_healthy()

    def driver_starts(self):
        pods = [
            self.kubelet.create("dfs-node-1", NODES[1], "10.0.0.102"),
            self.kubelet.create("dfs-controller-a", NODES[1], "10.0.0.103"),
        ]
        for pod in pods:
            pod.initialize()
            if "driver" not in self.skipped:
                pod.start_main()
                soon((pod.volumes["socket"] / "csi.sock").stat)
            assert not pod.delete()
        self.check_files()

    def removed_storage_node_is_added_again(self):
        self.admin("node", "drain", "storage-4", "--wait")
        pod = self.pods["dfs-storage-4"]
        pod.delete()
        soon(lambda: self.admin("node", "remove", "storage-4"))
        shutil.rmtree(pod.volumes["data"])
        self.wait_healthy()
        self.create_server("dfs-storage-4", 51).start()
        self.wait_healthy()
        self.check_files()

    def admin_needs_no_privileges(self):
        assert self.pods["dfs-admin-a"].delete() == 0
        self.kubelet.apply(run("helm", "template", "dfs", CHART, "-n", NAMESPACE, "--set", "image.repository=dfs"))
        admin = self.kubelet.create("dfs-admin-a", NODES[1], "10.0.0.100").start()
        assert "alice" in soon(lambda: self.admin("user", "list"))
        assert admin.execute("id", "-u") == "10001\n"
        admin.delete()


STEPS = [
    Scenario.cluster_forms,
    Scenario.servers_have_only_their_own_keys,
    Scenario.gateway_serves,
    Scenario.rolling_update_changes_every_address,
    Scenario.killed_servers_return_at_each_others_addresses,
    Scenario.storage_node_is_added,
    Scenario.lost_volumes_are_filled_again,
    Scenario.only_new_credentials_replace_a_certificate,
    Scenario.driver_starts,
    Scenario.removed_storage_node_is_added_again,
    Scenario.admin_needs_no_privileges,
]


def play(directory, skipped):
    # This namespace's copies of other tests' mounts would keep those alive.
    for line in reversed(Path("/proc/mounts").read_text().splitlines()):
        if line.split()[2] == "fuse.dfs":
            run("umount", "-lci", line.split()[1])
    os.environ["HOME"] = str(directory)
    scenario = Scenario(directory, skipped)
    for step in STEPS:
        start = time.monotonic()
        try:
            step(scenario)
        except Exception:
            for log in sorted(directory.glob("*.log")):
                for line in log.read_text().splitlines()[-4:]:
                    print(f"{log.stem}: {line[:250]}", file=sys.stderr)
            raise
        print(f"{step.__name__.replace('_', ' ')}: {time.monotonic() - start:.0f} s", flush=True)
    print(f"passed, without: {', '.join(skipped)}" if skipped else "passed")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--skip", nargs="+", default=[], choices=["probes", "driver"], help="of servers; `dfs csi`")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        play(arguments.inside, arguments.skip)
        return 0
    # All processes and mounts end with these namespaces.
    with tempfile.TemporaryDirectory(dir=os.environ["L"]) as directory:
        inside = [sys.executable, __file__, *sys.argv[1:], "--inside", os.path.abspath(directory)]
        return os.spawnvp(os.P_WAIT, "unshare", ["unshare", "-mnpf", "--kill-child", "--mount-proc", *inside])


if __name__ == "__main__":
    sys.exit(main())
