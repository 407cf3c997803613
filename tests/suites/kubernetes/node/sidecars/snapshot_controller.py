"""Substitutes for the snapshot controller of Kubernetes: gives each VolumeSnapshot a VolumeSnapshotContent.

It is no part of the chart, and runs on the node. Unlike the real one, it does not protect a source claim.
"""

import signal

from sidecars import api, work
from sidecars.api import Object

SNAPSHOTS, CONTENTS = "volumesnapshots", "volumesnapshotcontents"
VERSION = "snapshot.storage.k8s.io/v1"
SNAPSHOT_GUARD = "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection"
RESTORE_GUARD = "provisioner.storage.kubernetes.io/volumesnapshot-as-source-protection"
CONTENT_GUARD = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"


def sync(key: str) -> None:
    namespace, name = key.split("/")
    snapshot = api.request("GET", api.path(SNAPSHOTS, name, namespace), tolerate=404)
    if not snapshot:
        return
    content_name = f"snapcontent-{snapshot['metadata']['uid']}"
    owners[content_name] = key
    content = api.request("GET", api.path(CONTENTS, content_name), tolerate=404)
    if "deletionTimestamp" in snapshot["metadata"]:
        if RESTORE_GUARD in snapshot["metadata"].get("finalizers", []):
            return
        if content and content["spec"]["deletionPolicy"] == "Delete":
            api.request("DELETE", api.path_of(CONTENTS, content), tolerate=404)
        else:
            api.set_finalizer(SNAPSHOTS, snapshot, SNAPSHOT_GUARD, False)
    elif not content:
        api.set_finalizer(SNAPSHOTS, snapshot, SNAPSHOT_GUARD, True)
        create_content(snapshot, content_name)
    elif found := content.get("status"):
        status = {"boundVolumeSnapshotContentName": content_name, "readyToUse": found["readyToUse"]}
        if found["restoreSize"]:
            status["restoreSize"] = api.to_quantity(found["restoreSize"])
        api.request("PATCH", api.path_of(SNAPSHOTS, snapshot) + "/status", {"status": status})


def create_content(snapshot: Object, name: str) -> None:
    source, class_name = snapshot["spec"]["source"], snapshot["spec"]["volumeSnapshotClassName"]
    namespace = snapshot["metadata"]["namespace"]
    claim = api.request("GET", api.path("persistentvolumeclaims", source["persistentVolumeClaimName"], namespace))
    volume = api.request("GET", api.path("persistentvolumes", claim["spec"]["volumeName"]))
    kind = api.request("GET", api.path("volumesnapshotclasses", class_name))
    spec = {
        "driver": kind["driver"],
        "deletionPolicy": kind["deletionPolicy"],
        "source": {"volumeHandle": volume["spec"]["csi"]["volumeHandle"]},
        "volumeSnapshotClassName": class_name,
        "volumeSnapshotRef": api.reference("VolumeSnapshot", snapshot, VERSION),
    }
    metadata = {"name": name, "finalizers": [CONTENT_GUARD]}
    content = {"apiVersion": VERSION, "kind": "VolumeSnapshotContent", "metadata": metadata, "spec": spec}
    api.request("POST", api.path(CONTENTS), content, tolerate=409)


owners: dict[str, str] = {}
queue = work.Queue()
api.Cache(SNAPSHOTS, queue.add)
api.Cache(CONTENTS, lambda name: name in owners and queue.add(owners[name]))
queue.start(sync, 4)
signal.pause()
