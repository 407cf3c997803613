"""Starts `dfs api` with TLS, and calls it."""

import http.client
import json
import ssl
import subprocess
import urllib.parse
from pathlib import Path

from cluster import DFS, LOCAL, dfs, start

request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out chain -subj /CN=api"
subprocess.run(["openssl", *request.split(), "-addext", "subjectAltName=IP:127.0.0.1"], check=True, capture_output=True)
OPTIONS = "--listen 127.0.0.1:0 --tls-cert chain --tls-key key --operators ops --viewers watch --log warn"
REPOSITORIES, PASSPHRASE = f"{LOCAL}/repositories", "a long passphrase"


def serve(verb, *more):
    child = start(DFS, verb, *OPTIONS.split(), *more, "--repositories", REPOSITORIES, stdout=subprocess.PIPE)
    return child, urllib.parse.urlparse(child.stdout.readline().split()[-1]).port


SERVER, PORT = serve("api")


class Caller:
    def __init__(self, token=None, cluster=None, port=PORT):
        self.port, self.headers = port, {"Authorization": f"Bearer {token.strip()}"} if token else {}
        self.context = ssl.create_default_context(cafile="chain")
        if cluster:
            Path("me.pem").write_text(dfs(f"api certificate --cluster {cluster}"))
            self.context.load_cert_chain("me.pem")

    def send(self, method, route, body=None, headers=None):
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self.context, timeout=100)
        connection.request(method, f"/v1/{route}", body, self.headers | (headers or {}))
        return json.load(connection.getresponse())

    def call(self, route, key=None, **fields):
        """Returns the answer, or the job once it has ended."""
        if "get" in ROUTES[route]:
            return self.send("GET", f"{route}?{urllib.parse.urlencode(fields, doseq=True)}")
        answer = self.send("POST", route, json.dumps(fields), key and {"Idempotency-Key": key})
        while answer.get("state") == "running":
            answer = self.send("GET", f"jobs/{answer['id']}?wait=60")
        return answer

    def result(self, route, **fields):
        answer = self.call(route, **fields)
        assert not code(answer), (route, answer)
        return answer["result"]


def code(answer):
    return (answer.get("error") or {}).get("code")


def member(name, options=""):
    """Adds a user, who calls with a certificate."""
    dfs(f"user add {name} --to {LOCAL}/{name} {options}")
    return Caller(cluster=f"{LOCAL}/{name}/cluster.toml")


DESCRIPTION = Caller().send("GET", "openapi.json")
ROUTES = {route.removeprefix("/v1/"): it for route, it in DESCRIPTION["paths"].items()}
dfs(f"join {dfs('client token')} host")
ADMIN, HOST = Caller(dfs("api token")), Caller(cluster="host/cluster.toml")
for role in ("ops", "watch"):
    ADMIN.result("role/add", name=role)
