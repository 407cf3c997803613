"""Installs what the node and its images are made of into a cache. Nothing is installed on the machine itself."""

import fcntl
import hashlib
import os
import platform
import pwd
import shutil
import subprocess
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

# Debian's containerd is too old for later kubelets.
CONDA = [f"kubernetes-{part}=1.34" for part in ("server", "node", "client")]
CONDA += ["kubernetes-helm", "etcd", "coredns", "cni-plugins"]
# As in xtask/src/package.rs.
DFS_PACKAGES = ["adduser", "fuse3", "ca-certificates", "curl"]
# Debian's containerd brings runc. That of conda-forge loses its libraries when it runs a sealed copy of itself.
NODE_PACKAGES = ["containerd", "iproute2", "mount", "openssl", "procps", "tini"]
NODE_PACKAGES += ["python3", "python3-grpcio", "python3-yaml"]
# Leaving these out of the pods' image halves the time of its import.
NODE_ONLY = ("./usr/bin/containerd", "./usr/bin/ctr", "./usr/sbin/runc", "./usr/share/doc/", "./usr/share/locale/")


class Tools(NamedTuple):
    programs: Path
    dfs_layer: Path
    python_layer: Path
    node_root: Path


def cache() -> Path:
    # The suites run with HOME in a scratch directory.
    home = Path(pwd.getpwuid(os.getuid()).pw_dir)
    default = Path(os.environ.get("XDG_CACHE_HOME") or home / ".cache") / "dfs-tools/kubernetes-node"
    return Path(os.environ.get("NODE_CACHE") or default).resolve()


def install() -> Tools:
    cache().mkdir(parents=True, exist_ok=True)
    with open(cache() / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        programs = cached("programs", CONDA, install_programs)
        dfs = cached("dfs", DFS_PACKAGES, lambda directory: make_layer(bootstrap(DFS_PACKAGES, directory)))
        node = cached("node", NODE_PACKAGES, install_node)
    return Tools(programs, dfs / "layer.tar", node / "layer.tar", node / "root")


def cached(name: str, packages: list[str], build: Callable[[Path], None]) -> Path:
    digest = hashlib.sha256(repr((release(), packages)).encode()).hexdigest()[:8]
    directory = cache() / f"{name}-{digest}"
    if not (directory / "complete").exists():
        print(f"installing {directory}", flush=True)
        shutil.rmtree(directory, ignore_errors=True)
        build(directory)
        (directory / "complete").touch()
    return directory


def release() -> str:
    """The images have the machine's release of Debian, whose libraries the program was linked with."""
    return platform.freedesktop_os_release()["VERSION_CODENAME"]


def install_programs(directory: Path) -> None:
    subprocess.run(["micromamba", "create", "-qy", "-p", directory, "-c", "conda-forge", *CONDA], check=True)


def bootstrap(packages: list[str], directory: Path) -> Path:
    """mmdebstrap starts no services. Its mounts end with the namespace, even if it is killed."""
    directory.mkdir()
    command = ["unshare", "--mount", "mmdebstrap", "--quiet", "--variant=essential", "--include=" + ",".join(packages)]
    command += ['--customize-hook=rm -f "$1/etc/hostname" "$1/etc/resolv.conf"']
    subprocess.run([*command, release(), directory / "whole.tar"], check=True)
    return directory / "whole.tar"


def make_layer(whole: Path, omitted: tuple[str, ...] = ()) -> None:
    """Also leaves out the devices, which the node's root may not create."""
    with tarfile.open(whole) as source, tarfile.open(whole.with_name("layer.tar"), "w") as layer:
        for member in source:
            if not member.isdev() and not member.name.startswith(omitted):
                layer.addfile(member, source.extractfile(member) if member.isfile() else None)
    whole.unlink()


def install_node(directory: Path) -> None:
    whole = bootstrap(NODE_PACKAGES, directory)
    (directory / "root").mkdir()
    subprocess.run(["tar", "--extract", "--file", whole, "--directory", directory / "root"], check=True)
    make_layer(whole, NODE_ONLY)
