"""Substitutes for external-resizer: enlarges the volume of a claim that asks for more than it has."""

import signal

import grpc
from sidecars import api, csi, work

CLAIMS, VOLUMES = "persistentvolumeclaims", "persistentvolumes"


def sync(key: str) -> None:
    claim = claims.get(key)
    if not claim or claim["status"].get("phase") != "Bound":
        return
    size, status = api.to_bytes(claim["spec"]["resources"]["requests"]["storage"]), claim["status"]
    is_left_to_node = status.get("allocatedResourceStatuses", {}).get("storage", "").startswith("Node")
    if size <= api.to_bytes(status["capacity"]["storage"]) or is_left_to_node:
        return
    volume = api.request("GET", api.path(VOLUMES, claim["spec"]["volumeName"]))
    spec = volume["spec"]
    if spec.get("csi", {}).get("driver") != driver.name:
        return
    capability = driver.volume_capability(spec["accessModes"], spec.get("volumeMode"), spec.get("mountOptions", []))
    request = {1: spec["csi"]["volumeHandle"], 2: {1: size}, 4: capability}
    try:
        answer = driver.call("Controller/ControllerExpandVolume", request)
    except grpc.RpcError as error:
        api.event("PersistentVolumeClaim", claim, "VolumeResizeFailed", work.describe(error), is_warning=True)
        raise
    if csi.integer(answer, 1) < size:
        raise ValueError("the driver reports less than was requested")
    capacity = {"storage": api.to_quantity(csi.integer(answer, 1))}
    api.request("PATCH", api.path_of(VOLUMES, volume), {"spec": {"capacity": capacity}})
    if csi.integer(answer, 2):
        reason, status = "FileSystemResizeRequired", {"allocatedResourceStatuses": {"storage": "NodeResizePending"}}
    else:
        reason, status = "VolumeResizeSuccessful", {"capacity": capacity}
    api.request("PATCH", api.path_of(CLAIMS, claim) + "/status", {"status": {"allocatedResources": capacity, **status}})
    api.event("PersistentVolumeClaim", claim, reason, f"The volume has {capacity['storage']}")


options = csi.options(
    *["timeout", "workers", "feature-gates", "kube-api-qps", "kube-api-burst"],
    flags=("leader-election", "handle-volume-inuse-error"),
    timeout="10s",
    workers=10,
)
driver = csi.Driver(options.csi_address, csi.seconds(options.timeout))
driver.wait_for_controller(csi.EXPAND_VOLUME)
if options.leader_election:
    work.lead(f"external-resizer-{driver.name}")
queue = work.Queue()
claims = api.Cache(CLAIMS, queue.add)
queue.start(sync, int(options.workers))
signal.pause()
