"""Substitutes for external-provisioner: makes a volume for each claim, and deletes released volumes.

The real one makes only 5 requests a second to the API server by default. This one has no such limit.
"""

import signal

import grpc
from sidecars import api, csi, work
from sidecars.api import Object

CLAIMS, VOLUMES = "persistentvolumeclaims", "persistentvolumes"
WANTED_FROM, MADE_BY = "volume.kubernetes.io/storage-provisioner", "pv.kubernetes.io/provisioned-by"
DELETION_GUARD = "external-provisioner.volume.kubernetes.io/finalizer"
CLONE_GUARD = "provisioner.storage.kubernetes.io/cloning-protection"
RESTORE_GUARD = "provisioner.storage.kubernetes.io/volumesnapshot-as-source-protection"
# After these, the driver may have made the volume, so the call is repeated even if the claim is deleted.
UNCERTAIN = {"CANCELLED", "DEADLINE_EXCEEDED", "UNAVAILABLE", "RESOURCE_EXHAUSTED", "ABORTED"}


def annotation(item: Object, name: str) -> str:
    return item["metadata"].get("annotations", {}).get(name, "")


def requested(claim: Object) -> int:
    return api.to_bytes(claim["spec"]["resources"]["requests"]["storage"])


def sync_claim(key: str) -> None:
    claim = unfinished.get(key) or claims.get(key)
    if not claim:
        return
    release_clone_source(claim)
    name = f"pvc-{claim['metadata']['uid']}"
    if claim["spec"].get("volumeName") or annotation(claim, WANTED_FROM) != driver.name or name in made:
        return
    if not volumes.get(name):
        try:
            provision(claim, name)
        except Exception as error:
            if isinstance(error, grpc.RpcError) and error.code().name in UNCERTAIN:
                unfinished[key] = claim
            elif isinstance(error, (grpc.RpcError, ValueError)):
                unfinished.pop(key, None)
            api.event("PersistentVolumeClaim", claim, "ProvisioningFailed", work.describe(error), is_warning=True)
            raise
        api.event("PersistentVolumeClaim", claim, "ProvisioningSucceeded", f"Successfully provisioned volume {name}")
    made.add(name)
    if unfinished.pop(key, None):
        claim_queue.add(key)


def provision(claim: Object, name: str) -> None:
    spec, size = claim["spec"], requested(claim)
    kind = classes.get(spec["storageClassName"])
    if kind.get("volumeBindingMode") == "WaitForFirstConsumer":
        api.request("GET", api.path("nodes", annotation(claim, "volume.kubernetes.io/selected-node")))
    flags = kind.get("mountOptions", [])
    modes = [driver.volume_capability([mode], spec.get("volumeMode"), flags) for mode in spec["accessModes"]]
    request = {1: name, 2: {1: size}, 3: modes, 4: csi.entries(kind.get("parameters", {}))}
    if source := spec.get("dataSource"):
        describe_source = snapshot_source if source["kind"] == "VolumeSnapshot" else clone_source
        request[6] = describe_source(source["name"], claim)
    volume = csi.nested(driver.call("Controller/CreateVolume", request), 1)
    capacity, handle = csi.integer(volume, 1) or size, csi.text(volume, 2)
    if capacity < size or (source and not volume[4]):
        driver.call("Controller/DeleteVolume", {1: handle})
        raise ValueError("the new volume is too small, or does not name its source")
    unfinished[api.key(claim)] = claim
    attributes = {**csi.mapping(volume, 3), "storage.kubernetes.io/csiProvisionerIdentity": f"0-{driver.name}"}
    guards = [DELETION_GUARD] if kind["reclaimPolicy"] == "Delete" else []
    body = {
        "metadata": {"name": name, "annotations": {MADE_BY: driver.name}, "finalizers": guards},
        "spec": {
            "accessModes": spec["accessModes"],
            "capacity": {"storage": api.to_quantity(capacity)},
            "claimRef": api.reference("PersistentVolumeClaim", claim),
            "csi": {"driver": driver.name, "volumeHandle": handle, "volumeAttributes": attributes},
            "mountOptions": flags,
            "persistentVolumeReclaimPolicy": kind["reclaimPolicy"],
            "storageClassName": spec["storageClassName"],
            "volumeMode": spec.get("volumeMode"),
        },
    }
    if source and source["kind"] == "VolumeSnapshot":
        snapshot = api.request("GET", api.path("volumesnapshots", source["name"], claim["metadata"]["namespace"]))
        api.set_finalizer("volumesnapshots", snapshot, RESTORE_GUARD, False, "PUT")
    api.request("POST", api.path(VOLUMES), body, tolerate=409)


def snapshot_source(name: str, claim: Object) -> csi.Message:
    driver.require(csi.CREATE_DELETE_SNAPSHOT)
    snapshot = api.request("GET", api.path("volumesnapshots", name, claim["metadata"]["namespace"]))
    status = snapshot.get("status", {})
    metadata = snapshot["metadata"]
    is_going = "deletionTimestamp" in metadata and RESTORE_GUARD not in metadata["finalizers"]
    if not status.get("readyToUse") or is_going:
        raise ValueError(f"the snapshot {name} is not ready, or is being deleted")
    if requested(claim) < api.to_bytes(status.get("restoreSize", "0")):
        raise ValueError(f"the claim is smaller than the snapshot {name}")
    api.set_finalizer("volumesnapshots", snapshot, RESTORE_GUARD, True, "PUT")
    content = api.request("GET", api.path("volumesnapshotcontents", status["boundVolumeSnapshotContentName"]))
    return {1: {1: content["status"]["snapshotHandle"]}}


def clone_source(name: str, claim: Object) -> csi.Message:
    driver.require(csi.CLONE_VOLUME)
    source = api.request("GET", api.path(CLAIMS, name, claim["metadata"]["namespace"]))
    if source["status"]["phase"] != "Bound" or "deletionTimestamp" in source["metadata"]:
        raise ValueError(f"the claim {name} is not bound, or is being deleted")
    if requested(claim) < requested(source):
        raise ValueError(f"the claim is smaller than its source {name}")
    api.set_finalizer(CLAIMS, source, CLONE_GUARD, True, "PUT")
    volume = api.request("GET", api.path(VOLUMES, source["spec"]["volumeName"]))
    return {2: {1: volume["spec"]["csi"]["volumeHandle"]}}


def release_clone_source(source: Object) -> None:
    """Raises while a clone is pending, so that the queue tries again."""
    metadata = source["metadata"]
    if CLONE_GUARD not in metadata.get("finalizers", []):
        return
    for other in claims.values():
        origin = other["spec"].get("dataSource", {})
        is_clone = (origin.get("kind"), origin.get("name")) == ("PersistentVolumeClaim", metadata["name"])
        if is_clone and other["metadata"]["namespace"] == metadata["namespace"] and not other["spec"].get("volumeName"):
            raise ValueError(f"{api.key(other)} is still being cloned from it")
    api.set_finalizer(CLAIMS, source, CLONE_GUARD, False, "PUT")


def sync_volume(name: str) -> None:
    volume = volumes.get(name)
    if not volume or annotation(volume, MADE_BY) != driver.name:
        return
    if volume["spec"]["persistentVolumeReclaimPolicy"] != "Delete":
        api.set_finalizer(VOLUMES, volume, DELETION_GUARD, False)
    elif volume["status"]["phase"] == "Released":
        try:
            if name not in deleted:
                driver.call("Controller/DeleteVolume", {1: volume["spec"]["csi"]["volumeHandle"]})
        except grpc.RpcError as error:
            api.event("PersistentVolume", volume, "VolumeFailedDelete", work.describe(error), is_warning=True)
            raise
        deleted.add(name)
        if volume := api.request("DELETE", api.path(VOLUMES, name), tolerate=404):
            api.set_finalizer(VOLUMES, volume, DELETION_GUARD, False)


options = csi.options(
    *["timeout", "worker-threads", "feature-gates", "kube-api-qps", "kube-api-burst"],
    flags=("leader-election",),
    timeout="10s",
    worker_threads=100,
)
driver = csi.Driver(options.csi_address, csi.seconds(options.timeout))
driver.wait_for_controller(csi.CREATE_DELETE_VOLUME)
if options.leader_election:
    work.lead(driver.name)
# The caches lag behind this program's own changes.
made: set[str] = set()
deleted: set[str] = set()
unfinished: dict[str, Object] = {}
claim_queue, volume_queue = work.Queue(), work.Queue()
classes = api.Cache("storageclasses")
claims, volumes = api.Cache(CLAIMS, claim_queue.add), api.Cache(VOLUMES, volume_queue.add)
claim_queue.start(sync_claim, int(options.worker_threads))
volume_queue.start(sync_volume, int(options.worker_threads))
signal.pause()
