"""A small client of the API server, with the pod's service account or else the node's administrator."""

import http.client
import json
import logging
import os
import re
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Optional

Object = dict[str, Any]
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
GROUPS = {
    "storageclasses": "storage.k8s.io",
    "leases": "coordination.k8s.io",
    **{f"volumesnapshot{end}": "snapshot.storage.k8s.io" for end in ("s", "contents", "classes")},
}
_thread = threading.local()

if ACCOUNT.exists():
    _host, _port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    _tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
else:
    _host, _port = "node", 443
    _tls = ssl.create_default_context(cafile="/etc/kubernetes/ca.crt")
    _tls.load_cert_chain("/etc/kubernetes/admin.crt", "/etc/kubernetes/admin.key")


class ApiError(Exception):
    def __init__(self, status: int, message: str):
        super().__init__(message)
        self.status = status


def path(kind: str, name: str = "", namespace: str = "") -> str:
    group = f"/apis/{GROUPS[kind]}/v1" if kind in GROUPS else "/api/v1"
    return "/".join(filter(None, [group, namespace and f"namespaces/{namespace}", kind, name]))


def path_of(kind: str, item: Object) -> str:
    return path(kind, item["metadata"]["name"], item["metadata"].get("namespace", ""))


def key(item: Object) -> str:
    """NAMESPACE/NAME, or NAME for an object of the cluster."""
    return "/".join(filter(None, [item["metadata"].get("namespace"), item["metadata"]["name"]]))


def reference(kind: str, item: Object, version: str = "v1") -> Object:
    names = {field: value for field, value in item["metadata"].items() if field in ("name", "namespace", "uid")}
    return {"apiVersion": version, "kind": kind, **names}


def send(method: str, url: str, body: Optional[Object] = None) -> http.client.HTTPResponse:
    headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
    if ACCOUNT.exists():
        headers["Authorization"] = f"Bearer {(ACCOUNT / 'token').read_text()}"
    if not hasattr(_thread, "connection"):
        _thread.connection = http.client.HTTPSConnection(_host, _port, context=_tls)
    data = None if body is None else json.dumps(body).encode()
    try:
        _thread.connection.request(method, url, data, headers)
        response = _thread.connection.getresponse()
    except (OSError, http.client.HTTPException):
        # The server closes an idle connection.
        _thread.connection.close()
        _thread.connection.request(method, url, data, headers)
        response = _thread.connection.getresponse()
    if response.status >= 300:
        raise ApiError(response.status, json.load(response)["message"])
    return response


def request(method: str, url: str, body: Optional[Object] = None, tolerate: int = 0) -> Optional[Object]:
    """Returns None if the status is `tolerate`."""
    try:
        return json.load(send(method, url, body))
    except ApiError as error:
        if error.status != tolerate:
            raise
        return None


def set_finalizer(kind: str, item: Object, finalizer: str, present: bool, method: str = "PATCH") -> Object:
    """The method matters, since the chart allows the sidecars only the verbs that the real ones use."""
    metadata = item["metadata"]
    if (finalizer in metadata.get("finalizers", [])) == present:
        return item
    finalizers = [it for it in metadata.get("finalizers", []) if it != finalizer] + [finalizer] * present
    whole = {**item, "metadata": {**metadata, "finalizers": finalizers}}
    change = {"metadata": {"finalizers": finalizers, "resourceVersion": metadata["resourceVersion"]}}
    return request(method, path_of(kind, item), whole if method == "PUT" else change, tolerate=404) or whole


def event(kind: str, item: Object, reason: str, message: str, is_warning: bool = False) -> None:
    """As in Kubernetes, an event that cannot be written is only logged."""
    logging.info("%s %s: %s: %s", kind, key(item), reason, message)
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    body = {
        "metadata": {"generateName": item["metadata"]["name"][:200] + "."},
        "involvedObject": reference(kind, item),
        "type": "Warning" if is_warning else "Normal",
        **{"reason": reason, "message": message, "firstTimestamp": now, "lastTimestamp": now, "count": 1},
    }
    try:
        request("POST", path("events", namespace=item["metadata"].get("namespace", "default")), body)
    except ApiError as error:
        logging.error("cannot write an event: %s", error)


def to_bytes(quantity: str) -> int:
    number, prefix, binary = re.fullmatch(r"([0-9.]+)([kKMGTPE]?)(i?)", quantity).groups()
    factor = (1024 if binary else 1000) ** " KMGTPE".index(prefix.upper() or " ")
    return int(float(number) * factor) if "." in number else int(number) * factor


def to_quantity(size: int) -> str:
    power = max(power for power in range(6) if size % 1024**power == 0)
    return f"{size // 1024**power}{['', 'Ki', 'Mi', 'Gi', 'Ti', 'Pi'][power]}"


class Cache:
    """The objects of a kind, kept current by a watch. `changed` gets the key of each that changes or goes."""

    def __init__(self, kind: str, changed: Callable[[str], None] = lambda key: None):
        self._kind, self._changed, self._items = kind, changed, {}
        version = self._list()
        threading.Thread(target=self._follow, args=[version], daemon=True).start()

    def get(self, key: str) -> Optional[Object]:
        return self._items.get(key)

    def values(self) -> list[Object]:
        return list(self._items.values())

    def _list(self) -> str:
        answer = request("GET", path(self._kind))
        earlier, self._items = self._items, {key(item): item for item in answer["items"]}
        for name in {**earlier, **self._items}:
            self._changed(name)
        return answer["metadata"]["resourceVersion"]

    def _follow(self, version: str) -> None:
        while True:
            try:
                self._watch(version or self._list())
            except Exception as error:
                logging.error("the watch of %s failed: %r", self._kind, error)
                vars(_thread).pop("connection", None)
                time.sleep(1)
            version = ""

    def _watch(self, version: str) -> None:
        for line in send("GET", f"{path(self._kind)}?watch=true&resourceVersion={version}"):
            change = json.loads(line)
            item = change["object"]
            if change["type"] == "ERROR":
                raise ApiError(item["code"], item["message"])
            if change["type"] == "DELETED":
                self._items.pop(key(item), None)
            else:
                self._items[key(item)] = item
            self._changed(key(item))
