"""Configures and starts the programs of Kubernetes. Each logs to /var/log/NAME.log, and ends with the node."""

import json
import os
import subprocess
from pathlib import Path

from cluster import credentials, images, node
from cluster.credentials import ACCOUNT_KEY, AUTHORITY, certificate, key, kubeconfig
from cluster.shell import run, until

# High enough that the driver is what limits a scenario with thousands of claims.
QPS = 1000
MAX_PODS = 500
CLIENT = [f"--kube-api-qps={QPS}", f"--kube-api-burst={QPS}", "--leader-elect=false", "--secure-port=0"]

CONTAINERD = f"""
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs",
    "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{images.PAUSE}"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni.bin_dir = "/opt/programs/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
# The kernel gives an ordinary user only 200 keys.
options.NoNewKeyring = true
"""
NETWORK = {
    "cniVersion": "1.0.0",
    "name": "pods",
    "plugins": [
        {
            "type": "bridge",
            "bridge": node.BRIDGE,
            "ipam": {
                "type": "host-local",
                "ranges": [[{"subnet": node.POD_NETWORK, "gateway": node.ADDRESS}]],
                "routes": [{"dst": "0.0.0.0/0", "gw": node.ADDRESS}],
            },
        }
    ],
}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "featureGates": {"KubeletInUserNamespace": True},
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "failCgroupV1": False,
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    # Statistics are those of the whole machine, so they must evict nothing. A collected image could not be pulled.
    "localStorageCapacityIsolation": False,
    "evictionHard": {"memory.available": "0%"},
    "imageGCHighThresholdPercent": 100,
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "authentication": {"x509": {"clientCAFile": str(AUTHORITY)}},
    "tlsCertFile": str(certificate("server")),
    "tlsPrivateKeyFile": str(key("server")),
    "clusterDNS": [node.DNS_ADDRESS],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    "maxPods": MAX_PODS,
    "kubeAPIQPS": QPS,
    "kubeAPIBurst": QPS,
}
# As with kubeadm, the cluster's names are not cached here, and live for 30 s.
COREDNS = f"""
cluster.local in-addr.arpa {{
    bind {node.DNS_ADDRESS}
    errors
    kubernetes {{
        kubeconfig {kubeconfig("admin")}
        ttl 30
    }}
}}
. {{
    bind {node.DNS_ADDRESS}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
"""


def start(program: str, *arguments: object, name: str = "") -> None:
    with open(f"/var/log/{name or program}.log", "a") as log:
        command = [program, *map(str, arguments)]
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)


def write(path: str, text: str) -> str:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    Path(path).write_text(text)
    return path


def start_api_server() -> None:
    credentials.create()
    start("etcd", "--data-dir=/var/lib/etcd", "--unsafe-no-fsync", "--log-level=warn")
    start(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={node.ADDRESS}",
        "--secure-port=443",
        f"--service-cluster-ip-range={node.SERVICE_NETWORK}",
        f"--tls-cert-file={certificate('server')}",
        f"--tls-private-key-file={key('server')}",
        f"--client-ca-file={AUTHORITY}",
        f"--kubelet-certificate-authority={AUTHORITY}",
        f"--kubelet-client-certificate={certificate('admin')}",
        f"--kubelet-client-key={key('admin')}",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={ACCOUNT_KEY}",
        f"--service-account-signing-key-file={ACCOUNT_KEY}",
        "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        "--allow-privileged",
        "--enable-priority-and-fairness=false",
    )


def start_control_plane() -> None:
    until("the API server", lambda: run("kubectl", "get", "--raw=/readyz"))
    start(
        "kube-controller-manager",
        f"--kubeconfig={kubeconfig('controller-manager')}",
        "--use-service-account-credentials",
        f"--service-account-private-key-file={ACCOUNT_KEY}",
        f"--root-ca-file={AUTHORITY}",
        *CLIENT,
    )
    start("kube-scheduler", f"--kubeconfig={kubeconfig('scheduler')}", *CLIENT)
    start("coredns", "-conf", write("/etc/coredns/Corefile", COREDNS))


def start_containerd() -> None:
    node.require_confinement()
    write("/etc/cni/net.d/pods.conflist", json.dumps(NETWORK))
    start("containerd", "--log-level=warn", "--config", write("/etc/containerd/config.toml", CONTAINERD))
    until("containerd", lambda: os.path.exists("/run/containerd/containerd.sock") and run("ctr", "version"))


def start_kubelet() -> None:
    node.require_confinement()
    config = write("/etc/kubernetes/kubelet.json", json.dumps(KUBELET))
    start("kubelet", f"--config={config}", f"--kubeconfig={kubeconfig('kubelet')}", f"--node-ip={node.ADDRESS}")
