"""Thousands of claims come and go while backups run."""

import time
from pathlib import Path

from cluster import kube, node, release
from cluster.shell import until
from cluster.steps import step
from cluster.tenants import volume_paths

AT_A_TIME, WITH_PODS = 250, 3
LABEL = "--selector=turnover"
BACKUPS = """
export DFS_PASSPHRASE_FILE=/tmp/passphrase
rm -rf /tmp/repository /tmp/stop /tmp/backups; echo a long passphrase > /tmp/passphrase
dfs backup init /tmp/repository
(
    until [ -e /tmp/stop ]; do
        dfs backup create dfs:/ --to /tmp/repository > /tmp/said 2>&1 && echo ok || tail -n 3 /tmp/said
        sleep 2
    done
    echo end
) > /tmp/backups 2>&1 < /dev/null &
"""


def on_mounter(script):
    return kube.sh("ds/dfs-mounter", script, release.NAMESPACE, timeout=600)


def key_count():
    return len(release.admin("dfs keys list").splitlines())


def bound_volumes():
    return kube.kubectl("get", "pvc", LABEL, "--output=jsonpath={.items[*].spec.volumeName}").split()


def one_round(names):
    """A file gives each volume a key. A few also get a pod and a snapshot."""
    claims = [kube.claim(name) for name in names]
    for claim in claims:
        claim["metadata"]["labels"] = {"turnover": ""}
    kube.apply(*claims)
    until("the claims", lambda: len(bound_volumes()) == len(names), 600)
    write = "xargs -P 8 -I % dd if=/etc/passwd of=/mnt/kubernetes/%/data/file conv=fsync status=none"
    on_mounter(f"printf '%s\\n' {' '.join(bound_volumes())} | {write}")
    kube.make_pods(*(kube.pod(name, name) for name in names[:WITH_PODS]))
    for name in names[:WITH_PODS]:
        kube.sh(name, "cp /data/file /data/copy")
    kube.make_snapshot("turnover", names[0])
    kube.delete(*(f"pod/{name}" for name in names[:WITH_PODS]))
    kube.kubectl("delete", "pvc", LABEL, "--wait=false")
    kube.delete("volumesnapshot/turnover")
    until("the claims' end", lambda: not bound_volumes(), 600)


def turn_over(count):
    on_mounter("dfs mount /mnt; cp /etc/passwd /mnt/file; sync /mnt/file")
    keys, began = key_count(), time.monotonic()
    release.admin(BACKUPS)
    for first in range(0, count, AT_A_TIME):
        one_round([f"claim-{number}" for number in range(first, min(first + AT_A_TIME, count))])
        print(f"  {min(first + AT_A_TIME, count)} claims after {time.monotonic() - began:.0f} s")
    until("the end of the PersistentVolumes", lambda: "pvc-" not in kube.kubectl("get", "pv", "--output=name"), 600)
    until("the end of the volumes", lambda: not volume_paths(), 600)
    until("the end of the keys", lambda: key_count() == keys, 600)
    release.admin("touch /tmp/stop; until grep -q ^end /tmp/backups; do sleep 1; done", timeout=600)
    *backups, _ = release.admin("cat /tmp/backups").splitlines()
    print(f"  nothing is left after {time.monotonic() - began:.0f} s and {len(backups)} backups")
    assert set(backups) == {"ok"}, [it for it in backups if it != "ok"]
    ending = "dfs backup check /tmp/repository; dfs backup stop dfs:/ --to /tmp/repository"
    release.admin(f"export DFS_PASSPHRASE_FILE=/tmp/passphrase; {ending}", timeout=600)
    assert release.ask("snapshot list")["snapshots"] == []
    assert on_mounter("ls -A /mnt/kubernetes; rm /mnt/file; dfs umount /mnt > /dev/null") == ""
    assert "fuse.dfs" not in Path("/proc/self/mountinfo").read_text()
    assert not list(Path(node.HOST_DIRECTORY, "volumes").iterdir())
    # Those of the controller's last calls end with them.
    until("the end of the sessions", lambda: not release.ask("session list"))


@step
def many_claims():
    turn_over(5000)
