"""Gives the node what an init system would: mounts, a name and a network."""

import os
import socket
from pathlib import Path

from cluster.shell import run

NAME = "node"
ADDRESS, POD_NETWORK, BRIDGE = "10.88.0.1", "10.88.0.0/16", "cni0"
# There is no kube-proxy. The node has these two addresses itself, and other cluster IPs lead nowhere.
SERVICE_NETWORK, API_ADDRESS, DNS_ADDRESS = "10.96.0.0/16", "10.96.0.1", "10.96.0.10"
HOST_DIRECTORY = "/var/lib/dfs-csi"


def require_confinement() -> None:
    """Anywhere else, the kubelet would change the machine's sysctls and cgroups."""
    ranges = [line.split() for line in Path("/proc/self/uid_map").read_text().splitlines()]
    if any(outside == "0" for _, outside, _ in ranges) or os.access("/proc/sys/kernel/panic", os.W_OK):
        raise SystemExit("this must run on the node; use run.py")


def prepare(noexec: bool) -> None:
    mount_system()
    if noexec:
        os.makedirs(HOST_DIRECTORY)
        run("mount", "-t", "tmpfs", "-o", "noexec,nosuid,nodev,mode=755", "noexec", HOST_DIRECTORY)
    run("mount", "--make-rshared", "/")
    socket.sethostname(NAME)
    Path("/etc/machine-id").write_text(os.urandom(16).hex() + "\n")
    Path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{ADDRESS} {NAME}\n")
    Path("/etc/resolv.conf").write_text(f"nameserver {DNS_ADDRESS}\n")
    for command in [
        "link set lo up",
        # Without an address of its own, a bridge takes that of a port, and changes it as pods come and go.
        f"link add {BRIDGE} address 02:00:00:00:00:01 up type bridge",
        f"address add {ADDRESS}/16 dev {BRIDGE}",
        f"address add {API_ADDRESS}/32 dev lo",
        f"address add {DNS_ADDRESS}/32 dev lo",
    ]:
        run("ip", *command.split())


def mount_system() -> None:
    run("mount", "-t", "sysfs", "sysfs", "/sys")
    run("mount", "-t", "devpts", "-o", "newinstance,ptmxmode=666", "devpts", "/dev/pts")
    run("mount", "-t", "tmpfs", "shm", "/dev/shm")
    os.symlink("pts/ptmx", "/dev/ptmx")
    os.symlink("/proc/self/fd", "/dev/fd")
    for number, name in enumerate(["stdin", "stdout", "stderr"]):
        os.symlink(f"/proc/self/fd/{number}", f"/dev/{name}")
    mount_cgroups()


def mount_cgroups() -> None:
    """The kubelet reads its statistics here. The files belong to the machine's root, so a remount gains nothing."""
    hierarchies = [line.split(":")[1] for line in Path("/proc/self/cgroup").read_text().splitlines()]
    controllers = [name for name in hierarchies if name and not name.startswith("name=")]
    if controllers:
        run("mount", "-t", "tmpfs", "-o", "mode=755", "cgroups", "/sys/fs/cgroup")
    else:
        run("mount", "-t", "cgroup2", "-o", "ro", "cgroup2", "/sys/fs/cgroup")
    for name in controllers:
        os.mkdir(f"/sys/fs/cgroup/{name}")
        run("mount", "-t", "cgroup", "-o", f"ro,{name}", "cgroup", f"/sys/fs/cgroup/{name}")
    for directory in Path("/sys/fs/cgroup").glob("**/"):
        if (directory / "cgroup.procs").exists() and directory.stat().st_uid == 0:
            raise SystemExit(f"{directory} belongs to the node's root")
