"""What scenarios do with Kubernetes. Objects are dictionaries, and the namespace is that of the tenants by default."""

import json
from typing import Any, Optional

from cluster import images
from cluster.shell import run, until

Object = dict[str, Any]
TENANTS = "default"


def kubectl(*arguments: object, namespace: str = TENANTS, stdin: Optional[str] = None, timeout: float = 600) -> str:
    return run("kubectl", f"--namespace={namespace}", *arguments, stdin=stdin, timeout=timeout)


def apply(*objects: Object, namespace: str = TENANTS) -> None:
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    kubectl("apply", "--server-side", "--force-conflicts", "--filename=-", namespace=namespace, stdin=manifest)


def get(name: str, namespace: str = TENANTS) -> Optional[Object]:
    """`name` is like pod/one."""
    return json.loads(kubectl("get", name, "--ignore-not-found", "--output=json", namespace=namespace) or "null")


def items(kind: str, *options: str, namespace: str = TENANTS) -> list[Object]:
    return json.loads(kubectl("get", kind, *options, "--output=json", namespace=namespace))["items"]


def delete(*names: str, namespace: str = TENANTS, timeout: int = 120) -> None:
    """Returns when the objects are gone."""
    kubectl("delete", *names, "--ignore-not-found", f"--timeout={timeout}s", namespace=namespace)


def wait(condition: str, *names: str, namespace: str = TENANTS, timeout: int = 120) -> None:
    """`condition` is what `kubectl wait --for` takes."""
    kubectl("wait", f"--for={condition}", *names, f"--timeout={timeout}s", namespace=namespace, timeout=timeout + 60)


def sh(pod: str, script: str, namespace: str = TENANTS, container: str = "", timeout: float = 120) -> str:
    """Runs a script in a pod, which may also be named like deploy/dfs-admin. A failure raises CommandError."""
    chosen = [f"--container={container}"] if container else []
    return kubectl("exec", pod, *chosen, "--", "bash", "-ec", script, namespace=namespace, timeout=timeout)


def events(name: str, namespace: str = TENANTS) -> list[str]:
    found = items("events", f"--field-selector=involvedObject.name={name}", namespace=namespace)
    return [f"{event['reason']}: {event['message']}" for event in found]


def claim(name: str, size: str = "1Gi", mode: str = "ReadWriteMany", **spec: Any) -> Object:
    """Further arguments are fields of the spec, such as dataSource or storageClassName."""
    spec = {"storageClassName": "dfs", "accessModes": [mode], "resources": {"requests": {"storage": size}}, **spec}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def pod(name: str, claim: str, mount: Optional[Object] = None, script: str = "", **spec: Any) -> Object:
    """A pod with bash, flock and Python, and the claim on /data. It idles unless it has a script.

    `mount` has further fields of the volume's mount, such as subPath. Further arguments are fields of the spec.
    """
    container = {
        "name": "main",
        "image": images.TENANT,
        "volumeMounts": [{"name": "data", "mountPath": "/data", **(mount or {})}],
        **({"command": ["tini", "-g", "--", "bash", "-ec", script]} if script else {}),
    }
    spec = {
        "containers": [container],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        **spec,
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def make_claim(name: str, **options: Any) -> str:
    """Takes the arguments of `claim`, waits until it is bound, and returns the name of its volume."""
    apply(claim(name, **options))
    wait("jsonpath={.status.phase}=Bound", f"pvc/{name}")
    return get(f"pvc/{name}")["spec"]["volumeName"]


def make_pods(*pods: Object, timeout: int = 120) -> None:
    apply(*pods)
    wait("condition=Ready", *(f"pod/{it['metadata']['name']}" for it in pods), timeout=timeout)


def make_snapshot(name: str, claim: str) -> None:
    spec = {"volumeSnapshotClassName": "dfs", "source": {"persistentVolumeClaimName": claim}}
    kind = {"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot"}
    apply({**kind, "metadata": {"name": name}, "spec": spec})
    until(f"the snapshot {name}", lambda: get(f"volumesnapshot/{name}").get("status", {}).get("readyToUse"))
