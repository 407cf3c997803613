"""Pods of dfs and of tenants are deleted, killed and upgraded while volumes are in use."""

import base64
import os
import signal
import time

from cluster import images, kube, release
from cluster.shell import run, until
from cluster.steps import step
from cluster.tenants import Writer, remove

GRACE = 5
# What the kubelet needs to stop a pod and unmount its volume.
SLACK = 15


def delete(*components):
    names = [f"pod/{pod}" for component in components for pod in release.pods(component)]
    kube.delete(*names, namespace=release.NAMESPACE)
    release.wait_for_pods()


@step
def lock_waiter():
    kube.make_claim("locked")
    kube.make_pods(kube.pod("holder", "locked", script="exec 9> /data/lock; flock 9; touch /data/held; sleep infinity"))
    until("the lock", lambda: kube.sh("holder", "ls /data/held"))
    for name, grace, prefix in [("polite", 30, ""), ("deaf", GRACE, "trap '' TERM; ")]:
        kube.make_pods(
            kube.pod(name, "locked", script=f"{prefix}flock /data/lock true", terminationGracePeriodSeconds=grace)
        )
        until("the wait", lambda name=name: kube.sh(name, "grep -l request_wait_answer /proc/[0-9]*/wchan"))
        assert kube.sh(name, "flock --wait 1 --conflict-exit-code 7 /data/lock true || echo $?") == "7"
        began = time.monotonic()
        kube.delete(f"pod/{name}")
        took = time.monotonic() - began
        print(f"  the {name} waiter, with a grace period of {grace} s, is gone after {took:.1f} s")
        assert took < (GRACE + SLACK if prefix else grace)
    remove(["holder"], ["locked"])


@step
def restarts():
    kube.make_claim("busy")
    writers = [Writer("whole", "busy"), Writer("part", "busy", subPath="part")]
    for components in (["node"], ["mounter"], ["controller"], ["mounter", "node", "controller"]):
        delete(*components)
        for writer in writers:
            writer.goes_on(f"the deletion of {' and '.join(components)}")
    kube.make_pods(kube.pod("late", "busy"))
    trial = "import fcntl; fcntl.lockf(open('/data/log', 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
    assert "BlockingIOError" in kube.sh("late", f'! python3 -c "{trial}" 2>&1')
    for writer in writers:
        writer.finish()
    remove(["whole", "part", "late"], ["busy"])


@step
def upgrade():
    tag = f"next-{time.monotonic_ns()}"
    images.load_dfs(tag, images.PROGRAMS / "test/dfs")
    kube.make_claim("upgraded")
    writer, before = Writer("writer", "upgraded"), release.pods("mounter")
    # This mounter cannot start, so the one before it must stay.
    release.helm(
        "upgrade", release.NAME, "/chart", "--reset-then-reuse-values", "--set=csi.mounter.options={cache_size=x}"
    )
    until("the failure", lambda: any(it in release.kubectl("get", "pods") for it in ("CrashLoopBackOff", "Error")))
    writer.goes_on("a failed upgrade")
    release.upgrade(f"image.tag={tag}", "csi.mounter.options={cache=/var/lib/dfs-csi/cache,cache_size=100M}")
    assert not set(before) & set(release.pods("mounter"))
    writer.goes_on("helm upgrade")
    # Each server has a new address now.
    until("all servers", lambda: all(it["protocol"] for it in release.ask("upgrade status")["servers"]), 30)
    writer.finish()
    remove(["writer"], ["upgraded"])


@step
def killed_mounter():
    """As when a node is out of memory. A pod keeps its volume, also through a subPath."""
    kube.make_claim("survivor")
    kube.make_pods(kube.pod("whole", "survivor"), kube.pod("part", "survivor", {"subPath": "part"}))
    kube.sh("part", "echo synced > /data/file; sync /data/file")
    for pid in run("pgrep", "--full", "dfs (csi mounter|mount) ").split():
        os.kill(int(pid), signal.SIGKILL)
    assert kube.sh("part", "cat /data/file; echo later > /data/next") == "synced"
    assert kube.sh("whole", "cat /data/part/next") == "later"
    remove(["whole", "part"], ["survivor"])
    delete("mounter")


@step
def renewal():
    def certificates():
        secrets = [kube.get(f"secret/dfs-{name}", release.NAMESPACE) for name in ("host", "admin")]
        return {base64.b64decode(it["data"]["cert.pem"]).decode() for it in secrets}

    before = certificates()
    release.kubectl("create", "job", "now", "--from=cronjob/dfs-renewal")
    kube.wait("condition=Complete", "job/now", namespace=release.NAMESPACE, timeout=60)
    release.kubectl("delete", "job/now", "--cascade=foreground")
    assert not before & certificates()
    for certificate in before | certificates():
        check = f"openssl x509 -noout -checkend {181 * 86400} || true"
        assert run("sh", "-c", check, stdin=certificate) == "Certificate will expire"
    delete("admin")
    release.ask("volume list")
    release.apply_secrets(3)
