"""Records the machine's state, to check afterwards that the confinement held."""

import os
import platform
import subprocess
from pathlib import Path

from machine.confinement import FIRST_ID, IDS

# What the kubelet, containerd, runc, kube-proxy and the CNI plugins are known to set.
SYSCTLS = """
    vm/overcommit_memory vm/panic_on_oom vm/max_map_count kernel/panic kernel/panic_on_oops kernel/keys/*
    kernel/hostname kernel/pid_max kernel/core_pattern fs/inotify/* fs/may_detach_mounts net/core/?mem_max
    net/ipv4/ip_forward net/ipv4/conf/all/* net/ipv6/conf/all/forwarding net/bridge/* net/netfilter/nf_conntrack_max
""".split()
MODULES = ["bridge", "veth", "overlay", "fuse"]
CGROUPS = Path("/sys/fs/cgroup")
# The kubelet's and the runtime's names. Other programs make cgroups at any time, so the whole tree cannot be compared.
CGROUP_NAMES = ("kube", "k8s", "containerd", "runc")


def require_modules() -> None:
    """The kernel loads a missing module even for a user namespace."""
    if not os.path.exists("/proc/modules"):
        return
    listing = Path(f"/lib/modules/{platform.release()}/modules.builtin")
    built_in = listing.read_text() if listing.exists() else ""
    missing = [name for name in MODULES if not os.path.exists(f"/sys/module/{name}") and f"/{name}.ko" not in built_in]
    if missing:
        raise SystemExit(f"the node needs more kernel modules: modprobe --all {' '.join(missing)}")


def record() -> set[str]:
    facts = {f"{path} = {path.read_text().strip()}" for pattern in SYSCTLS for path in Path("/proc/sys").glob(pattern)}
    ruleset = subprocess.run(["nft", "--stateless", "list", "ruleset"], check=True, capture_output=True, text=True)
    facts.add(f"firewall: {ruleset.stdout}")
    if os.path.exists("/proc/modules"):
        facts |= {f"module {line.split()[0]}" for line in Path("/proc/modules").read_text().splitlines()}
    for directory, _, _ in os.walk(CGROUPS):
        if is_from_node(Path(directory)):
            facts.add(f"cgroup {directory}")
    return facts


def is_from_node(cgroup: Path) -> bool:
    try:
        owner = cgroup.stat().st_uid
    except FileNotFoundError:
        return False
    return FIRST_ID <= owner < FIRST_ID + IDS or any(name in cgroup.name for name in CGROUP_NAMES)


def compare(before: set[str]) -> None:
    after = record()
    if after != before:
        changes = [f"- {fact}" for fact in sorted(before - after)] + [f"+ {fact}" for fact in sorted(after - before)]
        raise SystemExit("the machine changed while the node ran:\n" + "\n".join(changes))
