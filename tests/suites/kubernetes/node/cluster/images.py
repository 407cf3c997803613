"""Builds images from the cached layers, and gives them to containerd. There is no registry."""

import functools
import hashlib
import io
import json
import platform
import subprocess
import tarfile
from pathlib import Path
from typing import Any, NamedTuple

import yaml

DFS_REPOSITORY, PAUSE, TENANT = "localhost/dfs", "localhost/pause:test", "localhost/tenant:test"
PROGRAMS, DFS_BASE, PYTHON_BASE = Path("/opt/dfs"), Path("/opt/layers/dfs.tar"), Path("/opt/layers/python.tar")
SIDECARS = Path(__file__).parent.parent / "sidecars"
# From the keys of csi.sidecars in the chart's values.
SIDECAR_MODULES = {
    "provisioner": "provisioner",
    "resizer": "resizer",
    "snapshotter": "snapshotter",
    "registrar": "registrar",
    "livenessProbe": "liveness",
}
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
MEDIA_TYPE = "application/vnd.oci.image"


class Image(NamedTuple):
    name: str
    layers: list[bytes]
    config: dict[str, Any]


def load_dfs(tag: str, program: Path) -> None:
    """Makes the image DFS_REPOSITORY:tag, with the settings that xtask/src/package.rs gives it."""
    config = {"Entrypoint": ["/usr/bin/dfs"], "Cmd": ["help"], "Volumes": {"/etc/dfs": {}, "/var/lib/dfs": {}}}
    top = archive({"usr/bin/dfs": program.read_bytes()})
    load([Image(f"{DFS_REPOSITORY}:{tag}", [DFS_BASE.read_bytes(), top], config)])


def load_others() -> None:
    base = PYTHON_BASE.read_bytes()
    code = archive({f"opt/sidecars/{path.name}": path.read_bytes() for path in SIDECARS.glob("*.py")})
    names = yaml.safe_load(Path("/chart/values.yaml").read_text())["csi"]["sidecars"]
    idle = {"Cmd": ["tini", "--", "sleep", "infinity"]}
    images = [Image(PAUSE, [base], {"Cmd": ["sleep", "infinity"], "User": "65535:65535"}), Image(TENANT, [base], idle)]
    for key in SIDECAR_MODULES.keys() & names.keys():
        module = SIDECAR_MODULES[key]
        config = {"Entrypoint": ["tini", "--", "python3", "-Bu", "-m", f"sidecars.{module}"], "WorkingDir": "/opt"}
        images.append(Image(f"{names['registry']}/{names[key]}", [base, code], config))
    load(images)


def archive(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        add_files(tar, files)
    return buffer.getvalue()


def add_files(tar: tarfile.TarFile, files: dict[str, bytes]) -> None:
    for name, data in files.items():
        member = tarfile.TarInfo(name)
        member.size, member.mode = len(data), 0o755
        tar.addfile(member, io.BytesIO(data))


def load(images: list[Image]) -> None:
    """Imports the images as one archive in the OCI layout."""
    files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}

    @functools.cache
    def blob(kind: str, data: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(data).hexdigest()
        files[f"blobs/sha256/{digest}"] = data
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

    manifests = []
    for image in images:
        layers = [blob("layer.v1.tar", layer) for layer in image.layers]
        config = {
            "architecture": ARCHITECTURE,
            "os": "linux",
            "config": {"Env": ["PATH=/usr/sbin:/usr/bin"], **image.config},
            "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]},
        }
        manifest = {"schemaVersion": 2, "config": blob("config.v1+json", json.dumps(config).encode()), "layers": layers}
        descriptor = blob("manifest.v1+json", json.dumps(manifest).encode())
        manifests.append({**descriptor, "annotations": {"io.containerd.image.name": image.name}})
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": manifests}).encode()
    command = ["ctr", "--namespace=k8s.io", "images", "import", "-"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as ctr:
        with tarfile.open(fileobj=ctr.stdin, mode="w|", bufsize=1 << 16, copybufsize=1 << 16) as tar:
            add_files(tar, files)
    if ctr.returncode != 0:
        raise RuntimeError(f"containerd refused {[image.name for image in images]}")
