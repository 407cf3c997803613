"""Substitutes for external-snapshotter: takes and deletes the snapshot of each VolumeSnapshotContent."""

import signal

import grpc
from sidecars import api, csi, work
from sidecars.api import Object

CONTENTS = "volumesnapshotcontents"
GUARD = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"


def sync(name: str) -> None:
    content = api.request("GET", api.path(CONTENTS, name), tolerate=404)
    if not content or content["spec"]["driver"] != driver.name:
        return
    status = content.get("status", {})
    try:
        if "deletionTimestamp" in content["metadata"]:
            if status.get("snapshotHandle") and content["spec"]["deletionPolicy"] == "Delete":
                driver.call("Controller/DeleteSnapshot", {1: status["snapshotHandle"]})
            api.set_finalizer(CONTENTS, content, GUARD, False)
        elif not status.get("readyToUse"):
            create(content)
    except grpc.RpcError as error:
        api.event("VolumeSnapshotContent", content, "SnapshotFailed", work.describe(error), is_warning=True)
        raise


def create(content: Object) -> None:
    spec = content["spec"]
    parameters = csi.entries(classes.get(spec["volumeSnapshotClassName"]).get("parameters", {}))
    request = {1: spec["source"]["volumeHandle"], 2: f"snapshot-{spec['volumeSnapshotRef']['uid']}", 4: parameters}
    snapshot = csi.nested(driver.call("Controller/CreateSnapshot", request), 1)
    status = {
        "restoreSize": csi.integer(snapshot, 1),
        "snapshotHandle": csi.text(snapshot, 2),
        "readyToUse": bool(csi.integer(snapshot, 5)),
    }
    api.request("PATCH", api.path_of(CONTENTS, content) + "/status", {"status": status})
    if not status["readyToUse"]:
        raise ValueError("the snapshot is not ready yet")


options = csi.options(
    *["timeout", "worker-threads", "feature-gates", "kube-api-qps", "kube-api-burst"],
    flags=("leader-election",),
    timeout="60s",
    worker_threads=10,
)
driver = csi.Driver(options.csi_address, csi.seconds(options.timeout))
driver.wait_for_controller(csi.CREATE_DELETE_SNAPSHOT)
if options.leader_election:
    work.lead(f"external-snapshotter-leader-{driver.name}")
queue = work.Queue()
classes = api.Cache("volumesnapshotclasses")
api.Cache(CONTENTS, queue.add)
queue.start(sync, int(options.worker_threads))
signal.pause()
