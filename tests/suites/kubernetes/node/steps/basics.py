"""What a first user does: checks the cluster, and uses claims from pods."""

from cluster import kube, release
from cluster.shell import until
from cluster.steps import step
from cluster.tenants import remove, volume_paths


@step
def health():
    until("dfs health", lambda: release.admin("dfs health detail"))
    for pod in kube.items("pods", namespace=release.NAMESPACE):
        for container in pod["status"]["containerStatuses"]:
            assert container["restartCount"] == 0, (pod["metadata"]["name"], container)
    assert "registered dfs.csi" in release.kubectl("logs", "ds/dfs-node", "--container=registrar")


@step
def shared_claim():
    volume = kube.make_claim("shared")
    assert f"/kubernetes/{volume}" in volume_paths()
    holder = "exec 9> /data/lock; flock 9; echo hello > /data/greeting; sleep infinity"
    kube.make_pods(kube.pod("one", "shared", script=holder), kube.pod("two", "shared"))
    assert until("the first pod's file", lambda: kube.sh("two", "cat /data/greeting")) == "hello"
    assert kube.sh("two", "stat --file-system --format='%b * %S' /data | xargs expr") == str(1 << 30)
    assert kube.sh("two", "flock --nonblock --conflict-exit-code 7 /data/lock true || echo $?") == "7"
    kube.delete("pod/one")
    kube.sh("two", "flock --wait 30 /data/lock true")
    remove(["two"], ["shared"])


@step
def fs_group():
    kube.make_claim("grouped", mode="ReadWriteOnce")
    kube.make_pods(kube.pod("root", "grouped"))
    kube.sh("root", "umask 077; mkdir /data/private; echo old > /data/private/old")
    kube.delete("pod/root")
    user = {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000}
    kube.make_pods(kube.pod("user", "grouped", securityContext=user))
    kube.sh("user", "echo more >> /data/private/old; touch /data/private/new")
    found = kube.sh("user", "cd /data/private; stat --format='%u:%g %a' . old new").splitlines()
    assert found == ["0:2000 2770", "0:2000 660", "1000:2000 644"], found
    remove(["user"], ["grouped"])


@step
def sub_path():
    kube.make_claim("divided")
    kube.make_pods(
        kube.pod("whole", "divided"),
        kube.pod("part", "divided", {"subPath": "a/b"}),
        kube.pod("reader", "divided", {"subPath": "a", "readOnly": True}),
    )
    kube.sh("part", "echo inside > /data/file")
    assert kube.sh("whole", "cat /data/a/b/file") == kube.sh("reader", "cat /data/b/file") == "inside"
    assert "Read-only file system" in kube.sh("reader", "! touch /data/new 2>&1")
    remove(["whole", "part", "reader"], ["divided"])


@step
def expansion():
    kube.make_claim("growing", size="2Mi")
    kube.make_pods(kube.pod("writer", "growing"))
    write = "dd if=/dev/urandom of=/data/large bs=1M count=3 conv=fsync 2>&1"
    assert "Disk quota exceeded" in kube.sh("writer", f"! {write}")
    kube.apply(kube.claim("growing", size="64Mi"))
    kube.wait("jsonpath={.status.capacity.storage}=64Mi", "pvc/growing")
    until("the new limit", lambda: kube.sh("writer", write))
    remove(["writer"], ["growing"])


@step
def snapshot_and_clone():
    kube.make_claim("origin")
    kube.make_pods(kube.pod("origin", "origin"))
    kube.sh("origin", "echo earlier > /data/file; sync /data/file")
    kube.make_snapshot("earlier", "origin")
    kube.sh("origin", "echo later > /data/file; sync /data/file")
    snapshot = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "earlier"}
    kube.make_claim("restored", dataSource=snapshot)
    kube.make_claim("clone", dataSource={"kind": "PersistentVolumeClaim", "name": "origin"})
    kube.make_pods(kube.pod("restored", "restored"), kube.pod("clone", "clone"))
    assert [kube.sh(pod, "cat /data/file") for pod in ("restored", "clone")] == ["earlier", "later"]
    kube.delete("volumesnapshot/earlier")
    assert release.ask("snapshot list")["snapshots"] == []
    names = ["origin", "restored", "clone"]
    remove(names, names)
