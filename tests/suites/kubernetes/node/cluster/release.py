"""Installs the chart as the guide does, with small requests and the node's local disks."""

import json
import os
from typing import Any

from cluster import images, kube, node
from cluster.shell import run, until

NAME = NAMESPACE = "dfs"
KEYS, DISKS, DISK_CLASS = "/root/dfs-keys", "/var/lib/disks", "local"
# Enough for the nine servers, and for added storage nodes and replaced disks.
DISK_COUNT = 20
SMALL = {"resources": {"requests": {"cpu": "1m", "memory": "16Mi"}}}
SERVER = {**SMALL, "antiAffinity": "preferred", "persistence": {"storageClass": DISK_CLASS, "size": "1Gi"}}
VALUES = {
    "image": {"repository": images.DFS_REPOSITORY, "tag": "test"},
    "cluster": {"meta": SERVER, "keys": SERVER, "storage": SERVER},
    "csi": {"controller": SMALL, "node": SMALL, "mounter": SMALL, "sidecars": SMALL, "snapshots": {"enabled": True}},
    "gateway": SMALL,
}


def helm(*arguments: object, stdin: str = "") -> str:
    return run("helm", f"--namespace={NAMESPACE}", *arguments, stdin=stdin)


def kubectl(*arguments: object) -> str:
    return kube.kubectl(*arguments, namespace=NAMESPACE)


def admin(script: str, timeout: float = 120) -> str:
    return kube.sh(f"deploy/{NAME}-admin", script, NAMESPACE, timeout=timeout)


def ask(command: str) -> Any:
    """The answer of a dfs command, such as "volume list"."""
    return json.loads(admin(f"dfs {command} -o json"))


def pods(component: str) -> list[str]:
    found = kube.items("pods", f"--selector=app.kubernetes.io/component={component}", namespace=NAMESPACE)
    return [pod["metadata"]["name"] for pod in found]


def is_installed() -> bool:
    return NAME in helm("list", "--short", "--deployed").split()


def install(*settings: str) -> None:
    """Each setting is what `helm --set` takes."""
    create_disks()
    labels = {"pod-security.kubernetes.io/enforce": "privileged"}
    kube.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}})
    apply_secrets(3)
    options = [f"--set={setting}" for setting in settings]
    helm("install", NAME, "/chart", "--values=-", "--wait", "--timeout=4m", *options, stdin=json.dumps(VALUES))


def upgrade(*settings: str) -> None:
    """Keeps earlier settings, and waits for every pod that Helm replaces."""
    helm("upgrade", NAME, "/chart", "--reset-then-reuse-values", *(f"--set={setting}" for setting in settings))
    wait_for_pods()


def wait_for_pods() -> None:
    kubectl("rollout", "status", "statefulsets,deployments,daemonsets", "--timeout=8m")
    until("old pods to end", lambda: "Terminating" not in kubectl("get", "pods"))


def apply_secrets(storage_nodes: int) -> None:
    path = f"PATH={images.PROGRAMS}/test:{os.environ['PATH']}"
    secrets = run("env", path, "/chart/secrets.sh", KEYS, NAME, NAMESPACE, storage_nodes)
    kube.kubectl("apply", "--server-side", "--filename=-", namespace=NAMESPACE, stdin=secrets)


def create_disks() -> None:
    on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node.NAME]}
    objects = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": DISK_CLASS},
            "provisioner": "kubernetes.io/no-provisioner",
        }
    ]
    for number in range(DISK_COUNT):
        os.makedirs(f"{DISKS}/{number}", exist_ok=True)
        spec = {
            "storageClassName": DISK_CLASS,
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": f"{DISKS}/{number}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        }
        metadata = {"name": f"disk-{number}"}
        objects.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
    kube.apply(*objects)
