"""Runs the pods of rendered manifests as local processes, in the place of Kubernetes.

A pod gets a network namespace on a bridge. A container gets its own mounts, processes and host name,
its user, and this machine's /usr as its image. A hosts file stands for the name service. Containers
of other images than that of dfs are left out. The caller must be root in namespaces of its own.
"""

import base64
import os
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import urllib.request
from pathlib import Path

import yaml

BRIDGE = "10.0.0.1"
PROPAGATION = {"Bidirectional": None, "HostToContainer": "rslave", "None": "rprivate"}


def run(*command, **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise RuntimeError(f"{command[-8:]} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


class Kubelet:
    def __init__(self, directory, namespace):
        self.directory, self.namespace = directory, namespace
        self.objects, self.pods = {}, {}
        self.hosts = directory / "hosts"
        self.hosts.touch()
        (directory / "image/bin").mkdir(parents=True)
        shutil.copy(shutil.which("dfs"), directory / "image/bin/dfs")
        run("mount", "-t", "tmpfs", "none", "/run")
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "br0", "up", "type", "bridge")
        run("ip", "addr", "add", f"{BRIDGE}/24", "dev", "br0")

    def apply(self, manifests):
        for found in filter(None, yaml.safe_load_all(manifests)):
            self.objects[found["kind"], found["metadata"]["name"]] = found

    def create(self, name, node, ip=BRIDGE):
        """A pod is named after its workload, with a suffix."""
        owner = name.rsplit("-", 1)[0]
        kinds = ("StatefulSet", "DaemonSet", "Deployment")
        workload = next(self.objects[kind, owner] for kind in kinds if (kind, owner) in self.objects)
        self.pods[name] = Pod(self, name, workload["spec"], node, ip)
        return self.pods[name]

    def publish_names(self):
        lines = ["127.0.0.1 localhost"]
        for pod in self.pods.values():
            service = self.objects.get(("Service", pod.service), {}).get("spec", {})
            is_selected = service.get("selector", {}).items() <= pod.labels.items()
            if service.get("clusterIP") == "None" and service.get("publishNotReadyAddresses") and is_selected:
                lines.append(f"{pod.ip} {pod.name}.{pod.service}.{self.namespace}.svc")
        self.hosts.write_text("\n".join(lines) + "\n")

    def host_path(self, node, path):
        root = self.directory / "nodes" / node[:20]
        if not root.exists():
            root.mkdir(parents=True)
            run("mount", "--bind", "--make-shared", root, root)
        return root / path.lstrip("/")


class Pod:
    def __init__(self, kubelet, name, workload, node, ip):
        self.kubelet, self.name, self.node, self.ip = kubelet, name, node, ip
        self.spec, self.labels = workload["template"]["spec"], workload["template"]["metadata"]["labels"]
        self.service, self.security = workload.get("serviceName"), self.spec.get("securityContext", {})
        self.main = self.spec["containers"][0]
        self.directory, self.log = kubelet.directory / "pods" / name, kubelet.directory / f"{name}.log"
        self.directory.mkdir(parents=True)
        self.process = None
        self.volumes = {volume["name"]: self.make_volume(volume) for volume in self.spec["volumes"]}
        for claim in workload.get("volumeClaimTemplates", []):
            self.volumes[claim["metadata"]["name"]] = self.make_directory(kubelet.directory / "claims" / name)
        if not self.spec.get("hostNetwork"):
            self.link = f"v{ip.rsplit('.', 1)[1]}"
            run("ip", "netns", "add", name)
            peer = ["peer", "name", "eth0", "netns", name]
            run("ip", "link", "add", self.link, "up", "master", "br0", "type", "veth", *peer)
            # Announces the new hardware address, as a network plugin does.
            run("ip", "netns", "exec", name, "sysctl", "net.ipv4.conf.eth0.arp_notify=1")
            run("ip", "-n", name, "-b", "-", input=f"addr add {ip}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")

    def make_directory(self, path):
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, self.security.get("fsGroup", 0))
        path.chmod(0o2775)
        return path

    def make_volume(self, volume):
        if "hostPath" in volume:
            path = self.kubelet.host_path(self.node, volume["hostPath"]["path"])
            path.mkdir(parents=True, exist_ok=True)
            return path
        if "persistentVolumeClaim" in volume:
            return self.make_directory(self.kubelet.directory / "claims" / volume["persistentVolumeClaim"]["claimName"])
        path = self.make_directory(self.directory / volume["name"])
        if "secret" in volume:
            for key, value in self.kubelet.objects["Secret", volume["secret"]["secretName"]]["data"].items():
                (path / key).write_bytes(base64.b64decode(value))
                (path / key).chmod(volume["secret"]["defaultMode"])
        return path

    def environment(self, container):
        fields = {
            "metadata.name": self.name,
            "metadata.namespace": self.kubelet.namespace,
            "status.podIP": self.ip,
            "spec.nodeName": self.node,
            "metadata.labels['topology.kubernetes.io/zone']": f"zone-{self.node[-1]}",
        }
        return {"PATH": "/usr/sbin:/usr/bin", "HOME": "/"} | {
            entry["name"]: fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            if "valueFrom" in entry
            else entry["value"]
            for entry in container.get("env", [])
        }

    def expand(self, container, text):
        known = self.environment(container)
        return re.sub(r"\$\$|\$\((\w+)\)", lambda it: known.get(it[1], it[0]) if it[1] else "$", text)

    def as_its_user(self, container, command):
        user, group = self.security.get("runAsUser", 0), self.security.get("runAsGroup", 0)
        limits = [] if container["securityContext"].get("privileged") else ["--bounding-set=-all", "--no-new-privs"]
        variables = [f"{name}={value}" for name, value in self.environment(container).items()]
        setpriv = ["setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", *limits]
        return [*setpriv, "env", "-i", "-C", container.get("workingDir", "/"), *variables, *command]

    def launcher(self, container):
        root = self.directory / "root"
        root.mkdir(exist_ok=True)
        lines = [
            f"hostname {self.node[:63] if self.spec.get('hostNetwork') else self.name}",
            f"mount -t tmpfs -o mode=755 none {root}; cd {root}",
            "mkdir usr etc proc sys dev mnt; mkdir -m 1777 tmp; ln -s usr/bin usr/sbin usr/lib usr/lib64 .",
            f"mount -t overlay none -o lowerdir={self.kubelet.directory}/image:/usr usr",
            "mount -t proc none proc; mount -t sysfs none sys; mount --rbind /dev dev",
            f"echo 'hosts: files' > etc/nsswitch.conf; touch etc/hosts; mount --bind {self.kubelet.hosts} etc/hosts",
        ]
        for mount in container["volumeMounts"]:
            source = self.volumes[mount["name"]] / self.expand(container, mount.get("subPathExpr", ""))
            if not source.exists():
                source.mkdir()
            target = f".{mount['mountPath']}"
            lines.append(f"mkdir -p {target}" if source.is_dir() else f"touch {target}")
            lines.append(f"mount --rbind {source} {target}")
            if propagation := PROPAGATION[mount.get("mountPropagation", "None")]:
                lines.append(f"mount --make-{propagation} {target}")
            if mount.get("readOnly"):
                lines.append(f"mount -o remount,bind,ro {target}")
        if container["securityContext"].get("readOnlyRootFilesystem"):
            lines.append(f"mount -o remount,bind,ro {root}")
        lines.append("pivot_root . mnt; cd /")
        lines.append("mount --make-rprivate /mnt; umount -l /mnt")
        command = [self.expand(container, word) for word in container["command"] + container.get("args", [])]
        lines.append(f"exec {shlex.join(self.as_its_user(container, command))}")
        network = [] if self.spec.get("hostNetwork") else ["nsenter", f"--net=/run/netns/{self.name}"]
        return [*network, "unshare", "-mupf", "--propagation=unchanged", "bash", "-ec", "\n".join(lines)]

    def initialize(self):
        for container in self.spec.get("initContainers", []):
            run(*self.launcher(container))

    def start(self):
        self.initialize()
        self.start_main()
        return self

    def start_main(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.launcher(self.main), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def pid(self):
        return int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())

    def execute(self, *command, **options):
        enter = ["nsenter", "-t", self.pid(), "-m", "-u", "-p", "-n", "--root", "--wd"]
        return run(*enter, *self.as_its_user(self.main, command), **options)

    def probe(self, kind):
        """Raises an error unless the probe passes."""
        probe = self.main.get(f"{kind}Probe", {})
        if "exec" in probe:
            self.execute(*probe["exec"]["command"])
        elif request := probe.get("httpGet"):
            port = next(port["containerPort"] for port in self.main["ports"] if port["name"] == request["port"])
            url = f"{request.get('scheme', 'HTTP').lower()}://{self.ip}:{port}{request['path']}"
            # A kubelet checks no certificate, and uses no proxy.
            tls = urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
            opener.open(url, timeout=probe["timeoutSeconds"]).close()

    def stop(self, number=signal.SIGTERM):
        """Returns the exit code."""
        if self.process.poll() is None:
            os.kill(self.pid(), number)
        return self.process.wait(self.spec.get("terminationGracePeriodSeconds", 30))

    def delete(self, number=signal.SIGTERM):
        code = self.stop(number) if self.process else None
        if not self.spec.get("hostNetwork"):
            run("ip", "link", "delete", self.link)
            run("ip", "netns", "delete", self.name)
        shutil.rmtree(self.directory)
        del self.kubelet.pods[self.name]
        return code
