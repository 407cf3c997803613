"""Makes the cluster's certificates, and a kubeconfig for each component."""

import json
from pathlib import Path

from cluster import node
from cluster.shell import run

DIRECTORY = Path("/etc/kubernetes")
AUTHORITY, ACCOUNT_KEY = DIRECTORY / "ca.crt", DIRECTORY / "accounts.key"
SUBJECTS = {
    "admin": "/O=system:masters/CN=admin",
    "controller-manager": "/CN=system:kube-controller-manager",
    "scheduler": "/CN=system:kube-scheduler",
    "kubelet": f"/O=system:nodes/CN=system:node:{node.NAME}",
}


def certificate(name: str) -> Path:
    return DIRECTORY / f"{name}.crt"


def key(name: str) -> Path:
    return DIRECTORY / f"{name}.key"


def kubeconfig(name: str) -> Path:
    return DIRECTORY / f"{name}.conf"


def create() -> None:
    DIRECTORY.mkdir()
    run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", ACCOUNT_KEY)
    sign("ca", "/CN=authority")
    signed = ["-CA", AUTHORITY, "-CAkey", key("ca"), "-addext", "basicConstraints=CA:FALSE"]
    names = f"IP:{node.API_ADDRESS},IP:{node.ADDRESS},DNS:kubernetes.default.svc,DNS:{node.NAME}"
    sign("server", "/CN=server", *signed, "-addext", f"subjectAltName={names}")
    for name, subject in SUBJECTS.items():
        sign(name, subject, *signed)
        server = {"server": f"https://{node.API_ADDRESS}", "certificate-authority": str(AUTHORITY)}
        user = {"client-certificate": str(certificate(name)), "client-key": str(key(name))}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": name, "user": user}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": name}}],
            "current-context": "test",
        }
        kubeconfig(name).write_text(json.dumps(config))
        kubeconfig(name).chmod(0o600)


def sign(name: str, subject: str, *options: object) -> None:
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split()
    run(*request, "-subj", subject, "-keyout", key(name), "-out", certificate(name), *options)
